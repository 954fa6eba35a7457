/**
 * The outcome of an offloaded call, in a form that can cross threads: the encoded result, the encoded thrown value, or
 * a `QuorateError` as plain data.
 */
import { decodeOwn } from '../codec/terms.ts';
import { fromPlainError, toPlainError, type PlainError } from '../errors.ts';

export type OffloadAnswer =
  { readonly result: Uint8Array } | { readonly thrown: Uint8Array } | { readonly failed: PlainError };

/** @throws the value that the function threw, or the `QuorateError` of a failed call */
export function readOffloadAnswer(answer: OffloadAnswer): unknown {
  if ('result' in answer) return decodeOwn(answer.result);
  throw 'thrown' in answer ? decodeOwn(answer.thrown) : fromPlainError(answer.failed);
}

export function failedAnswer(error: unknown): OffloadAnswer {
  return { failed: toPlainError(error) };
}
