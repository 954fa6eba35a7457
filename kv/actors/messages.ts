/** The messages between the caller and the host of an actor. */
import { isPid, type Pid } from '../../runtime/index.ts';
import { messageOf, stringOf } from '../../runtime/internal.ts';
import type { StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { fromSentError, toSentError, type SentError } from '../coordination/lock-server/messages.ts';

/** What the application, or a host with a due timer, asks of an actor. */
export interface ActorRequest {
  readonly key: string;
  /** A method of the class, `WAKE` or `PID`. */
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The calls of other actors that have led to this call, outermost first. */
  readonly path?: readonly PathStep[];
  readonly idempotencyKey?: string;
  readonly firstSentAt?: number;
}

export interface PathStep {
  readonly callId: string;
  /** As in `cart("anna").add`. */
  readonly label: string;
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
  /** The actor is not active on this host. */
  | { readonly kind: 'retry'; readonly mayHaveRun: boolean; readonly isStopping: boolean };

export type ActorReply = readonly [number: number, attempt: number, answer: ActorAnswer];

/** These requests are served by the activation itself. No method has such a name. */
export const WAKE = '<wake>';
export const PID = '<pid>';

export function isActorCall(message: unknown): message is ActorCall {
  return isPid((message as Partial<ActorCall> | null | undefined)?.from);
}

export function labelOf(type: string, key: string, method?: string): string {
  return `${type}(${JSON.stringify(key)})${method === undefined ? '' : `.${method}`}`;
}

/** How a call ended. It is encoded at once, because the next call may change the objects that it refers to. */
export type Outcome = string;

const [RETURNED, THREW, FAILED] = ['r', 't', 'f'];
const SUMMARY_LENGTH_MAX = 1000;

/** @throws `invalid_value` */
export function returned(label: string, value: unknown): Outcome {
  return RETURNED + unwrapChecked(label, encodeValue(value, 'result'));
}

/** An error that cannot be stored keeps its name and the start of its message. */
export function threw(error: unknown): Outcome {
  const encoded = encodeValue(error);
  if (encoded.ok) return THREW + encoded.value;
  const summary = new Error(messageOf(error).slice(0, SUMMARY_LENGTH_MAX));
  if (error instanceof Error) summary.name = stringOf(error.name).slice(0, SUMMARY_LENGTH_MAX);
  return THREW + unwrapChecked('call', encodeValue(summary));
}

/** A failure outside the method. It reaches the caller as a `StoreError`. */
export function failed(error: StoreError): Outcome {
  return FAILED + unwrapChecked('call', encodeValue(toSentError(error)));
}

export function hasReturned(outcome: Outcome): boolean {
  return outcome[0] === RETURNED;
}

/** The result of the call, or the error that it ended with. */
export function valueOf(outcome: Outcome): unknown {
  const value = decodeValue(outcome.slice(1));
  return outcome[0] === FAILED ? fromSentError(value as SentError) : value;
}
