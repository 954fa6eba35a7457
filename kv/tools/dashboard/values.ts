/** Stored values as text for the page. */
import { inspect } from 'node:util';
import { describeValue } from '../../../runtime/internal.ts';

/** The whole value, indented. */
export function fullTextOf(value: unknown): string {
  return inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null, compact: false });
}

/** The beginning of a value on one line. It ends in an ellipsis if it is incomplete. */
export function lineOf(value: unknown, characters: number): string {
  const line = inspect(value, { depth: 6, maxStringLength: characters, breakLength: Infinity, compact: true });
  return line.length > characters ? `${line.slice(0, characters)}…` : line;
}

export function callOf(method: string, args: unknown): string {
  return `${method}(${(args as unknown[]).map((one) => describeValue(one, 200)).join(', ')})`;
}
