/**
 * A Map for the store's keys. V8 hashes a long string by its length alone, so many long keys would make a Map
 * quadratic. A long key is therefore stored under its SHA-256 digest, prefixed with a character that no encoded key
 * contains.
 */
import { createHash } from 'node:crypto';
import { HASHED_CHARACTERS_MAX } from '../runtime/internal.ts';

function slotOf(key: string): string {
  return key.length <= HASHED_CHARACTERS_MAX ? key : `\uffff${createHash('sha256').update(key).digest('binary')}`;
}

/**
 * Lookups in an empty map skip the hashing, because many maps are consulted for every operation and are usually empty.
 */
export class KeyMap<V> extends Map<string, V> {
  #long: Map<string, string> | null = null;

  override has(key: string): boolean {
    return this.size > 0 && super.has(slotOf(key));
  }

  override get(key: string): V | undefined {
    return this.size > 0 ? super.get(slotOf(key)) : undefined;
  }

  override set(key: string, value: V): this {
    const name = slotOf(key);
    if (key.length > HASHED_CHARACTERS_MAX) (this.#long ??= new Map()).set(name, key);
    return super.set(name, value);
  }

  override delete(key: string): boolean {
    if (this.size === 0) return false;
    const name = slotOf(key);
    this.#long?.delete(name);
    return super.delete(name);
  }

  override clear(): void {
    this.#long = null;
    super.clear();
  }

  override *entries(): MapIterator<[string, V]> {
    for (const one of super.entries()) yield this.#long === null ? one : [this.#long.get(one[0]) ?? one[0], one[1]];
  }

  override *keys(): MapIterator<string> {
    for (const [key] of this) yield key;
  }

  override forEach(each: (value: V, key: string, map: this) => void): void {
    for (const [key, value] of this) each(value, key, this);
  }

  override [Symbol.iterator](): MapIterator<[string, V]> {
    return this.entries();
  }
}
