/** A call, as it passes between its caller and the host of the actor. */
import { toSentError, type SentError } from '../coordination/lock-server/messages.ts';
import type { StoreError } from '../errors.ts';
import type { Outcome } from './outcome.ts';

/** What the application asks of an actor. */
export interface ActorRequest {
  readonly key: string;
  /** A method of the class, or one of the names below. */
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  readonly options?: RequestOptions | undefined;
}

/** What few requests have. */
export interface RequestOptions {
  /** The calls of other actors that have led to this call, outermost first. */
  readonly path?: readonly PathStep[] | undefined;
  readonly idempotencyKey?: string | undefined;
  readonly firstSentAt?: number | undefined;
  /** The trace context of the caller. */
  readonly trace?: unknown;
}

export interface PathStep {
  readonly callId: string;
  /** As in `cart("anna").add`. */
  readonly label: string;
  /** The system time of its first call to another actor. */
  readonly sinceMs: number;
}

/** One attempt to deliver a request. */
export type SentCall = readonly [
  key: string,
  method: string,
  args: string,
  number: number,
  doneBelow: number,
  sentAtMs: number,
  timeoutMs: number,
  isUncertain: boolean,
  options: RequestOptions | null,
];

/** An attempt at its host. `session` and `number` identify the call across attempts. */
export interface ActorCall extends Omit<ActorRequest, 'options'>, RequestOptions {
  readonly session: string;
  readonly number: number;
  /** The caller no longer waits for the calls of this session to this actor that have a lower number. */
  readonly doneBelow: number;
  /** The caller's system time at the first attempt. */
  readonly sentAtMs: number;
  /** On the host's monotonic clock. */
  readonly deadlineMs: number;
  /** An earlier attempt may have run, or may still run. */
  readonly isUncertain: boolean;
  /** Must be called exactly once. */
  reply(answer: ActorAnswer): void;
}

export type ActorAnswer =
  | Outcome
  /** The host did not queue the call. */
  | { readonly kind: 'refused'; readonly error: SentError }
  /** The call may have run and been forgotten. The actor remembers the calls that were sent after `forgottenMs`. */
  | { readonly kind: 'forgotten'; readonly forgottenMs: number }
  /** The actor cannot run on this host now. */
  | { readonly kind: 'retry'; readonly mayHaveRun: boolean; readonly isStopping?: boolean };

/** These requests are served by the activation itself. No method has such a name. Its argument is a `Repair`. */
export const REPAIR = '<repair>';
export const PID = '<pid>';
/** Returns the state. */
export const OPEN = '<open>';
/** Looks for a cycle of calls (calls/cycles.ts). It is never queued. */
export const PROBE = '<probe>';

/** No caller waits longer, so the results of calls can be forgotten and a method that takes longer is stuck. */
export const CALL_MS_MAX = 300_000;

export const RETRY: ActorAnswer = { kind: 'retry', mayHaveRun: false };

export function refused(error: StoreError): ActorAnswer {
  return { kind: 'refused', error: toSentError(error) };
}

export function callOf(session: string, sent: SentCall, nowMs: number, reply: ActorCall['reply']): ActorCall {
  const [key, method, args, number, doneBelow, sentAtMs, timeoutMs, isUncertain, options] = sent;
  const deadlineMs = nowMs + timeoutMs;
  const { path, idempotencyKey, firstSentAt, trace } = options ?? {};
  // prettier-ignore
  return {
    key, method, args, session, number, doneBelow, sentAtMs, deadlineMs, isUncertain,
    path, idempotencyKey, firstSentAt, trace, reply,
  };
}
