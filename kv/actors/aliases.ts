/**
 * Keeps the references valid that a constructor has taken to parts of the initial state, as in
 * `#items = this.state.items`. Private fields, closures and helper objects cannot be searched for such aliases, so a
 * stored state is loaded into the objects that the constructor has created.
 */
import { kindOf, setField } from '../../runtime/internal.ts';
import type { Fields } from './fields.ts';

type Entry = readonly [name: unknown, value: unknown];

/** An object of the initial state. */
interface Part {
  readonly object: object;
  readonly path: readonly unknown[];
  /** False if the object is immutable or other actors use it too, as with a constant of defaults. */
  readonly isOwn: boolean;
  readonly inner: Map<unknown, Part>;
}

const CONTAINERS: ReadonlySet<string> = new Set(['object', 'list', 'map', 'set', 'date', 'bytes', 'typedArray']);

export class Aliases {
  readonly #parts = new Map<unknown, Part>();
  readonly #root: Part | undefined;

  /** `other` is the initial state of a second object of the class. What both states contain belongs to neither. */
  constructor(initial: unknown, other: unknown) {
    this.#root = this.#add(initial, [], containersIn(other));
  }

  /** Makes the public aliases getters, so that they also follow a replaced part and a read-only method's snapshot. */
  redirectFields(actor: { state?: unknown }): void {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(actor))) {
      const path = name === 'state' ? undefined : this.#parts.get(value)?.path;
      if (path === undefined) continue;
      Object.defineProperty(actor, name, {
        get: () => path.reduce(childOf, actor.state),
        set: (other: unknown) => {
          Object.defineProperty(actor, name, { value: other, writable: true });
        },
      });
    }
  }

  /** Moves the contents of `value` into the constructor's objects, and returns what belongs at the path. */
  adopt(value: unknown, path: readonly string[] = []): unknown {
    const part = path.reduce((outer, name) => outer?.inner.get(name), this.#root);
    return moveInto(part, value);
  }

  /**
   * Watches the objects that are no longer in the state, because a change through an alias of theirs is never stored.
   * Returns null if there are none, or else a function that finds the path of a changed object.
   */
  watchDetached(state: unknown): ((later: unknown) => readonly unknown[] | undefined) | null {
    const before = detachedParts(this.#root, state, []).map((part) => [part, entriesOf(part.object)] as const);
    if (before.length === 0) return null;
    return (later) =>
      before.find(
        ([{ object }, entries]) => !areSame(entries, entriesOf(object)) && !containersIn(later).has(object),
      )?.[0].path;
  }

  #add(object: unknown, path: readonly unknown[], shared: ReadonlySet<unknown>): Part | undefined {
    if (!isContainer(object) || this.#parts.has(object)) return undefined;
    const part: Part = { object, path, isOwn: !shared.has(object) && isMutable(object), inner: new Map() };
    this.#parts.set(object, part);
    for (const [name, value] of childrenOf(object)) {
      const inner = this.#add(value, [...path, name], shared);
      if (inner !== undefined) part.inner.set(name, inner);
    }
    return part;
  }
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null && CONTAINERS.has(kindOf(value));
}

function isMutable(object: object): boolean {
  const properties = kindOf(object) === 'object' ? Object.values(Object.getOwnPropertyDescriptors(object)) : [];
  return Object.isExtensible(object) && properties.every(({ writable }) => writable === true);
}

function entriesOf(object: object): Entry[] {
  const kind = kindOf(object);
  if (kind === 'date') return [['time', (object as Date).getTime()]];
  return kind === 'object' ? Object.entries(object) : [...(object as Map<unknown, unknown>).entries()];
}

function childrenOf(object: object): Entry[] {
  return ArrayBuffer.isView(object) ? [] : entriesOf(object).filter(([, value]) => isContainer(value));
}

function childOf(outer: unknown, name: unknown): unknown {
  if (!isContainer(outer)) return undefined;
  return kindOf(outer) === 'map' ? (outer as Map<unknown, unknown>).get(name) : (outer as Fields)[name as string];
}

function containersIn(state: unknown): Set<unknown> {
  const found = new Set<object>(isContainer(state) ? [state] : []);
  for (const object of found) for (const [, value] of childrenOf(object)) found.add(value as object);
  return found;
}

function areSame(one: readonly Entry[], other: readonly Entry[]): boolean {
  const isSame = ([name, value]: Entry, i: number): boolean =>
    name === other[i]?.[0] && Object.is(value, other[i]?.[1]);
  return one.length === other.length && one.every(isSame);
}

function detachedParts(part: Part | undefined, value: unknown, found: Part[]): Part[] {
  if (part === undefined) return found;
  if (part.object !== value && Object.isExtensible(part.object)) found.push(part);
  for (const [name, inner] of part.inner) detachedParts(inner, childOf(value, name), found);
  return found;
}

function moveInto(part: Part | undefined, value: unknown): unknown {
  if (part === undefined || !isContainer(value) || kindOf(value) !== kindOf(part.object)) return value;
  for (const [name, inner] of part.inner) {
    const child = childOf(value, name);
    if (!isContainer(child)) continue;
    if (kindOf(value) === 'map') (value as Map<unknown, unknown>).set(name, moveInto(inner, child));
    else setField(value as Fields, String(name), moveInto(inner, child));
  }
  return part.isOwn && overwrite(part.object, value) ? part.object : value;
}

/** Both objects are of one kind. Returns false if the target cannot take the contents. */
function overwrite(target: object, source: object): boolean {
  const kind = kindOf(target);
  if (kind === 'object') {
    const names = Object.keys(source);
    // Deleting makes an object slow, so it is left for the case that the order of the fields would differ.
    if (Object.keys(target).some((name, i) => name !== names[i]))
      for (const name of Object.keys(target)) Reflect.deleteProperty(target, name);
    for (const name of names) setField(target as Fields, name, (source as Fields)[name]);
  } else if (kind === 'list') {
    (target as unknown[]).length = 0;
    for (const item of source as unknown[]) (target as unknown[]).push(item);
  } else if (kind === 'map') {
    (target as Map<unknown, unknown>).clear();
    for (const [name, item] of source as Map<unknown, unknown>) (target as Map<unknown, unknown>).set(name, item);
  } else if (kind === 'set') {
    (target as Set<unknown>).clear();
    for (const item of source as Set<unknown>) (target as Set<unknown>).add(item);
  } else if (kind === 'date') {
    (target as Date).setTime((source as Date).getTime());
  } else {
    const [to, from] = [target as Uint8Array, source as Uint8Array];
    if (to.length !== from.length || to[Symbol.toStringTag] !== from[Symbol.toStringTag]) return false;
    to.set(from);
  }
  return true;
}
