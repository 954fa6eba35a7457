/**
 * What a piece of code came to, as text: how results look in the REPL, in a pipe, and in the JSON lines between the
 * tour and its nodes.
 */
import { inspect } from 'node:util';
import { plainText } from '../../runtime/plain-text.ts';
import type { Evaluation } from './evaluator.ts';

export interface Reply {
  readonly kind: 'value' | 'error' | 'incomplete';
  /** Empty for an undefined value, of which nothing is shown. */
  readonly text: string;
}

export function describeEvaluation(evaluation: Evaluation, colors: boolean): Reply {
  const options = { colors, depth: 8, breakLength: 120 };
  switch (evaluation.kind) {
    case 'value':
      return { kind: 'value', text: evaluation.value === undefined ? '' : plain(inspect(evaluation.value, options)) };
    case 'error':
      return { kind: 'error', text: plain(describeThrown(evaluation.error, options)) };
    case 'incomplete':
      return { kind: 'incomplete', text: '' };
  }
}

/** The colours of `inspect`, and the ends of lines. */
// eslint-disable-next-line no-control-regex
const KEPT = /(\u001B\[(?:1|2|4|22|24|3\d|90)m|\n)/;

/** Values and errors may be other people's. */
function plain(text: string): string {
  return text
    .split(KEPT)
    .map((part, index) => (index % 2 === 1 ? part : plainText(part, Infinity)))
    .join('');
}

/** An error of ours speaks for itself; others need their stack. */
function describeThrown(thrown: unknown, options: { readonly colors: boolean }): string {
  if (thrown instanceof Error && 'code' in thrown) return `${thrown.name} [${String(thrown.code)}]: ${thrown.message}`;
  return thrown instanceof Error ? (thrown.stack ?? String(thrown)) : `Uncaught ${inspect(thrown, options)}`;
}
