/**
 * The errors of the store. `PaxosKV` returns them as results, and all other APIs reject with a `StoreError`.
 * docs/reference/errors.md lists the codes.
 */
import { hasCode, QuorateError, type QuorateErrorOptions } from '../runtime/index.ts';
import {
  findScheduler,
  renderError,
  type ConditionWithCode,
  type ErrorFields,
  type ErrorTable,
  type Scheduler,
} from '../runtime/internal.ts';

/** The `code` of a `StoreError`. docs/reference/errors.md gives the meaning and the remedy for each code. */
export type StoreErrorCode =
  | 'no_quorum'
  | 'timeout'
  | 'unknown'
  | 'aborted'
  | 'write_once'
  | 'invalid_value'
  | 'query_failed'
  | 'fenced'
  | 'lock_lost'
  | 'overloaded'
  | 'call_cycle'
  | 'no_method'
  | 'too_old'
  | 'cursor_too_old'
  | 'crashed'
  | 'key_reused'
  | 'state_too_new'
  | 'noconnection'
  | 'stopped'
  | 'no_bucket'
  | 'no_node'
  | 'no_process';

/**
 * Whether a failed operation took effect:
 *
 * - `not-applied`: it did not and will not take effect, so it is safe to retry.
 * - `unknown`: it may have taken effect, or still may.
 * - `applied`: it took effect, and only a later step failed.
 */
export type OutcomeOfFailure = 'unknown' | 'applied' | 'not-applied';

/**
 * The error of the key-value store, locks, actors and schedules. Match on `code`, and check `outcome` before you retry.
 * docs/reference/errors.md lists the codes.
 */
export class StoreError extends QuorateError {
  declare readonly code: StoreErrorCode;
  /** Whether the operation took effect. */
  readonly outcome: OutcomeOfFailure;
  /** The document that explains the code. It is a property so that it is printed with the error. */
  readonly see: string = 'node_modules/quorate/docs/reference/errors.md';
  constructor(code: StoreErrorCode, outcome: OutcomeOfFailure, message: string, options: QuorateErrorOptions = {}) {
    super(code, withOutage(code, message), { ...options, details: { ...options.details, outcome } });
    this.name = 'StoreError';
    this.outcome = outcome;
  }
}

export type StoreErrorFactory<T extends ErrorTable> = <K extends ConditionWithCode<T, StoreErrorCode>>(
  condition: K,
  outcome: OutcomeOfFailure,
  fields: ErrorFields<T, K>,
  cause?: unknown,
) => StoreError;

/** Like `errorFactory`, for errors that also report whether the operation took effect. */
export function storeErrorFactory<T extends ErrorTable>(table: T): StoreErrorFactory<T> {
  return (condition, outcome, fields, cause) => {
    const { code, message, details } = renderError(table, condition, fields);
    return new StoreError(code as StoreErrorCode, outcome, message, { details, cause });
  };
}

/**
 * The error for a data directory that cannot be used. Its `code` is `state_in_use`, `state_damaged`, `state_foreign` or
 * `state_unusable`.
 */
export class StateError extends QuorateError {
  constructor(
    code: 'state_in_use' | 'state_damaged' | 'state_foreign' | 'state_unusable',
    message: string,
    options: QuorateErrorOptions = {},
  ) {
    super(code, message, options);
    this.name = 'StateError';
  }
}

/** An application does not choose these buckets, so messages do not show their names. */
const BUILT_IN_BUCKETS: ReadonlyMap<string, string> = new Map([
  ['PaxosKV', 'the key-value store'],
  ['Paxtor', 'the store'],
]);

/** What a message calls the bucket. */
export function describeBucket(bucket: string): string {
  return BUILT_IN_BUCKETS.get(bucket) ?? `the bucket ${bucket}`;
}

/** Like `describeBucket`, for the start of a sentence. */
export function bucketAsSubject(bucket: string): string {
  return `T${describeBucket(bucket).slice(1)}`;
}

