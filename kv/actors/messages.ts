/** The messages between the caller and the host of an actor. */
import { isPid, type Pid } from '../../runtime/index.ts';
import { fitError, messageOf, stackLines } from '../../runtime/internal.ts';
import type { StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { fromSentError, toSentError, type SentError } from '../coordination/lock-server/messages.ts';

/** What the application, or a host with a due timer, asks of an actor. */
export interface ActorRequest {
  readonly key: string;
  /** A method of the class, or one of the names below. */
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The calls of other actors that have led to this call, outermost first. */
  readonly path?: readonly PathStep[];
  readonly idempotencyKey?: string;
  readonly firstSentAt?: number;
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

/** One attempt to deliver a request. `session` and `number` identify the call across attempts. */
export interface ActorCall extends ActorRequest {
  readonly from: Pid;
  readonly session: string;
  readonly number: number;
  readonly attempt: number;
  /** The caller no longer waits for the calls of this session to this actor that have a lower number. */
  readonly doneBelow: number;
  /** The caller's system time at the first attempt. */
  readonly sentAtMs: number;
  /** The time until the deadline. */
  readonly timeoutMs: number;
  /** An earlier attempt may have run, or may still run. */
  readonly isUncertain: boolean;
  /** The caller has chosen this host only because the actor was active there. */
  readonly onlyIfActive: boolean;
}

export type ActorAnswer =
  | { readonly kind: 'done'; readonly outcome: Outcome }
  /** The host did not queue the call. */
  | { readonly kind: 'refused'; readonly error: SentError }
  /** The call may have run and been forgotten. The actor remembers the calls that were sent after `forgottenMs`. */
  | { readonly kind: 'forgotten'; readonly forgottenMs: number }
  | { readonly kind: 'moved'; readonly owner: Pid }
  /** The stored state is newer than the host's class. The call has not run here. */
  | { readonly kind: 'outdated'; readonly version: number; readonly known: number }
  /** The actor is not active on this host. */
  | { readonly kind: 'retry'; readonly mayHaveRun: boolean; readonly isStopping: boolean };

export type ActorReply = readonly [number: number, attempt: number, answer: ActorAnswer];

/** These requests are served by the activation itself. No method has such a name. */
export const WAKE = '<wake>';
/** Tells the actor about entries in its mailbox. It does not wait for the actor's turn. */
export const NOTICE = '<notice>';
/** Its argument is a `Repair`. */
export const REPAIR = '<repair>';
export const PID = '<pid>';
/** Returns the state. */
export const OPEN = '<open>';
/** Looks for a cycle of calls (cycles.ts). It is never queued. */
export const PROBE = '<probe>';

export function isActorCall(message: unknown): message is ActorCall {
  return isPid((message as Partial<ActorCall> | null | undefined)?.from);
}

export function labelOf(type: string, key: string, method?: string): string {
  return `${type}(${JSON.stringify(key)})${method === undefined ? '' : `.${method}`}`;
}

/** How a call ended. It is encoded at once, because the next call may change the objects that it refers to. */
export type Outcome = string;

const [RETURNED, THREW, FAILED] = ['r', 't', 'f'];
const ERROR_BYTES_MAX = 32 * 1024;

/** @throws `invalid_value` */
export function returned(label: string, value: unknown): Outcome {
  return RETURNED + unwrapChecked(label, encodeValue(value, 'result'));
}

/** An error that is too large to store is shortened. Any other value that cannot be stored becomes a message. */
export function threw(error: unknown): Outcome {
  const encoded = encodeValue(error);
  if (encoded.ok) return THREW + encoded.value;
  const fitted = fitError(error instanceof Error ? error : new Error(messageOf(error)), ERROR_BYTES_MAX);
  return THREW + unwrapChecked('call', encodeValue(fitted));
}

/** A failure outside the method. It reaches the caller as a `StoreError`. */
export function failed(error: StoreError): Outcome {
  return FAILED + unwrapChecked('call', encodeValue(toSentError(error)));
}

export function done(outcome: Outcome): ActorAnswer {
  return { kind: 'done', outcome };
}

export function refused(error: StoreError): ActorAnswer {
  return { kind: 'refused', error: toSentError(error) };
}

export function hasReturned(outcome: Outcome): boolean {
  return outcome[0] === RETURNED;
}

/** The code of a failure outside the method, or null. */
export function failureCodeOf(outcome: Outcome): string | null {
  return outcome[0] === FAILED ? (valueOf(outcome) as StoreError).code : null;
}

/** The message and the stack frames of the error that the call ended with, for the log. */
export function failureOf(outcome: Outcome): { readonly detail: string; readonly stack: readonly string[] } {
  const error = valueOf(outcome);
  return { detail: messageOf(error), stack: outcome[0] === THREW && error instanceof Error ? stackLines(error) : [] };
}

/** The result of the call, or the error that it ended with. */
export function valueOf(outcome: Outcome): unknown {
  const value = decodeValue(outcome.slice(1));
  return outcome[0] === FAILED ? fromSentError(value as SentError) : value;
}
