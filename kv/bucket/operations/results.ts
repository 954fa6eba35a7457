/**
 * The two styles of answers. `PaxosKV` resolves to a tagged result for all that happens at run time, and rejects only
 * on an abort and where `noQuorum: 'fail'` asks for it. Everything else resolves to the plain value, or rejects with
 * StoreError. Codes and outcomes are the same, see `errors.ts`.
 */
import type { Refusal } from '../requests.ts';
import { noQuorum, unknownOutcome, StoreError, type StoreErrorCode } from '../../errors.ts';
import type { Invalid } from '../../key.ts';
import { versionOf } from '../../paxos/change.ts';
import type { Outcome } from '../../paxos/decide.ts';
import type { Cell } from '../../paxos/messages.ts';

export interface Found<T = unknown> {
  readonly ok: true;
  readonly value: T;
  /**
   * The version of the key, which serves as a fencing token: a safe integer that increases with every write, also
   * after the key was deleted. The property is not enumerable, so it is left out when a result is printed or compared.
   */
  readonly token: number;
}

/** What was asked about is not there. */
export interface NotFound {
  readonly ok: false;
  readonly error: 'not_found';
  readonly outcome: 'not-applied';
}

/** Why there is no answer; `outcome` says whether the operation may have taken effect. */
export interface Failed {
  readonly ok: false;
  readonly error: Exclude<StoreErrorCode, 'invalid_value' | 'aborted'>;
  readonly outcome: 'unknown' | 'applied' | 'not-applied';
  readonly message: string;
}

/** A key, a value or an option cannot be: nothing was done. */
export interface Refused extends Invalid {
  readonly ok: false;
}

export type PutResult<T = unknown> = Found<T> | Failed | Refused;
export type GetResult<T = unknown> = Found<T> | NotFound | Failed | Refused;
export type KeysResult = { readonly ok: true; readonly value: readonly unknown[] } | Failed | Refused;

/** What outcomes and errors are to a caller: a result, or thrown. */
export interface Style<T> {
  /** Gets only what was done. */
  readonly answer: (outcome: Done) => T;
  readonly refuse: (error: StoreError, isNoQuorumThrown: boolean) => T;
}

/** An operation that is done; `applied`: and changed again since. */
export type Done = Outcome & { readonly kind: 'ok' | 'applied' };

export function isDone(outcome: Outcome | Refusal): outcome is Done {
  return outcome.kind === 'ok' || outcome.kind === 'applied';
}

export const NOT_FOUND: NotFound = { ok: false, error: 'not_found', outcome: 'not-applied' };

/** The plain style: errors are thrown. */
export function plain<T>(answer: Style<T>['answer']): Style<T> {
  return { answer, refuse: rethrow };
}

function rethrow(error: StoreError): never {
  throw error;
}

/** The tagged style: errors are results, all but those that callers ask to get thrown. */
export function toFailed(error: StoreError, isNoQuorumThrown: boolean): Failed {
  const { code, outcome, message } = error;
  if (code === 'aborted' || (code === 'no_quorum' && isNoQuorumThrown)) throw error;
  return { ok: false, error: code as Failed['error'], outcome, message };
}

export function found<T>(value: T, cell: Cell | null): Found<T> {
  return Object.defineProperty({ ok: true, value } as Found<T>, 'token', { value: versionOf(cell) });
}

/** The error of an operation that was not answered. */
export function failureOf(outcome: Outcome | Refusal, bucket: string): StoreError {
  if (outcome.kind === 'refused') return new StoreError('invalid_value', 'not-applied', outcome.message);
  return outcome.kind === 'no_quorum' ? noQuorum(bucket) : unknownOutcome(bucket);
}

/** For a `catch` of those who answer with results. */
export function asFailed(error: unknown): Failed {
  if (error instanceof StoreError) return toFailed(error, false);
  throw error;
}
