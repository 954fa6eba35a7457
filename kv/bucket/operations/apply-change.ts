/**
 * Applies a caller's change function to a cell. The function receives its own copy of the value, and its result is
 * encoded immediately, so it cannot mutate stored data. If it returns the value unchanged, nothing is written.
 */
import { AsyncResource } from 'node:async_hooks';
import { StoreError, writeOnce } from '../../errors.ts';
import { fenced } from './holding.ts';
import { decodeValue, encodeValue } from '../../key.ts';
import type { Change } from '../../paxos/change.ts';
import { writeChange } from '../writes.ts';
import { asCombined } from '../combined.ts';
import { withFencing } from '../../paxos/fencing.ts';
import type { Cell, FencingRecord, Lifetime } from '../../paxos/messages.ts';

/**
 * Computes the next value of a key from its current value. It receives null if the key does not exist, and returns null
 * to delete the key. It must be synchronous and free of side effects, because it may run several times for one change.
 */
export type ChangeFunction<T = unknown> = (value: T | null) => T | null;

/** The result of a change function. Values are encoded, and null means that the key does not exist. */
export type Applied = Result & {
  /** The results of the changes that were combined into this one. */
  readonly parts?: readonly Applied[];
  /** Whether several of those changes wrote, so that watches miss a value. */
  readonly isCombined?: boolean;
};

/** A change function as it applies to a cell. */
export type Apply = (cell: Cell | null) => Applied;

type Result =
  /** Nothing needs to be written, and `value` is the current value. */
  | { readonly kind: 'keep'; readonly value: string | null }
  | { readonly kind: 'write'; readonly value: string | null }
  /** The function threw. */
  | { readonly kind: 'failed'; readonly error: unknown }
  /** The result cannot be stored, the key is write-once, or the write is fenced. */
  | { readonly kind: 'refused'; readonly error: StoreError };

/**
 * Lets an internal change function force a write of an unchanged value, so that the lifetime and fencing token are
 * updated.
 */
export class ForcedWrite {
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}

/** Returned by an internal change function to write nothing. */
export const NO_WRITE: unique symbol = Symbol('as it is');

let changeDepth = 0;

/** Whether a change function is on the call stack. */
export function isInChange(): boolean {
  return changeDepth > 0;
}

export function applyChange(change: ChangeFunction, cell: Cell | null): Applied {
  const exists = cell !== null && cell.live;
  const before = exists ? (cell.value as string) : null;
  // Inspecting the result can throw too, for example in a getter. An exception that escaped into the proposer's step
  // would crash the proposer for all callers.
  try {
    changeDepth += 1;
    const given = decodeValue(before);
    const returned = change(given);
    if (returned === NO_WRITE) return { kind: 'keep', value: before };
    const next = returned instanceof ForcedWrite ? returned.value : returned;
    if (next === null && !exists) return { kind: 'keep', value: null };
    const mayBeSame = exists && (Object.is(returned, given) || (cell.once && !(returned instanceof ForcedWrite)));
    if (mayBeSame && isUnchanged(next, given, before)) return { kind: 'keep', value: before };
    if (exists && cell.once) return { kind: 'refused', error: writeOnce(false) };
    return checkNext(next);
  } catch (error) {
    return { kind: 'failed', error };
  } finally {
    changeDepth -= 1;
  }
}

/** Wraps a change function for the proposer's step. The operation's result is an `Applied`. */
export function changeOf(apply: Apply, lifetime: Lifetime | null | 'kept', guard: FencingRecord | null): Change {
  // The function always runs in its caller's async context. Otherwise a task that it starts would belong to the
  // proposer, and the failure of that task would terminate the proposer.
  const caller = new AsyncResource('quorate.change');
  return (cell, b) => {
    const applied = caller.runInAsyncScope(apply, null, cell);
    if (applied.kind !== 'write') return { draft: null, result: applied };
    const write = withFencing(writeChange('any', applied.value, lifetime), guard);
    const { draft, result } = (applied.isCombined === true ? asCombined(write) : write)(cell, b);
    return { draft, result: result === 'fenced' ? fencedResult(cell, guard) : applied };
  };
}

/** The result of a write that the key's fencing record refuses. */
export function fencedResult(cell: Cell | null, guard: FencingRecord | null): Applied {
  return { kind: 'refused', error: fenced(cell?.fencing, guard) };
}

/** Compares objects by their encoding, because the function may have mutated its argument and returned it. */
function isUnchanged(next: unknown, given: unknown, before: string | null): boolean {
  if (typeof next !== 'object' || next === null) return Object.is(next, given);
  const encoded = encodeValue(next);
  if (!encoded.ok) return false; // `checkNext` reports why the value cannot be stored.
  if (encoded.value === before) return true;
  // Decoding and encoding can change the bytes. For example, `float(1)` is decoded as 1.
  const read = encodeValue(decodeValue(before));
  return read.ok && read.value === encoded.value;
}

function checkNext(next: unknown): Applied {
  // This usually means that the function has no `return` statement.
  if (next === undefined)
    return refuse(
      '',
      'the change function returned undefined; return the new value, the current value to keep it, or null to delete the key',
    );
  if (next === null) return { kind: 'write', value: null };
  if (typeof (next as { then?: unknown }).then === 'function') {
    // The promise is discarded, so its rejection must not be reported as unhandled.
    Promise.resolve(next).catch(() => undefined);
    return { kind: 'refused', error: asyncChangeError() };
  }
  const checked = encodeValue(next);
  return checked.ok
    ? { kind: 'write', value: checked.value }
    : refuse(checked.path.slice('value'.length), checked.message);
}

export function asyncChangeError(): StoreError {
  return refuse('', 'the change function must be synchronous, but it is async or returned a promise').error;
}

function refuse(path: string, message: string): Applied & { readonly kind: 'refused' } {
  const details = { path: `change()${path}` };
  return { kind: 'refused', error: new StoreError('invalid_value', 'not-applied', message, { details }) };
}