export function aborted(outcome: 'unknown' | 'not-applied'): StoreError {
  const text = outcome === 'unknown' ? 'it may have taken effect' : 'it had no effect';
  return new StoreError('aborted', outcome, `the operation was aborted; ${text}`);
}

export function noBucket(bucket: string): StoreError {
  const howToStart = BUILT_IN_BUCKETS.has(bucket)
    ? 'In your own supervision tree, start it with Bucket.childSpec.'
    : `Add the bucket to its option buckets, or start it with Bucket.startLink({ bucket: '${bucket}' }).`;
  const remedy =
    bucket === 'Paxtor'
      ? 'Locks, singletons and schedules need a node that was started by startQuorate without locks: false.'
      : `Await startQuorate first. ${howToStart}`;
  const message = `This node does not run ${describeBucket(bucket)}, or is shutting down. ${remedy}`;
  return new StoreError('no_bucket', 'not-applied', message);
}

/** The error for an operation whose bucket or node stopped while it was in flight. */
export function stopped(bucket: string, outcome: 'unknown' | 'not-applied'): StoreError {
  const text = outcome === 'unknown' ? 'it may have taken effect' : 'it had no effect';
  const message = `${bucketAsSubject(bucket)} stopped while the operation was in flight; ${text}.`;
  return new StoreError('stopped', outcome, message);
}

export function noQuorum(bucket: string): StoreError {
  const message =
    `${bucketAsSubject(bucket)} is unavailable or overloaded, and nothing was written. ` +
    'health() reports the cause. After a start, await ready() first.';
  return new StoreError('no_quorum', 'not-applied', message);
}

export function unknownOutcome(bucket: string): StoreError {
  const why = 'its reply did not arrive in time, or other writers changed the key too often meanwhile';
  const message = `The operation on ${describeBucket(bucket)} may or may not have taken effect: ${why}. Read the key before you retry.`;
  return new StoreError('unknown', 'unknown', message);
}

/** The error for changing a write-once key or, with `isRegister`, for a put on a key that is a register. */
export function writeOnce(isRegister: boolean): StoreError {
  const message = isRegister
    ? 'PaxosKV.put cannot write this key because it holds a mutable value; use kv.set or another key'
    : 'the key is write-once because PaxosKV.put created it; use another key for a value that changes';
  return new StoreError('write_once', 'not-applied', message);
}

/** Returns null for a decoding error, so that malformed data counts as absent. It rethrows any other error. */
export function unlessUnreadable(error: unknown): null {
  if (!hasCode(error, 'bad_frame')) throw error;
  return null;
}

/** For a `catch` that handles only failures of the store. Any other error is a bug, and is thrown again. */
export function asStoreError(error: unknown): StoreError {
  if (error instanceof StoreError) return error;
  throw error;
}

/** A full disk seems to recover whenever a small write fits, so its failure is still named for this long. */
const RECENT_MS = 10_000;
const AFFECTED_CODES = ['no_quorum', 'timeout', 'unknown'];

const outages: WeakMap<Scheduler, { readonly text: string; untilMs: number }> = new WeakMap();

/** Records why writes fail, such as full disks, so that errors name the cause. Null ends the outage. */
export function noteOutage(at: Scheduler, text: string | null): void {
  const known = outages.get(at);
  if (text !== null) outages.set(at, { text, untilMs: Infinity });
  else if (known !== undefined) known.untilMs = Math.min(known.untilMs, at.env.now() + RECENT_MS);
}

/** Adds the outage of the calling node to the message of an error that it may have caused. */
function withOutage(code: string, message: string): string {
  const at = AFFECTED_CODES.includes(code) ? findScheduler() : null;
  const outage = at && outages.get(at);
  const applies = at && outage && at.env.now() < outage.untilMs && !message.includes(outage.text);
  return applies ? `${message.replace(/\.?$/, '.')} ${outage.text}` : message;
}
