/**
 * The interactive REPL. It is Node's REPL with the library's exports as globals, and it runs code in the shell process.
 * Log lines appear above the prompt without disturbing the current input.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { start, type REPLEval, type REPLServer } from 'node:repl';
import type { Readable, Writable } from 'node:stream';
import { isPlain } from '../../../runtime/internal.ts';
import { bindGlobals, awaitResults } from './evaluator.ts';
import type { Session } from './session.ts';

/** Receives the function that prints a line above the prompt. */
export type OnShow = (show: (line: string) => void) => void;

export interface TerminalOptions {
  readonly session: Pick<Session, 'name' | 'bindings' | 'historyFile' | 'runInside'>;
  readonly input: Readable;
  readonly output: Writable;
  /** Closes the REPL. */
  readonly signal: AbortSignal;
  readonly onShow: OnShow;
}

/** Resolves when the REPL closes: on `.exit`, at the end of the input, or on the signal. */
export function runTerminal({ session, input, output, signal, onShow }: TerminalOptions): Promise<void> {
  // The code runs in the global context, because objects from another context are not plain objects and cannot be sent.
  const server = start({
    prompt: `${session.name}> `,
    input,
    output,
    useGlobal: true,
    ignoreUndefined: true,
    preview: false,
    breakEvalOnSigint: true,
  });
  bindGlobals(server, interruptible(session.bindings));
  noteInterrupts(server);
  awaitResults(server, (fn) => session.runInside(() => interruptibly(fn)));
  const show = (line: string): void => {
    output.write(server.terminal ? `\r\x1b[K${line}\n` : `${line}\n`);
    server.displayPrompt(true);
  };
  const directory = dirname(session.historyFile);
  // The REPL also works without a history, so errors are ignored.
  if (server.terminal && isPrivate(directory)) server.setupHistory(session.historyFile, () => {});
  else if (server.terminal && existsSync(directory))
    show(`The REPL history is disabled, because other users can write to ${directory}.`);
  onShow(show);
  signal.addEventListener('abort', () => server.close(), { once: true });
  return new Promise((resolve) => server.once('exit', () => resolve()));
}

/**
 * Whether only this user can write to the directory. In a shared directory, another user could replace the history file
 * with a symlink, which Node.js would follow.
 */
function isPrivate(directory: string): boolean {
  try {
    const { uid, mode } = statSync(directory);
    return process.getuid === undefined || (uid === process.getuid() && (mode & 0o022) === 0);
  } catch {
    return false;
  }
}

/** Node.js can interrupt synchronous code with Ctrl-C only while SIGINT has no other listeners. */
function interruptibly(fn: () => void): void {
  const listeners = process.listeners('SIGINT');
  for (const listener of listeners) process.off('SIGINT', listener);
  try {
    fn();
  } finally {
    for (const listener of listeners) process.on('SIGINT', listener);
  }
}

type Bindings = Readonly<Record<string, unknown>>;

const lines = new AsyncLocalStorage<{ isInterrupted: boolean }>();

/**
 * Implements Ctrl-C for asynchronous code, which JavaScript cannot cancel. The library calls of an interrupted line
 * never settle, so a loop stops at its next `await` of such a call.
 */
function noteInterrupts(server: REPLServer): void {
  const evaluate = server.eval;
  let running: { isInterrupted: boolean } | null = null;
  server.prependListener('SIGINT', () => running && (running.isInterrupted = true));
  const noted: REPLEval = (code, context, file, show) =>
    lines.run((running = { isInterrupted: false }), () =>
      evaluate.call(server, code, context, file, (error, value: unknown) => {
        running = null;
        show(error, value);
      }),
    );
  Object.defineProperty(server, 'eval', { value: noted });
}

/** Wraps the functions among the bindings, including those in plain objects such as `kv`. Classes are not wrapped. */
function interruptible(bindings: Bindings): Bindings {
  const entries = Object.entries(bindings).map(([name, value]): [string, unknown] => {
    if (typeof value === 'function' && /^[a-z]/.test(name)) return [name, new Proxy(value, { apply })];
    return [
      name,
      typeof value === 'object' && value !== null && isPlain(value) ? interruptible(value as Bindings) : value,
    ];
  });
  return Object.fromEntries(entries);
}

function apply(fn: (...args: unknown[]) => unknown, self: unknown, args: unknown[]): unknown {
  const line = lines.getStore();
  const result = fn.apply(self, args);
  if (!(result instanceof Promise)) return result;
  return result.finally(() => line?.isInterrupted === true && new Promise(() => undefined));
}
