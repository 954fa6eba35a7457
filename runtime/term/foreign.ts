/**
 * Arguments of starts that another node asked for. They are data: a child specification among them cannot name a module
 * to load here. The mark is a private field, so that code sees the objects as they are; a WeakSet takes a minute for
 * three million.
 */
import { isAtom } from './atom.ts';
import { kindOf } from './kind.ts';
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
  const found = new Set([value].filter(isContainer));
  // A Set or Map that grows while it is walked is walked to its new end.
  for (const container of found) {
    if (!Foreign.has(container)) void new Foreign(container);
    eachContainerIn(container, (part) => found.add(part));
  }
}

export function isForeign(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Foreign.has(value);
}

/** What of a value is from another node: all, nothing, or something under these keys. Can be sent. */
export type Marks = boolean | readonly (readonly [key: string, below: Marks])[];

/** Marks are sent with their value, whose size a peer may have chosen: so far is it looked into. */
const DEPTH_MAX = 64;
const WIDTH_MAX = 1000;
const PARTS_MAX = 20_000;
/** Their copies have each part under the same key. */
const KEYED: readonly string[] = ['list', 'tuple', 'object', 'struct'];

/** For `markCopy`: a copy has no marks. What has a foreign part, and is not looked into, is foreign as a whole. */
export function marksOf(value: unknown): Marks {
  if (!isAny || !isContainer(value)) return false;
  const own = ownPartsOf(value);
  let left = PARTS_MAX;
  const look = (item: unknown, depth: number): Marks => {
    if (!isContainer(item) || own.has(item)) return false;
    if (Foreign.has(item) || depth === DEPTH_MAX || left <= 0 || !KEYED.includes(kindOf(item))) return true;
    const { length } = Array.isArray(item) ? item : Object.keys(item);
    left -= Math.min(length, WIDTH_MAX);
    if (length > WIDTH_MAX) return true;
    const marks = Object.entries(item).map(([key, part]) => [key, look(part, depth + 1)] as const);
    return marks.filter(([, below]) => below !== false);
  };
  return look(value, 0);
}

/** Gives a copy the marks of its original. A part that has lost a key on its way is marked as a whole. */
export function markCopy(copy: unknown, marks: Marks): void {
  if (marks === false) return;
  if (marks === true || !marks.every(([key]) => Object.hasOwn(Object(copy) as object, key))) return markForeign(copy);
  for (const [key, below] of marks) markCopy((copy as Record<string, unknown>)[key], below);
}

function isContainer(item: unknown): item is object {
  if (typeof item !== 'object' || item === null) return false;
  // these are the same objects in what is this node's own, and name nothing to load
  if (isAtom(item) || isPid(item) || isRef(item)) return false;
  return !Array.isArray(item) || item.length > 0;
}

/**
 * The containers in `value` that were seen to lead to nothing foreign: not one that a getter makes anew. Linear, also
 * with cycles and shared parts.
 */
function ownPartsOf(value: object): Pick<ReadonlySet<object>, 'has'> {
  const holders = new Set<object>();
  const parents = new Map<object, object[]>([[value, []]]);
  for (const container of parents.keys()) {
    if (Foreign.has(container)) holders.add(container);
    else eachContainerIn(container, (part) => parents.get(part)?.push(container) ?? parents.set(part, [container]));
  }
  for (const holder of holders) parents.get(holder)?.forEach((parent) => holders.add(parent));
  return { has: (part) => parents.has(part) && !holders.has(part) };
}

/** One level down. */
function eachContainerIn(container: object, visit: (part: object) => void): void {
  const add = (item: unknown): void => {
    if (isContainer(item)) visit(item);
  };
  if (container instanceof Error) [container.cause, (container as AggregateError).errors].forEach(add);
  if (container instanceof Map) for (const pair of container) pair.forEach(add);
  else if (container instanceof Set || Array.isArray(container)) container.forEach(add);
  else if (!ArrayBuffer.isView(container)) Object.values(container).forEach(add);
}
