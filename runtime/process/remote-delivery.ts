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
  /** True if this thread owns the node's connections. */
  readonly isSystemThread: boolean;
  /**
   * Sends a signal to another thread of this node. The signal is encoded before this method returns.
   *
   * @throws `not_sendable`
   */
  toThread(thread: number, signal: Signal): void;
  /**
   * Sends a signal to another node, and connects first if necessary. The signal is always accepted. Returns false if
   * the connection is over its high-water mark.
   *
   * @throws `not_sendable`
   */
  toNode(node: Atom, signal: Signal): boolean;
  /** Flushes the signals that are buffered for a node, which may be this one, before the end of the turn. */
  flush(node: Atom): void;
  /** Whether a connection is over its high-water mark. */
  isBusy(node: Atom): boolean;
  /** Resolves when the connection to a node has drained or closed. */
  drained(node: Atom): Promise<void>;
  /** Whether a process of another thread of this node is alive now. */
  isAlive(pid: Pid): boolean;
  /** Whether a process of this node runs on an isolated thread. */
  isIsolated(pid: Pid): boolean;
  /** Terminates the thread of an isolated process that does not exit in time. See `ThreadHost.enforceKill`. */
  enforceKill(pid: Pid, withinMs?: number, stuckMs?: number): void;
  /**
   * Describes a process of another thread, after all earlier signals from this thread have reached it. Resolves to
   * undefined if the process is not alive.
   */
  processInfo(pid: Pid): Promise<ProcessInfo | undefined>;
  /** Asks the thread that owns a timer to cancel it. */
  cancelTimer(timer: Ref): void;
  /** Connects to a node if necessary. If that fails, `onNodeLost` is called. */
  watchNode(node: Atom): void;
  /**
   * Reserves these node names for quorate nodes, and releases all earlier reservations. Resolves to the names whose
   * last connection attempt failed, each with a code such as `refused` or `bad_cookie`.
   *
   * The code `dials_with_bad_cookie` comes from an unauthenticated peer. Use it in messages, but never for a decision.
   */
  reserveNames(names: readonly Atom[]): Promise<Unreachable>;
  /** Closes the connection to a node after this thread's earlier signals. Resolves to false if there was none. */
  disconnect(node: Atom): Promise<boolean>;
  /** Like `LocalNode.setCookie`, but the setting is lost when the system thread is replaced. */
  setCookie(node: Atom, cookie: string | null): Promise<void>;
  /** Asks for connections to all nodes that a relay reaches, now and later. Otherwise they are made on demand. */
  connectAll(): void;
  /** The names of the connected nodes. */
  nodes(): readonly Atom[];
  /**
   * Calls `listener` on this thread for each node that is connected now or connects later. Returns a function that
   * unsubscribes. C nodes such as `erl_call` are skipped, because they would mistake any message for their reply.
   */
  onNodeUp(listener: (node: Atom) => void): () => void;
  /**
   * Starts a thread for an isolated process and resolves to its number.
   *
   * @throws (rejects) `notsup` on a node without worker threads, `system_limit`, `thread_ended`
   */
  isolate(memoryLimitMb: number | undefined): Promise<number>;
  /** Sends the details of a failed spawn to the requesting thread, ahead of the reply, which carries only a code. */
  explainRefusal(thread: number, ref: Ref, error: PlainError): void;
  /** Runs a function on the offload thread pool. */
  offload(work: OffloadWork, signal: AbortSignal): Promise<unknown>;
}

/** Pairs of a node name and the reason why that node is not connected. */
export type Unreachable = readonly (readonly [node: string, reason: string])[];

/** A call of an exported function, with encoded arguments. */
export interface OffloadWork {
  readonly module: string;
  readonly exported: string;
  readonly args: Uint8Array;
}

/** The `Outside` of a single thread without networking. Every other node is reported as lost right away. */
export function createStandalone(onNodeLost: (node: Atom) => void, defer: (fn: () => void) => void): Outside {
  return {
    isSystemThread: true,
    toThread: () => undefined,
    toNode(node) {
      defer(() => onNodeLost(node));
      return true;
    },
    flush: () => undefined,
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
    connectAll: () => undefined,
    nodes: () => [],
    setCookie: () => Promise.resolve(),
    onNodeUp: () => () => undefined,
    isolate: () => Promise.reject(createNoThreadsError('spawn with isolated: true')),
    explainRefusal: () => undefined,
    offload: () => Promise.reject(createNoThreadsError('offload')),
  };
}

export function createNoThreadsError(operation: string): QuorateError {
  return runtimeError('no_threads', { operation });
}

/**
 * The location of a pid on another node (`OTHER_NODE`) or from an earlier incarnation of this node (`OLD_INCARNATION`).
 */
export const OTHER_NODE = -1;
export const OLD_INCARNATION = -2;
