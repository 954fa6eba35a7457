/** What the arguments of the command come to: one shape for each command. */
import type { Discovery } from '../../node/discovery.ts';
import type { StorageKind } from '../../storage/hard-state.ts';
import type { Serve } from './checks.ts';

export interface TourCommand {
  readonly command: 'tour';
  readonly json: boolean;
  /** Whether to end in a REPL; undefined: when there is a terminal. */
  readonly repl: boolean | undefined;
}

export interface NodeCommand {
  readonly command: 'node';
  readonly number: number | 'next';
  readonly repl: boolean | undefined;
  readonly code: string | undefined;
  readonly name: string | undefined;
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
  readonly clusterSize: number;
  readonly peers: readonly string[] | Discovery | undefined;
  /** Undefined: at the host of the name. */
  readonly listen: string | undefined;
  readonly port: number;
  /** False: all nodes listen on `port`. */
  readonly hasEpmd: boolean;
  readonly dataDir: string | undefined;
  readonly storage: StorageKind;
  readonly waitMs: number;
  readonly json: boolean;
}

export interface ResetCommand {
  readonly command: 'reset';
  readonly dataDir: string | undefined;
}

/** Where a running node is found that is asked, or told, something. */
export interface AskedNode {
  /** Where it listens; undefined: EPMD knows. */
  readonly port: number | undefined;
  /** Undefined: any node of the data directory that answers. */
  readonly name: string | undefined;
  /** Without `name`, the first of these that answers. */
  readonly peers: readonly string[] | Discovery | undefined;
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
  readonly dataDir: string | undefined;
}

interface Asking extends AskedNode {
  readonly json: boolean;
}

export interface StatusCommand extends Asking {
  readonly command: 'status';
}

export interface ResizeCommand extends Asking {
  readonly command: 'resize';
  readonly clusterSize: number;
  readonly waitMs: number;
}

export interface ReplaceCommand extends Asking {
  readonly command: 'replace';
  readonly leaving: string;
  readonly joining: string;
  readonly waitMs: number;
}

export interface ForceResetCommand extends Asking {
  readonly command: 'force-reset';
  readonly cluster: string;
  readonly members: readonly string[];
}

export interface LockCommand extends AskedNode {
  readonly command: 'lock';
  readonly key: string;
  /** The program and its arguments. */
  readonly run: readonly string[];
  /** Undefined: exclusive, or `isShared`. */
  readonly permits: number | undefined;
  readonly isShared: boolean;
  readonly ifAvailable: boolean;
  /** Undefined waits indefinitely. */
  readonly waitMs: number | undefined;
  /** Other nodes can get the lock this long after the last renewal. */
  readonly leaseMs: number;
  /** Exit code if the lock is not available. */
  readonly busyCode: number;
}

export interface ListCommand extends Asking {
  readonly command: 'locks' | 'singletons';
  /** The name of the lock or singleton to take away from its holder. */
  readonly release: string | undefined;
  readonly isForced: boolean;
}

export interface SchedulesCommand extends Asking {
  readonly command: 'schedules';
  /** What to do to one; undefined: they are listed. */
  readonly act: { readonly kind: 'run' | 'pause' | 'resume'; readonly name: string } | undefined;
}

export interface ObserveCommand extends Asking {
  readonly command: 'observe';
  /** Where the page is served; null: on loopback, at a free port. */
  readonly serve: Serve | null;
  /** Whether it can do something, and not only show it. */
  readonly mayAct: boolean;
}

export interface BackupCommand extends Asking {
  readonly command: 'backup' | 'restore';
  readonly file: string;
  readonly skipsStopped: boolean;
}

export type AskCommand = StatusCommand | ResizeCommand | ReplaceCommand | ForceResetCommand;

export type Command =
  | TourCommand
  | NodeCommand
  | ResetCommand
  | AskCommand
  | LockCommand
  | ListCommand
  | SchedulesCommand
  | ObserveCommand
  | BackupCommand
  | { readonly command: 'help' | 'version' };
