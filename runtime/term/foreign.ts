/**
 * Arguments of starts that another node asked for. They are data: a child specification among them cannot name a module
 * to load here. The mark is a private field, so that code sees the objects as they are; a WeakSet takes a minute for
 * three million.
 */
import { isAtom } from './atom.ts';
import { isPid } from './pid.ts';
import { isRef } from './ref.ts';

/** Gives the fields of a subclass to an object that exists. */
class Upon extends Object {
  constructor(target: object) {
    super();
    return target;
  }
}

class Foreign extends Upon {
  readonly #mark = true;

  static has(value: object): boolean {
    return #mark in value && value.#mark;
  }
}

let isAny = false;

/** From now on every container in `value` is known to have come from another node. */
export function markForeign(value: unknown): void {
  isAny = true;
  for (const found of objectsIn(value)) if (!Foreign.has(found)) void new Foreign(found);
}

export function isForeign(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Foreign.has(value);
}

/** Whether anything in `value` is: a copy of it has to be marked anew. */
export function hasForeign(value: unknown): boolean {
  if (!isAny) return false;
  for (const found of objectsIn(value)) if (Foreign.has(found)) return true;
  return false;
}

/** Each once, cycles included. */
function objectsIn(value: unknown): Set<object> {
  const found = new Set<object>();
  const add = (item: unknown): void => {
    if (typeof item !== 'object' || item === null) return;
    // these are the same objects in what is this node's own, and name nothing to load
    if (isAtom(item) || isPid(item) || isRef(item)) return;
    if (!Array.isArray(item) || item.length > 0) found.add(item);
  };
  add(value);
  // A Set that grows while it is walked is walked to its new end.
  for (const container of found) {
    if (container instanceof Error) add(container.cause);
    if (container instanceof Map) for (const pair of container) pair.forEach(add);
    else if (container instanceof Set || Array.isArray(container)) container.forEach(add);
    else if (!ArrayBuffer.isView(container)) Object.values(container).forEach(add);
  }
  return found;
}
