/**
 * Signals are the only way in which processes affect each other. The same types are used within a thread, between
 * threads and between nodes. Their names and meanings follow the Erlang distribution protocol. Signals from one process
 * to another arrive in order.
 */
import type { Atom } from './atom.ts';
import { isPid, type Pid } from './pid.ts';
import type { Ref } from './ref.ts';

/** The trace context that can accompany a message (see process/tracing.ts). */
interface WithContext {
  readonly context?: unknown;
}

/** A message to a pid. `from` is null for the legacy wire form, which has no sender. */
export interface SendSignal extends WithContext {
  readonly kind: 'send';
  readonly from: Pid | null;
  readonly to: Pid;
  readonly message: unknown;
}

/** A message to a registered name on a given node. */
export interface SendNameSignal extends WithContext {
  readonly kind: 'sendName';
  readonly from: Pid;
  readonly name: Atom;
  readonly message: unknown;
}

/** A message to an alias. It reaches the process that created the alias, if the alias is still active. */
export interface SendAliasSignal extends WithContext {
  readonly kind: 'sendAlias';
  readonly from: Pid;
  readonly alias: Ref;
  readonly message: unknown;
}

export interface LinkSignal {
  readonly kind: 'link';
  readonly from: Pid;
  readonly to: Pid;
}

/**
 * Removes a link. The receiver acknowledges `id` before it sends any later signal. `id` is null in the legacy form,
 * which is not acknowledged.
 */
export interface UnlinkSignal {
  readonly kind: 'unlink';
  readonly id: bigint | null;
  readonly from: Pid;
  readonly to: Pid;
}

export interface UnlinkAckSignal {
  readonly kind: 'unlinkAck';
  readonly id: bigint;
  readonly from: Pid;
  readonly to: Pid;
}

/** The linked process `from` has exited. */
export interface LinkExitSignal {
  readonly kind: 'linkExit';
  readonly from: Pid;
  readonly to: Pid;
  readonly reason: unknown;
}

/** The signal that `exit(to, reason)` sends. */
export interface ExitSignal {
  readonly kind: 'exit';
  readonly from: Pid;
  readonly to: Pid;
  readonly reason: unknown;
}

/** Starts a monitor. `to` is a pid, or a registered name on the receiving node. */
export interface MonitorSignal {
  readonly kind: 'monitor';
  readonly from: Pid;
  readonly to: Pid | Atom;
  readonly ref: Ref;
  /** Marks the monitor of a call, which ends with the reply. It is only set between the threads of one node. */
  readonly isCall?: true;
}

export interface DemonitorSignal {
  readonly kind: 'demonitor';
  readonly from: Pid;
  readonly to: Pid | Atom;
  readonly ref: Ref;
}

/** A monitored process has exited. `from` is the pid or name that the monitor was created with. */
export interface DownSignal {
  readonly kind: 'down';
  readonly from: Pid | Atom;
  readonly to: Pid;
  readonly ref: Ref;
  readonly reason: unknown;
}

/** Asks the receiver to spawn `module:fn(...args)`. It is always answered with a `spawnReply`. */
export interface SpawnRequestSignal {
  readonly kind: 'spawnRequest';
  readonly ref: Ref;
  readonly from: Pid;
  readonly groupLeader: unknown;
  readonly module: Atom;
  readonly fn: Atom;
  readonly arity: number;
  /** The decoded Erlang option list, for example `[monitor, link]`. */
  readonly options: readonly unknown[];
  readonly args: unknown;
}

export interface SpawnReplySignal {
  readonly kind: 'spawnReply';
  readonly ref: Ref;
  readonly to: Pid;
  readonly linked: boolean;
  readonly monitored: boolean;
  /** The pid, or an error atom such as `notsup`. */
  readonly result: Pid | Atom;
}

/** Accepted and ignored, because quorate has no group leaders. */
export interface GroupLeaderSignal {
  readonly kind: 'groupLeader';
  readonly from: Pid;
  readonly to: Pid;
}

export type MessageSignal = SendSignal | SendNameSignal | SendAliasSignal;

export type Signal =
  | MessageSignal
  | LinkSignal
  | UnlinkSignal
  | UnlinkAckSignal
  | LinkExitSignal
  | ExitSignal
  | MonitorSignal
  | DemonitorSignal
  | DownSignal
  | SpawnRequestSignal
  | SpawnReplySignal
  | GroupLeaderSignal;

/** Returns the node of the sending process, or null if the signal has no sender pid. */
export function senderNode(signal: Signal): Atom | null {
  return 'from' in signal && isPid(signal.from) ? signal.from.nodeAtom : null;
}
