/**
 * The two styles in which store functions report their results. Both use the codes and outcomes of `errors.ts`.
 *
 * - Tagged: `PaxosKV` resolves to `{ ok: true, ... }` or `{ ok: false, ... }`. It rejects only on an abort, and without
 *   a quorum if `noQuorum` is `'fail'`.
 * - Plain: all other functions resolve to the value or reject with a `StoreError`.
 */
import type { Refusal } from '../requests.ts';
import { noQuorum, unknownOutcome, StoreError, type StoreErrorCode } from '../../errors.ts';
import type { Invalid } from '../../key.ts';
import { versionOf } from '../../paxos/change.ts';
import type { Outcome } from '../../paxos/decide.ts';
import type { Cell } from '../../paxos/messages.ts';

/** The result of a successful `PaxosKV` operation. */
export interface Found<T = unknown> {
  readonly ok: true;
  readonly value: T;
  /**
   * The version of the key, which serves as a fencing token: a safe integer that increases with every write, also
   * after the key was deleted. The property is not enumerable, so it is left out when a result is printed or compared.
   */
  readonly token: number;
}

/** The result of a read if the key does not exist, or does not have the requested lifetime. */
export interface NotFound {
  readonly ok: false;
  readonly error: 'not_found';
  readonly outcome: 'not-applied';
}

/** The result of a failed `PaxosKV` operation. */
export interface Failed {
  readonly ok: false;
  /** The error code. */
  readonly error: Exclude<StoreErrorCode, 'invalid_value' | 'aborted'>;
  /** Whether the operation took effect. A retry is safe after `not-applied`. */
  readonly outcome: 'unknown' | 'applied' | 'not-applied';
  readonly message: string;
}

/** The result for an invalid key, value or option. The operation had no effect. */
export interface Refused extends Invalid {
  readonly ok: false;
}

/** The result of `PaxosKV.put`. */
export type PutResult<T = unknown> = Found<T> | Failed | Refused;
/** The result of `PaxosKV.get`, `PaxosKV.pid` and `PaxosKV.node`. */
export type GetResult<T = unknown> = Found<T> | NotFound | Failed | Refused;
/** The result of `PaxosKV.keys` with `strict: true`. */
export type KeysResult = { readonly ok: true; readonly value: readonly unknown[] } | Failed | Refused;

/** Converts the outcome of an operation to what its caller receives. */
export interface ResultStyle<T> {
  /** Converts the outcome of a successful operation. */
  readonly onSuccess: (outcome: Done) => T;
  /** Converts an error to a result, or throws it. */
  readonly onError: (error: StoreError, isNoQuorumThrown: boolean) => T;
}

/** A successful outcome. `applied` means that the change took effect and has been overwritten since. */
export type Done = Outcome & { readonly kind: 'ok' | 'applied' };

export function isDone(outcome: Outcome | Refusal): outcome is Done {
  return outcome.kind === 'ok' || outcome.kind === 'applied';
}

export const NOT_FOUND: NotFound = { ok: false, error: 'not_found', outcome: 'not-applied' };

/** The plain style, which throws all errors. */
export function plainStyle<T>(onSuccess: ResultStyle<T>['onSuccess']): ResultStyle<T> {
  return { onSuccess, onError: rethrow };
}

function rethrow(error: StoreError): never {
  throw error;
}

/**
 * The error handler of the tagged style. It throws `aborted`, and `no_quorum` if requested, and returns other errors.
 */
export function toFailed(error: StoreError, isNoQuorumThrown: boolean): Failed {
  const { code, outcome, message } = error;
  if (code === 'aborted' || (code === 'no_quorum' && isNoQuorumThrown)) throw error;
  return { ok: false, error: code as Failed['error'], outcome, message };
}

export function found<T>(value: T, cell: Cell | null): Found<T> {
  return Object.defineProperty({ ok: true, value } as Found<T>, 'token', { value: versionOf(cell) });
}

/** The error for an unsuccessful outcome. */
export function failureOf(outcome: Outcome | Refusal, bucket: string): StoreError {
  if (outcome.kind === 'refused') return new StoreError('invalid_value', 'not-applied', outcome.message);
  return outcome.kind === 'no_quorum' ? noQuorum(bucket) : unknownOutcome(bucket);
}

/** Converts a caught `StoreError` to a tagged result, and rethrows any other error. */
export function asFailed(error: unknown): Failed {
  if (error instanceof StoreError) return toFailed(error, false);
  throw error;
}
