/**
 * The REPL on a terminal: Node's own, with the prompt `name@host>`, top-level await, and everything of the package
 * bound. Typed code runs in the shell's process. Lines of news appear above the prompt, which keeps what was typed so
 * far.
 */
import { existsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { start } from 'node:repl';
import type { Readable, Writable } from 'node:stream';
import { bindGlobals, runTyped } from './evaluator.ts';
import { interruptible, noteInterrupts } from './interrupt.ts';
import type { Session } from './session.ts';

/** Gets the function that shows a line beside what is being typed. */
export type OnShow = (show: (line: string) => void) => void;

export interface TerminalOptions {
  readonly session: Pick<Session, 'name' | 'bindings' | 'historyFile' | 'runInside'>;
  readonly input: Readable;
  readonly output: Writable;
  /** Ends the session from outside. */
  readonly signal: AbortSignal;
  readonly onShow: OnShow;
}

/** Resolves when the person leaves, with .exit or the end of the input. */
export function runTerminal({ session, input, output, signal, onShow }: TerminalOptions): Promise<void> {
  // In the global context: an object from another one would not count as a plain object, and could not be sent.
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
  runTyped(server, (fn) => session.runInside(() => interruptibly(fn)));
  const show = (line: string): void => {
    output.write(server.terminal ? `\r\x1b[K${line}\n` : `${line}\n`);
    server.displayPrompt(true);
  };
  const folder = dirname(session.historyFile);
  // A history that cannot be kept is no reason not to work.
  if (server.terminal && isPrivate(folder)) server.setupHistory(session.historyFile, () => {});
  else if (server.terminal && existsSync(folder)) show(`no history is kept: others can write to ${folder}`);
  onShow(show);
  signal.addEventListener('abort', () => server.close(), { once: true });
  return new Promise((resolve) => server.once('exit', () => resolve()));
}

/** Elsewhere another user could put a link in the place of the history, which Node would follow. */
function isPrivate(folder: string): boolean {
  try {
    const { uid, mode } = statSync(folder);
    return process.getuid === undefined || (uid === process.getuid() && (mode & 0o022) === 0);
  } catch {
    return false;
  }
}

/** Ctrl-C can end a piece of code that never returns only while nobody else listens for it. */
function interruptibly(fn: () => void): void {
  const listeners = process.listeners('SIGINT');
  for (const listener of listeners) process.off('SIGINT', listener);
  try {
    fn();
  } finally {
    for (const listener of listeners) process.on('SIGINT', listener);
  }
}
