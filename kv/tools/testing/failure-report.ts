/** Formats the event log of a simulated cluster, and appends it to the error of a failed test. */
import { inspect } from 'node:util';
import { hasCode } from '../../../runtime/index.ts';
import { messageOf } from '../../../runtime/internal.ts';

/** The number of log lines that an error includes. */
const REPORTED_LINES = 30;
const TEXT_CHARACTERS_MAX = 80;

/** Puts the string on one line and truncates it. */
export function shorten(text: string): string {
  const line = text.replace(/\s+/g, ' ');
  return line.length > TEXT_CHARACTERS_MAX ? `${line.slice(0, TEXT_CHARACTERS_MAX - 3)}...` : line;
}

export const describeFunction = (fn: (...args: never[]) => unknown): string => fn.name || shorten(fn.toString());

export const describeResult = (value: unknown): string =>
  shorten(inspect(value, { depth: 2, breakLength: Infinity, maxStringLength: TEXT_CHARACTERS_MAX }));

/**
 * Appends the seed and the last events to an error. It reuses the error object, so that test runners still show diffs.
 */
export function withEventLog(thrown: unknown, seed: number, story: readonly string[]): Error {
  const isOurs = thrown instanceof Error && !Object.isFrozen(thrown);
  const error = isOurs ? thrown : new Error(messageOf(thrown), { cause: thrown });
  const { message, stack = '' } = error;
  const reported = story.slice(-REPORTED_LINES);
  const left = story.length - reported.length;
  const lines = [
    ...(hasCode(error, 'no_node') || message.includes('no_node')
      ? ['To run code on a simulated node, use `await node.run(() => ...)`.']
      : []),
    `The test failed with seed ${seed}. Pass \`seed: ${seed}\` to reproduce it. Events:`,
    ...(left > 0 ? [`  (${left} earlier events omitted)`] : []),
    ...reported.map((line) => `  ${line}`),
  ];
  // The message of a DOMException cannot be assigned.
  Object.defineProperty(error, 'message', {
    value: `${message}\n\n${lines.join('\n')}\n`,
    writable: true,
    configurable: true,
  });
  // Test runners print the stack, which contains the original message.
  error.stack = stack.includes(message) ? stack.replace(message, () => error.message) : `${error.message}\n${stack}`;
  return error;
}
