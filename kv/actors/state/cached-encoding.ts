/** The encoding of a value that rarely changes. Comparing its parts by identity is much faster than encoding it. */
import type { Fields } from './fields.ts';
import { tryEncode } from './snapshot.ts';

const END = Symbol('end');

export class CachedEncoding {
  readonly #value: unknown;
  #encoded: string | null = null;
  /** Each object of the value, followed by its contents. It is null unless all of them are arrays or plain objects. */
  #contents: unknown[] | null = null;

  constructor(value: unknown) {
    this.#value = value;
  }

  /** Null if the value cannot be encoded. */
  get current(): string | null {
    try {
      if (this.#contents !== null && isUnchanged(this.#contents)) return this.#encoded;
      this.#encoded = tryEncode(this.#value);
      this.#contents = this.#encoded === null ? null : contentsOf(this.#value);
      return this.#encoded;
    } catch {
      // The value contains a part that has been revoked.
      return null;
    }
  }
}

/** The value must have no cycle. */
function contentsOf(value: unknown): unknown[] | null {
  const contents: unknown[] = [];
  const parts = [value];
  const add = (inner: unknown): void => {
    contents.push(inner);
    if (typeof inner === 'object' && inner !== null) parts.push(inner);
  };
  for (const part of parts) {
    const prototype: unknown = Object.getPrototypeOf(part);
    contents.push(part);
    if (prototype === Array.prototype) for (const element of part as unknown[]) add(element);
    else if (prototype !== Object.prototype) return null;
    else
      for (const name in part as Fields) {
        contents.push(name);
        add((part as Fields)[name]);
      }
    contents.push(END);
  }
  return contents;
}

function isUnchanged(contents: readonly unknown[]): boolean {
  for (let at = 0; at < contents.length;) {
    const part = contents[at++] as Fields | unknown[];
    if (Array.isArray(part)) {
      for (const element of part) if (!Object.is(element, contents[at++])) return false;
    } else {
      for (const name in part) if (name !== contents[at++] || !Object.is(part[name], contents[at++])) return false;
    }
    if (contents[at++] !== END) return false;
  }
  return true;
}
