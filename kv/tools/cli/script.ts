/** Runs code from `--eval` or from a pipe, and prints the results. */
import { isUtf8 } from 'node:buffer';
import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { inspect } from 'node:util';
import { plainText } from '../../../runtime/internal.ts';
import type { Evaluation } from './evaluator.ts';
import { jsonLine } from './print.ts';

export interface Reply {
  readonly kind: 'value' | 'error' | 'incomplete';
  /** Empty for the value `undefined`, which is not printed. */
  readonly text: string;
}

export function describeEvaluation(evaluation: Evaluation, colors: boolean): Reply {
  switch (evaluation.kind) {
    case 'value':
      return { kind: 'value', text: evaluation.value === undefined ? '' : formatValue(evaluation.value, colors) };
    case 'error':
      return { kind: 'error', text: describeThrown(evaluation.error, colors) };
    case 'incomplete':
      return { kind: 'incomplete', text: '' };
  }
}

/** Values are untrusted. A value with control characters is escaped and printed without colors. */
function formatValue(value: unknown, colors: boolean): string {
  const options = { depth: 8, breakLength: 120 };
  const text = inspect(value, options);
  return colors && plain(text) === text ? inspect(value, { ...options, colors }) : plain(text);
}

function plain(text: string): string {
  return text.replace(/[^\n]+/g, (line) => plainText(line, Infinity));
}

/**
 * Formats an uncaught value. An error with a `code` is printed without its stack trace, because its message explains
 * the problem.
 */
function describeThrown(thrown: unknown, colors: boolean): string {
  if (!(thrown instanceof Error)) return `Uncaught ${formatValue(thrown, colors)}`;
  return plain(
    'code' in thrown ? `${thrown.name} [${String(thrown.code)}]: ${thrown.message}` : (thrown.stack ?? String(thrown)),
  );
}

export type Evaluate = (code: string) => Promise<Reply>;

export interface Output {
  /** Prints the value or the error of a snippet. */
  reply(reply: Reply): void;
}

/** Prints values to stdout and errors to stderr. */
export function createTextOutput(stdout: Writable, stderr: Writable): Output {
  return {
    reply({ kind, text }) {
      if (text !== '') (kind === 'value' ? stdout : stderr).write(`${text}\n`);
    },
  };
}

/** Prints each reply as a line of JSON, including empty replies. */
export function createJsonOutput(stdout: Writable): Output {
  return { reply: (reply) => void stdout.write(jsonLine({ event: 'reply', ...reply })) };
}

/** Runs one snippet. Resolves to true if it did not throw. */
export async function runCode(evaluate: Evaluate, code: string, output: Output): Promise<boolean> {
  const reply = await evaluate(code);
  if (reply.kind === 'incomplete') output.reply({ kind: 'error', text: `Incomplete statement: ${code}` });
  else output.reply(reply);
  return reply.kind === 'value';
}

export interface PipeOptions {
  readonly output: Output;
  /** Stops reading the input. */
  readonly signal: AbortSignal;
  /** If true, a line that is a JSON string is decoded first. This lets the tour send several lines of code as one. */
  readonly mayBeQuoted: boolean;
}

/**
 * Runs piped code line by line, and awaits each result before the next line. A statement may span several lines.
 * Resolves at the end of the input or on the signal, to true if nothing threw.
 */
export async function runPiped(evaluate: Evaluate, input: Readable, options: PipeOptions): Promise<boolean> {
  const { output, signal, mayBeQuoted } = options;
  if (input.errored !== null) throw input.errored;
  let pending = '';
  let isOk = true;
  let lineNumber = 0;
  // Each line is decoded separately, because readline would replace invalid bytes silently.
  for await (const raw of createInterface({ input: input.setEncoding('latin1'), signal, crlfDelay: Infinity })) {
    const bytes = Buffer.from(raw, 'latin1');
    lineNumber += 1;
    if (!isUtf8(bytes)) {
      const remedy = 'This line and the remaining lines were not run. Save the input as UTF-8.';
      output.reply({ kind: 'error', text: `Line ${lineNumber} of the input is not UTF-8 text. ${remedy}` });
      return false;
    }
    const line = bytes.toString();
    const code = pending === '' ? (mayBeQuoted ? unquote(line) : line) : `${pending}\n${line}`;
    if (code.trim() === '') continue;
    const reply = await evaluate(code);
    pending = reply.kind === 'incomplete' ? code : '';
    if (reply.kind === 'error') isOk = false;
    if (reply.kind !== 'incomplete') output.reply(reply);
  }
  if (pending === '') return isOk;
  output.reply({ kind: 'error', text: `Incomplete statement at the end of the input: ${pending}` });
  return false;
}

function unquote(line: string): string {
  if (!/^".*"$/.test(line)) return line;
  try {
    return JSON.parse(line) as string;
  } catch {
    return line;
  }
}
