/** The interface between `quorate node` and the node that it runs. */
import type { LogLine } from '../../../runtime/internal.ts';

export interface SessionEvents {
  onLog(...line: LogLine): void;
}

/** A running node with its shell process. */
export interface Session {
  readonly name: string;
  /** The global names of evaluated code. */
  readonly bindings: Readonly<Record<string, unknown>>;
  /** The path of the REPL history. */
  readonly historyFile: string;
  /** Calls `fn` in the shell process. */
  runInside(fn: () => void): void;
  /** Resolves to true when the node is ready, or to false after the timeout. */
  waitForQuorum(timeoutMs: number): Promise<boolean>;
  /** `Quorate.ready` without a timeout. */
  ready(): Promise<unknown>;
  stop(): Promise<void>;
}
