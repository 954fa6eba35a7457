/** How a method has ended, in the form in which it is stored and sent. */
import { fitError, messageOf, stackLines } from '../../runtime/internal.ts';
import { fromSentError, toSentError, type SentError } from '../coordination/lock-server/messages.ts';
import type { StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';

/** How a call ended. It is encoded at once, because the next call may change the objects that it refers to. */
export type Outcome = string;

const [RETURNED, THREW, FAILED] = ['r', 't', 'f'];
const ERROR_BYTES_MAX = 32 * 1024;

/** The outcome of stored work whose result is not plain data. It has no value. */
export const RETURNED_UNSTORABLE: Outcome = 'r';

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

/** The outcome of a failure, at a size that leaves room for its message in a row. */
export function shortened(outcome: Outcome): Outcome {
  return outcome.length > ERROR_BYTES_MAX ? threw(new Error(failureOf(outcome).detail.slice(0, 1000))) : outcome;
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
