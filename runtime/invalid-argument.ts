/** Shorthands for the most common error. They are separate from errors.ts because describing a value needs terms. */
import { runtimeError, type QuorateError } from './errors.ts';
import { describeValue } from './term/describe-value.ts';

const RECEIVED_CHARACTERS_MAX = 200;

/** A `badarg` error that shows the value: "spawn: isolated must be true or false, not 3." */
export function invalidArgument(operation: string, argument: string, expected: string, value: unknown): QuorateError {
  const received = describeValue(value, RECEIVED_CHARACTERS_MAX);
  return runtimeError('invalid_argument', { operation, argument, expected, received });
}

/** A `badarg` error that shows only the type of the value. Use it when the value may contain a secret. */
export function invalidType(operation: string, argument: string, expected: string, value: unknown): QuorateError {
  return runtimeError('invalid_argument', { operation, argument, expected, received: describeType(value) });
}

export function describeType(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (value === '') return 'an empty string';
  if (typeof value !== 'object') return `a ${typeof value}`;
  if (value instanceof Promise) return 'a promise';
  if (ArrayBuffer.isView(value)) return 'a binary';
  return Array.isArray(value) ? 'an array' : 'an object';
}
