/**
 * Checks that the operations on one key are linearizable. This file defines the sequential register, and
 * `kit/linearize.ts` does the search.
 *
 * The register holds a list of operation ids, starting with its creator. An operation without a result may take effect
 * at any time after its call, or never. An operation that failed with `no_quorum` is left out of the history, so a list
 * that contains its id is a violation.
 */
import { findUnexplained } from '../kit/linearize.ts';

/** The ids of the operations that built the value, or null if the key does not exist. */
export type Value = readonly number[] | null;

export interface HistoryOperation {
  readonly id: number;
  /** `lost` means that all members lost their state. */
  readonly kind: 'put' | 'change' | 'extend' | 'read' | 'erase' | 'lost';
  /** For an erase, the id of the operation that created the incarnation. */
  readonly target: number;
  readonly calledAt: number;
  /** Infinity if the operation has no result. */
  answeredAt: number;
  /** Undefined if the value that the operation returned is unknown. */
  result: Value | undefined;
}

interface Step {
  readonly state: Value;
  readonly result: Value;
}

function apply(operation: HistoryOperation, state: Value): Step {
  switch (operation.kind) {
    case 'put':
      return state === null ? { state: [operation.id], result: [operation.id] } : { state, result: state };
    case 'change':
    case 'extend': {
      if (operation.kind === 'extend' && state === null) return { state, result: null };
      const next = [...(state ?? []), operation.id];
      return { state: next, result: next };
    }
    case 'read':
      return { state, result: state };
    case 'lost':
      return { state: null, result: null };
    case 'erase':
      return { state: state !== null && state[0] === operation.target ? null : state, result: null };
  }
}

export function isLinearizable(history: readonly HistoryOperation[]): boolean {
  const seen = shown(history);
  const unexplained = findUnexplained<Value, HistoryOperation>(relevant(history, seen), {
    initial: null,
    apply: (operation, state) => explain(operation, state, seen),
    keyOf: (state) => (state === null ? '-' : state.join()),
    revealsEffect: ({ kind }) => kind !== 'erase' && kind !== 'lost',
  });
  return unexplained === null;
}

function isAnswered(operation: HistoryOperation): boolean {
  return operation.answeredAt !== Infinity;
}

/** Returns the ids that appear in any result. */
function shown(history: readonly HistoryOperation[]): ReadonlySet<number> {
  return new Set(history.flatMap((o) => (isAnswered(o) ? (o.result ?? []) : [])));
}

/**
 * Drops the operations that have no result and that no other result shows, because the search does not need them. If
 * some change was applied with an unknown result, it may have built on any write, so all writes are kept.
 */
function relevant(history: readonly HistoryOperation[], seen: ReadonlySet<number>): HistoryOperation[] {
  const isVague = history.some((o) => isAnswered(o) && o.result === undefined);
  return history.filter((o) => {
    if (isAnswered(o)) return true;
    return isVague ? o.kind !== 'read' : seen.has(o.kind === 'erase' ? o.target : o.id);
  });
}

/**
 * Returns the state after the operation, or undefined if the operation cannot be placed here. An operation without a
 * known result is placed only where it changes the state. If no result shows it either, it may only create the key.
 */
function explain(operation: HistoryOperation, state: Value, seen: ReadonlySet<number>): Value | undefined {
  const step = apply(operation, state);
  if (isAnswered(operation) && operation.result !== undefined) {
    return sameValue(step.result, operation.result) ? step.state : undefined;
  }
  if (step.state === state) return undefined;
  const isUnseen = !isAnswered(operation) && operation.kind !== 'erase' && !seen.has(operation.id);
  return isUnseen && state !== null ? undefined : step.state;
}

function sameValue(a: Value, b: Value): boolean {
  if (a === null || b === null) return a === b;
  return a.length === b.length && a.every((id, i) => id === b[i]);
}
