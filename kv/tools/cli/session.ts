/**
 * What the command needs of a running node. The store and the runtime stand behind it; tests put something smaller
 * there.
 */
import type { LogLine } from '../../../runtime/internal.ts';

export interface SessionEvents {
  onLog(...line: LogLine): void;
}

export interface Session {
  readonly name: string;
  /** What typed code knows by name. */
  readonly bindings: Readonly<Record<string, unknown>>;
  /** Where a terminal keeps what was typed. */
  readonly historyFile: string;
  /** Calls the function as code of the shell's process. */
  runInside(fn: () => void): void;
  /** Resolves when a majority is connected and decides, or when the time is up. */
  waitForQuorum(timeoutMs: number): Promise<boolean>;
  /** As `Quorate.ready`, without a limit. */
  ready(): Promise<unknown>;
  stop(): Promise<void>;
}
