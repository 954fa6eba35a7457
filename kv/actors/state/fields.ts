/**
 * Compares the fields of a stored state with those of the class's initial state. A field that is missing has been
 * deleted by the actor or added by a later version of the class, and only the record can tell which.
 */
import { isPlain, setField } from '../../../runtime/internal.ts';
import type { FieldPath } from '../storage/head.ts';

/** An initial state with random names would add a deletion in every activation. */
const FOREIGN_MAX = 1000;

export type Fields = Record<string, unknown>;

export function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && isPlain(value);
}

/** The fields of `initial` that `state` lacks. */
export function missingFields(initial: unknown, state: unknown, path: FieldPath = []): FieldPath[] {
  const missing: FieldPath[] = [];
  if (!hasFields(initial) || !hasFields(state)) return missing;
  for (const name in initial) {
    if (!Object.hasOwn(state, name)) missing.push([...path, name]);
    else if (hasFields(initial[name]))
      for (const inner of missingFields(initial[name], state[name], [...path, name])) missing.push(inner);
  }
  return missing;
}

/**
 * The fields that count as deleted once `state` is stored. Deletions that only another version of the class knows of
 * are kept, because that version may run the actor again.
 */
export function deletedFields(initial: unknown, state: unknown, before: readonly FieldPath[]): FieldPath[] {
  return [
    ...before.filter((path) => ownerOf(initial, path) === null).slice(-FOREIGN_MAX),
    ...missingFields(initial, state),
  ];
}

/** The missing fields that the actor has not deleted. */
export function addedFields(initial: unknown, state: unknown, deleted: readonly FieldPath[]): FieldPath[] {
  const isDeleted = new Set(deleted.map((path) => JSON.stringify(path)));
  return missingFields(initial, state).filter((path) => !isDeleted.has(JSON.stringify(path)));
}

export function fieldAt(state: unknown, path: FieldPath): unknown {
  return ownerOf(state, path)?.[path.at(-1) as string];
}

function parentOf(state: unknown, path: FieldPath): Fields {
  return (path.length === 1 ? state : fieldAt(state, path.slice(0, -1))) as Fields;
}

/** Copies a field that `missingFields` has returned. */
export function copyField(from: unknown, to: unknown, path: FieldPath): void {
  setField(parentOf(to, path), path.at(-1) as string, fieldAt(from, path));
}

/** The top-level fields of `before` that are gone in `after`, or that hold another type of value. */
export function replacedFields(before: unknown, after: unknown): string[] {
  if (!hasFields(before) || !hasFields(after)) return [];
  const isRetyped = (old: unknown, now: unknown): boolean => old != null && now != null && typeof old !== typeof now;
  return Object.keys(before).filter((name) => !Object.hasOwn(after, name) || isRetyped(before[name], after[name]));
}

/** The path of the first value that matches, through nested plain objects and arrays. */
export function findField(state: unknown, matches: (value: unknown) => boolean): FieldPath | null {
  if (matches(state)) return [];
  if (!hasFields(state) && !Array.isArray(state)) return null;
  for (const [name, value] of Object.entries(state)) {
    const inner = findField(value, matches);
    if (inner !== null) return [name, ...inner];
  }
  return null;
}

/** The object that has the field, or null if the field does not exist. */
export function ownerOf(state: unknown, [name = '', ...inner]: FieldPath): Fields | null {
  if (!hasFields(state) || !Object.hasOwn(state, name)) return null;
  return inner.length === 0 ? state : ownerOf(state[name], inner);
}

/** Whether the value has no content: it is falsy, or a container of such values. */
export function isEmpty(value: unknown): boolean {
  if (value instanceof Map || value instanceof Set) return value.size === 0;
  return Array.isArray(value) || hasFields(value) ? Object.values(value).every(isEmpty) : !value;
}
