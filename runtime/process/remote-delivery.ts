/**
 * The interface through which a scheduler reaches other threads and nodes. The scheduler decides where a signal goes.
 * An implementation delivers the signal in order, or reports the loss to the scheduler's `onThreadLost` or
 * `onNodeLost`.
 */
import { runtimeError, type PlainError, type QuorateError } from '../errors.ts';
import type { Atom } from '../term/atom.ts';
import type { Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import type { ProcessInfo } from './self.ts';

export interface Outside {
  /** Whether this thread has the connections of the node. */
  readonly isSystemThread: boolean;
  /** To another thread of this node. The signal's terms are encoded before this returns. @throws `not_sendable` */
  toThread(thread: number, signal: Signal): void;
  /**
   * To another node, connecting to it first where needed. The signal is taken in any case; false: the connection is
   * over its high-water mark.
   *
   * @throws `not_sendable`
   */
  toNode(node: Atom, signal: Signal): boolean;
  /** What was sent to a node, this one too, leaves the thread now and not at the end of the turn. */
  hurry(node: Atom): void;
  /** Whether a connection is over its high-water mark. */
  isBusy(node: Atom): boolean;
  /** Resolves when a node's connection has room again, or there is none. */
  drained(node: Atom): Promise<void>;
  /** Whether a process of another thread of this node is alive now. */
  isAlive(pid: Pid): boolean;
  /** Whether a process of this node is on the thread of an isolated one. */
  isIsolated(pid: Pid): boolean;
  /** Of such a one that was sent `kill`: unless it has ended within that time, its thread is terminated. */
  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void;
  /**
   * About a process of another thread, after everything that this thread has sent to it; undefined when it is not
   * alive.
   */
  processInfo(pid: Pid): Promise<ProcessInfo | undefined>;
  /** Tells the thread that has set a timer to cancel it. */
  cancelTimer(timer: Ref): void;
  /** Makes sure there is a connection; if there is none and none can be made, `onNodeLost` follows. */
  watchNode(node: Atom): void;
  /**
   * From now on only nodes of our kind may use these names, and other names are free. Gives for those that could not be
   * connected when that was last tried the reason, a code such as `refused` or `bad_cookie`. The reason
   * `dials_with_bad_cookie` is of somebody who has not proved the name: it is good for words, and for no decision.
   */
  reserveNames(names: readonly Atom[]): Promise<Unreachable>;
  /** Ends the connection to a node, after what this thread has sent to it; false when there was none. */
  disconnect(node: Atom): Promise<boolean>;
  /** As `LocalNode.setCookie`, but only until the system thread is replaced. */
  setCookie(node: Atom, cookie: string | null): Promise<void>;
  /** Names of the nodes that are connected. */
  nodes(): readonly Atom[];
  /**
   * Has `listener` called, in this thread, with each node that is or gets connected, until the function that this
   * gives is called. Not with those that run no processes: a C node, as `erl_call`, takes any message for its answer.
   */
  onNodeUp(listener: (node: Atom) => void): () => void;
  /**
   * A thread of its own for one process.
   *
   * @throws (rejects) `notsup` on a node of one thread, `system_limit`, `thread_ended`
   */
  isolate(memoryLimitMb: number | undefined): Promise<number>;
  /** Why a spawn that the thread asked for will be refused, before the refusal. */
  explainRefusal(thread: number, ref: Ref, error: PlainError): void;
  /** Runs a function that is no process on a thread for such work. Its arguments and result are encoded terms. */
  offload(work: OffloadWork, signal: AbortSignal): Promise<unknown>;
}

/** Names of nodes, each with a reason. */
export type Unreachable = readonly (readonly [node: string, reason: string])[];

/** A call of an exported function, its arguments encoded. */
export interface OffloadWork {
  readonly module: string;
  readonly exported: string;
  readonly args: Uint8Array;
}

/** A node of one thread that knows no other node: whatever leaves it is lost at once. */
export function createSolitude(onNodeLost: (node: Atom) => void, defer: (fn: () => void) => void): Outside {
  return {
    isSystemThread: true,
    toThread: () => undefined,
    toNode(node) {
      defer(() => onNodeLost(node));
      return true;
    },
    hurry: () => undefined,
    cancelTimer: () => undefined,
    isBusy: () => false,
    drained: () => Promise.resolve(),
    isAlive: () => false,
    isIsolated: () => false,
    enforceKill: () => undefined,
    processInfo: () => Promise.resolve(undefined),
    reserveNames: () => Promise.resolve([]),
    disconnect: () => Promise.resolve(false),
    watchNode: (node) => defer(() => onNodeLost(node)),
    nodes: () => [],
    setCookie: () => Promise.resolve(),
    onNodeUp: () => () => undefined,
    isolate: () => Promise.reject(createNoThreadsError('spawn with isolated: true')),
    explainRefusal: () => undefined,
    offload: () => Promise.reject(createNoThreadsError('offload')),
  };
}

export function createNoThreadsError(what: string): QuorateError {
  return runtimeError('no_threads', { operation: what });
}

/** The location of a pid on another node (`ELSEWHERE`) or from an earlier incarnation of this node (`GONE`). */
export const ELSEWHERE = -1;
export const GONE = -2;
