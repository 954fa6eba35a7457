/** The parsed arguments, with one type per command. */
import type { Discovery } from '../../node/discovery.ts';
import type { StorageKind } from '../../storage/hard-state.ts';

export interface TourCommand {
  readonly command: 'tour';
  readonly json: boolean;
  /** Whether to open a REPL afterwards. If undefined, a REPL opens on a terminal. */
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
  /** The address to listen on. The default is the host in the node's name. */
  readonly listen: string | undefined;
  readonly port: number;
  /** If false, all nodes listen on `port`. */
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

/** The options that select the store, or the running node to contact. */
export interface TargetNode {
  /** The node's port. If undefined, EPMD is asked. */
  readonly port: number | undefined;
  /** If undefined, the command contacts a node of `peers` or of the data directory. */
  readonly name: string | undefined;
  /** Without `name`, the command contacts the first of these nodes that responds. */
  readonly peers: readonly string[] | Discovery | undefined;
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
  readonly dataDir: string | undefined;
  readonly isLocal: boolean;
  readonly postgres: string | undefined;
  readonly redis: string | undefined;
  readonly namespace: string | undefined;
}

interface TargetWithOutput extends TargetNode {
  readonly json: boolean;
}

export interface StatusCommand extends TargetWithOutput {
  readonly command: 'status';
}

export interface ResizeCommand extends TargetWithOutput {
  readonly command: 'resize';
  readonly clusterSize: number;
  readonly waitMs: number;
}

export interface ReplaceCommand extends TargetWithOutput {
  readonly command: 'replace';
  readonly leaving: string;
  readonly joining: string;
  readonly waitMs: number;
}

export interface ForceResetCommand extends TargetWithOutput {
  readonly command: 'force-reset';
  readonly cluster: string;
  readonly members: readonly string[];
}

export interface LockCommand extends TargetNode {
  readonly command: 'lock';
  readonly key: string;
  /** The executable and its arguments. */
  readonly run: readonly string[];
  /** The size of the semaphore. Undefined for an exclusive or shared lock. */
  readonly permits: number | undefined;
  readonly isShared: boolean;
  readonly ifAvailable: boolean;
  /** If undefined, the command waits indefinitely. */
  readonly waitMs: number | undefined;
  /** Other nodes can get the lock this long after the last renewal. */
  /** Default: that of the store's mode. */
  readonly leaseMs: number | undefined;
  /** The exit code if the lock is not available. */
  readonly busyCode: number;
}

export interface ListCommand extends TargetWithOutput {
  readonly command: 'locks' | 'singletons';
  /** The name of the lock or singleton to take away from its holder. */
  readonly release: string | undefined;
  readonly isForced: boolean;
}

export interface SchedulesCommand extends TargetWithOutput {
  readonly command: 'schedules';
  /** The action to apply to a schedule. If undefined, the command lists all schedules. */
  readonly act: { readonly kind: 'run' | 'pause' | 'resume'; readonly name: string } | undefined;
}

export interface ServeAddress {
  readonly host?: string;
  readonly port: number;
}

export interface ObserveCommand extends TargetWithOutput {
  readonly command: 'observe';
  /** The address of the dashboard. Null selects a free port on loopback. */
  readonly serve: ServeAddress | null;
  /** Whether the dashboard's actions are enabled. */
  readonly mayAct: boolean;
}

export interface BackupCommand extends TargetWithOutput {
  readonly command: 'backup' | 'restore';
  readonly file: string;
  readonly skipsStopped: boolean;
}

export interface DoctorCommand extends TargetWithOutput {
  readonly command: 'doctor';
}

/** A command on the data of the store. options.ts has checked the number of its arguments. */
export interface DataCommand extends TargetWithOutput {
  readonly command: 'keys' | 'actors' | 'parked';
  readonly action: string;
  readonly args: readonly string[];
  readonly bucket: string | undefined;
  readonly after: string | undefined;
  readonly limit: number;
  readonly ttlMs: number | undefined;
  readonly etag: string | undefined;
}

export type ClusterCommand = StatusCommand | ResizeCommand | ReplaceCommand | ForceResetCommand;

export type Command =
  | TourCommand
  | NodeCommand
  | ResetCommand
  | ClusterCommand
  | LockCommand
  | ListCommand
  | SchedulesCommand
  | ObserveCommand
  | BackupCommand
  | DataCommand
  | DoctorCommand
  | { readonly command: 'help' | 'version' };
