/** Formats the result of evaluated code, for a pipe and for the JSON lines between the tour and its nodes. */
import { inspect } from 'node:util';
import { plainText } from '../../../runtime/internal.ts';
import type { Evaluation } from './evaluator.ts';

export interface Reply {
  readonly kind: 'value' | 'error' | 'incomplete';
  /** Empty for the value `undefined`, which is not printed. */
  readonly text: string;
}

export function describeEvaluation(evaluation: Evaluation, colors: boolean): Reply {
  switch (evaluation.kind) {
    case 'value':
      return { kind: 'value', text: evaluation.value === undefined ? '' : shown(evaluation.value, colors) };
    case 'error':
      return { kind: 'error', text: describeThrown(evaluation.error, colors) };
    case 'incomplete':
      return { kind: 'incomplete', text: '' };
  }
}

/** Values are untrusted. A value with control characters is escaped and printed without colors. */
function shown(value: unknown, colors: boolean): string {
  const options = { depth: 8, breakLength: 120 };
  const text = inspect(value, options);
  return colors && plain(text) === text ? inspect(value, { ...options, colors }) : plain(text);
}

function plain(text: string): string {
  return text.replace(/[^\n]+/g, (line) => plainText(line, Infinity));
}

/** An error with a `code` is printed without its stack trace, because its message explains the problem. */
function describeThrown(thrown: unknown, colors: boolean): string {
  if (!(thrown instanceof Error)) return `Uncaught ${shown(thrown, colors)}`;
  return plain(
    'code' in thrown ? `${thrown.name} [${String(thrown.code)}]: ${thrown.message}` : (thrown.stack ?? String(thrown)),
  );
}
