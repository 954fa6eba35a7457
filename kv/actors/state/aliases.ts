/**
 * Finds the references that an actor's object keeps to its initial state, as in `items = this.state.items`. Methods
 * work on the stored state or on a copy, so a change through such an alias would be lost.
 *
 * A constructor that reads `this.state` gets a copy, so whatever refers to that copy is an alias. A public field is
 * redirected to the real state. Private fields, closures and helper objects cannot be searched, so every later use of
 * the copy throws.
 */
import { kindOf } from '../../../runtime/internal.ts';
import { decodeValue } from '../../key.ts';
import { actorError } from '../error-messages.ts';
import { CachedEncoding } from './cached-encoding.ts';
import type { Fields } from './fields.ts';
import { tryEncode } from './snapshot.ts';

const CONTAINERS: ReadonlySet<string> = new Set(['object', 'list', 'map', 'set', 'date', 'bytes', 'typedArray']);

type Path = readonly unknown[];

interface Original {
  readonly encoding: CachedEncoding;
  before: string | null;
}

export class Aliases {
  /** Whether an original has been changed. Another attempt of that call on this object would find nothing to change. */
  isTainted = false;
  readonly #actor: string;
  /** The objects in the copies, with their paths in the state. */
  readonly #lent = new Map<unknown, Path>();
  /** The objects that the class has put into the state, with their encodings. It may keep them as defaults. */
  readonly #originals = new Map<unknown, Original>();

  constructor(actor: string) {
    this.#actor = actor;
  }

  /** Returns what the constructor gets when it reads `this.state`. */
  readonly lend = (state: unknown): unknown => {
    const encoded = this.#lent.has(state) || !isContainer(state) ? null : tryEncode(state);
    if (encoded === null) return state;
    const copy = decodeValue(encoded);
    this.#addOriginals(state, [], null);
    for (const [part, path] of partsOf(copy, [])) this.#lent.set(part, path);
    return copy;
  };

  /** Must be called when the initial state has been encoded. @throws `invalid_value` */
  onConstructed(object: Fields): void {
    // The copy lacks what the constructor has done to an original since.
    this.#assertUnchanged();
    const paths = new Map(this.#lent);
    this.#addOriginals(object['state'], [], paths);
    if (paths.size === 0) return;
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
      const path = name === 'state' ? undefined : paths.get(value);
      if (path !== undefined) redirect(object, name, path);
    }
    for (const [part, path] of this.#lent)
      if (isRevocable(part as object)) revoke(part as object, () => this.#staleError(path));
      else this.#addOriginal(part);
    this.#lent.clear();
  }

  /**
   * Returns a function that throws `invalid_value` if an original has changed since, as it does when the class has
   * `state = { items: this.#items }` and a method changes `#items`.
   */
  watchOriginals(): () => void {
    for (const original of this.#originals.values()) original.before = original.encoding.current;
    return () => this.#assertUnchanged();
  }

  #assertUnchanged(): void {
    for (const { encoding, before } of this.#originals.values()) this.isTainted ||= encoding.current !== before;
    if (this.isTainted) throw this.#staleError([]);
  }

  /** Notes the largest parts that contain nothing of a copy. Those assigned into a copy are added to `paths`. */
  #addOriginals(part: unknown, path: Path, paths: Map<unknown, Path> | null): void {
    if (!isContainer(part)) return;
    if (this.#lent.size === 0 || !partsOf(part, path).some(([inner]) => this.#lent.has(inner)))
      return this.#addOriginal(part);
    for (const [name, inner] of entriesOf(part)) {
      if (this.#lent.has(part) && !this.#lent.has(inner))
        for (const [assigned, at] of partsOf(inner, [...path, name])) paths?.set(assigned, at);
      this.#addOriginals(inner, [...path, name], paths);
    }
  }

  #addOriginal(part: unknown): void {
    const encoding = new CachedEncoding(part);
    this.#originals.set(part, { encoding, before: encoding.current });
  }

  #staleError(path: Path): Error {
    const field = ['state', ...path].map(String).join('.');
    return actorError('actor_stale_alias', 'not-applied', { actor: this.#actor, field });
  }
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null && CONTAINERS.has(kindOf(value));
}

function entriesOf(part: object): Iterable<readonly [unknown, unknown]> {
  if (ArrayBuffer.isView(part)) return [];
  return kindOf(part) === 'map' ? (part as Map<unknown, unknown>) : Object.entries(part);
}

/** The value and all containers in it, with their paths. */
function partsOf(value: unknown, path: Path): (readonly [object, Path])[] {
  const parts: (readonly [object, Path])[] = isContainer(value) ? [[value, path]] : [];
  for (const [part, at] of parts)
    for (const [name, inner] of entriesOf(part)) if (isContainer(inner)) parts.push([inner, [...at, name]]);
  return parts;
}

function redirect(object: Fields, name: string, path: Path): void {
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

function isRevocable(part: object): boolean {
  return Object.isExtensible(part) && !ArrayBuffer.isView(part);
}

function revoke(part: object, error: () => Error): void {
  const refuse = (): never => {
    throw error();
  };
  for (const name of Object.keys(part)) Object.defineProperty(part, name, { get: refuse, set: refuse });
  Object.freeze(Object.setPrototypeOf(part, new Proxy({}, { get: refuse, set: refuse, has: refuse })));
}
