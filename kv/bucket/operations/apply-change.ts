/**
 * A caller's change function on a cell. It gets a value of its own, and what it gives back is encoded at once, so that
 * it can change neither the cell nor what becomes of it. A value that comes back as it was writes nothing.
 */
import { AsyncResource } from 'node:async_hooks';
import { StoreError, writeOnce } from '../../errors.ts';
import { fenced } from './holding.ts';
import { decodeValue, encodeValue } from '../../key.ts';
import { writeChange, type Change } from '../../paxos/change.ts';
import { guarded } from '../../paxos/guard.ts';
import type { Cell, Guard, Lifetime } from '../../paxos/messages.ts';

/**
 * Gets the present value, null when there is none, and gives the next one, null to end it. It must be pure, and
 * answer at once: it may run several times for one change.
 */
export type ChangeFunction<T = unknown> = (value: T | null) => T | null;

/** Values are encoded; null: there is none. */
export type Applied =
  /** Nothing to write: this is the value. */
  | { readonly kind: 'keep'; readonly value: string | null }
  | { readonly kind: 'write'; readonly value: string | null }
  /** It threw. */
  | { readonly kind: 'failed'; readonly error: unknown }
  /** It gave what cannot be stored, or would change what never changes, or comes too late. */
  | { readonly kind: 'refused'; readonly error: StoreError };

/** From a change of our own: written also when it is what was there, for the lifetime and the guard that go with it. */
export class Anew {
  readonly value: unknown;

  constructor(value: unknown) {
    this.value = value;
  }
}

/** From a change of our own: nothing is written, whatever is there. */
export const AS_IT_IS: unique symbol = Symbol('as it is');

let changesUnderWay = 0;

/** Whether the code that runs now was called by a change function. */
export function isInChange(): boolean {
  return changesUnderWay > 0;
}

export function applyChange(change: ChangeFunction, cell: Cell | null): Applied {
  const isThere = cell !== null && cell.live;
  const before = isThere ? (cell.value as string) : null;
  // Looking at what it gave may throw too (a getter), and what is thrown in the proposer's step ends the proposer, for
  // everybody.
  try {
    changesUnderWay += 1;
    const given = decodeValue(before);
    const made = change(given);
    if (made === AS_IT_IS) return { kind: 'keep', value: before };
    const next = made instanceof Anew ? made.value : made;
    if (next === null && !isThere) return { kind: 'keep', value: null };
    const mayBeSame = isThere && (Object.is(made, given) || (cell.once && !(made instanceof Anew)));
    if (mayBeSame && isAsBefore(next, given, before)) return { kind: 'keep', value: before };
    if (isThere && cell.once) return { kind: 'refused', error: writeOnce(false) };
    return checkNext(next);
  } catch (error) {
    return { kind: 'failed', error };
  } finally {
    changesUnderWay -= 1;
  }
}

/** For the proposer's step. What was applied is the result; a draft is there only for what is to be written. */
export function changeOf(change: ChangeFunction, lifetime: Lifetime | null | 'kept', guard: Guard | null): Change {
  // As its caller, also in a later round: what it begins as the proposer, a task that fails for one, would end that.
  const caller = new AsyncResource('quorate.change');
  return (cell, b) => {
    const applied = caller.runInAsyncScope(applyChange, null, change, cell);
    if (applied.kind !== 'write') return { draft: null, result: applied };
    const { draft, result } = guarded(writeChange('any', applied.value, lifetime), guard)(cell, b);
    return { draft, result: result === 'fenced' ? refusedBy(cell, guard) : applied };
  };
}

/** A later holder has been there. */
export function refusedBy(cell: Cell | null, guard: Guard | null): Applied {
  return { kind: 'refused', error: fenced(cell?.guard, guard) };
}

/** Also the very thing that was given may have been changed in place. */
function isAsBefore(next: unknown, given: unknown, before: string | null): boolean {
  if (typeof next !== 'object' || next === null) return Object.is(next, given);
  const encoded = encodeValue(next);
  if (!encoded.ok) return false; // whoever stores what cannot be stored any more says why
  if (encoded.value === before) return true;
  // not all that is read is written the same again: `float(1)` is read as 1
  const read = encodeValue(decodeValue(before));
  return read.ok && read.value === encoded.value;
}

function checkNext(next: unknown): Applied {
  // a function without `return` gives undefined too
  if (next === undefined)
    return refuse('', 'the change gave undefined: return the new value, the given one to leave it, or null to end it');
  if (next === null) return { kind: 'write', value: null };
  if (typeof (next as { then?: unknown }).then === 'function') {
    // what becomes of it is nobody's affair any more
    Promise.resolve(next).catch(() => undefined);
    return { kind: 'refused', error: notAtOnce() };
  }
  const checked = encodeValue(next);
  return checked.ok
    ? { kind: 'write', value: checked.value }
    : refuse(checked.path.slice('value'.length), checked.message);
}

export function notAtOnce(): StoreError {
  return refuse('', 'the change gave a promise: it runs inside an agreement, and must answer at once').error;
}

function refuse(path: string, message: string): Applied & { readonly kind: 'refused' } {
  const details = { path: `change()${path}` };
  return { kind: 'refused', error: new StoreError('invalid_value', 'not-applied', message, { details }) };
}
