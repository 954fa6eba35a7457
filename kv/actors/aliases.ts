/**
 * Finds the references that an actor's object keeps to its initial state, as in `items = this.state.items`. Methods
 * work on the stored state or on a copy, so a change through such an alias would be lost.
 *
 * A constructor that reads `this.state` gets a copy, so whatever refers to that copy is an alias. A public field is
 * redirected to the real state. Private fields, closures and helper objects cannot be searched, so every later use of
 * the copy throws.
 */
import { kindOf } from '../../runtime/internal.ts';
import { decodeValue } from '../key.ts';
import { actorError } from './error-messages.ts';
import type { Fields } from './fields.ts';
import { tryEncode } from './snapshot.ts';

const CONTAINERS: ReadonlySet<string> = new Set(['object', 'list', 'map', 'set', 'date', 'bytes', 'typedArray']);

export class Aliases {
  readonly #actor: string;
  /** The objects in the copies, with their paths in the state. */
  readonly #lent = new Map<unknown, readonly unknown[]>();
  /** The values that the class has assigned to `state`. It may keep them, for example as defaults. */
  #originals: unknown[] = [];

  constructor(actor: string) {
    this.#actor = actor;
  }

  /** Returns what the constructor gets when it reads `this.state`. */
  readonly lend = (state: unknown): unknown => {
    const encoded = this.#lent.has(state) || !isContainer(state) ? null : tryEncode(state);
    if (encoded === null) return state;
    const copy = decodeValue(encoded);
    this.#originals.push(state);
    this.#add(copy, []);
    return copy;
  };

  /** Must be called when the initial state has been encoded. */
  onConstructed(object: Fields): void {
    const { state } = object;
    if (isContainer(state) && !this.#lent.has(state)) this.#originals.push(state);
    if (this.#lent.size === 0) return;
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
      const path = name === 'state' ? undefined : this.#lent.get(value);
      if (path !== undefined) redirect(object, name, path);
    }
    for (const [part, path] of this.#lent) revoke(part as object, () => this.#staleError(path));
    this.#lent.clear();
    this.#originals = this.#originals.filter((original) => encodeOrNull(original) !== null);
  }

  /**
   * Returns a function that throws `invalid_value` if an original has changed since, as it does when the class has
   * `state = { items: this.#items }` and a method changes `#items`.
   */
  watchOriginals(): () => void {
    const before = this.#originals.map(encodeOrNull);
    return () => {
      if (this.#originals.some((original, i) => encodeOrNull(original) !== before[i])) throw this.#staleError([]);
    };
  }

  #add(part: unknown, path: readonly unknown[]): void {
    if (!isContainer(part)) return;
    this.#lent.set(part, path);
    const kind = kindOf(part);
    const entries =
      kind === 'map' ? (part as Map<unknown, unknown>) : ArrayBuffer.isView(part) ? [] : Object.entries(part);
    for (const [name, value] of entries) this.#add(value, [...path, name]);
  }

  #staleError(path: readonly unknown[]): Error {
    const field = ['state', ...path].map(String).join('.');
    return actorError('actor_stale_alias', 'not-applied', { actor: this.#actor, field });
  }
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null && CONTAINERS.has(kindOf(value));
}

/** A subclass's original may contain parts of the copy that its parent class was given. */
function encodeOrNull(original: unknown): string | null {
  try {
    return tryEncode(original);
  } catch {
    return null;
  }
}

function redirect(object: Fields, name: string, path: readonly unknown[]): void {
  const childOf = (outer: unknown, step: unknown): unknown =>
    isContainer(outer) && kindOf(outer) === 'map'
      ? (outer as Map<unknown, unknown>).get(step)
      : (outer as Fields | undefined)?.[step as string];
  Object.defineProperty(object, name, {
    get: () => path.reduce(childOf, object['state']),
    set: (other: unknown) => {
      Object.defineProperty(object, name, { value: other, writable: true });
    },
  });
}

function revoke(part: object, error: () => Error): void {
  const refuse = (): never => {
    throw error();
  };
  // The constructor may have frozen it, and then it is a constant.
  if (!Object.isExtensible(part)) return;
  if (!ArrayBuffer.isView(part))
    for (const name of Object.keys(part)) Object.defineProperty(part, name, { get: refuse, set: refuse });
  Object.setPrototypeOf(part, new Proxy({}, { get: refuse, set: refuse, has: refuse }));
}
