/**
 * The control plane between a node's threads. It consists of a few typed comlink calls and is never used for messages.
 * Terms cross it in encoded form. A call to a thread that dies would never settle, so callers use `ThreadPool.call`,
 * which rejects in that case.
 */
import type { ExitKind } from '../process/crash.ts';
import * as Comlink from 'comlink';
import adapter from 'comlink/dist/umd/node-adapter.js';
import { receiveMessageOnPort, type MessagePort } from 'node:worker_threads';
import type { Admission } from '../admission.ts';
import type { PlainError } from '../errors.ts';
import type { Pems } from '../transport/certificates.ts';
import type { Placement } from '../process/self.ts';
import type { ReportKind } from './reports.ts';

/** The startup data of a worker thread. Every field can be cloned or transferred. */
export interface ThreadTask {
  /** The URL of the module that the thread runs. */
  readonly entry: string;
  /** Whether the thread that started the node loaded this library with `require` (see node/own-copy.ts). */
  readonly required: boolean;
  readonly nodeName: string;
  readonly creation: number;
  readonly thread: number;
  /** The thread that owns the connections to other nodes. */
  readonly systemThread: number;
  readonly implicitSelf: boolean;
  /** The number of worker threads. Higher thread numbers belong to isolated processes. */
  readonly workers: number;
  readonly placement: Placement;
  /** True if the thread ends when its last process exits. */
  readonly isolated: boolean;
  /** The URL from which package names are resolved. */
  readonly resolveFrom: string;
  /** The modules to load before any process runs. */
  readonly preload: readonly string[];
  readonly vitals: SharedArrayBuffer;
  readonly heartbeatMs: number;
  readonly tables: readonly SharedArrayBuffer[];
  readonly names: SharedArrayBuffer;
  /** See `WireLimits.atomsMax`. */
  readonly atomsMax?: number;
  readonly control: MessagePort;
  /** A shared counter of the threads that joined before all other threads had attached them. */
  readonly unannouncedJoins: Int32Array;
  /** The ports to the node's other threads, by thread number. */
  readonly ports: readonly (readonly [number, MessagePort])[];
}

/** The calls that a worker thread accepts from the thread that started the node. */
export interface ThreadControl {
  /** Resolves to null when the thread has joined the node, or to the error of a `preload` module. */
  ready(): Promise<PlainError | null>;
  attach(thread: number, port: MessagePort, table: SharedArrayBuffer): Promise<void>;
  /** Resolves when all signals from the lost thread are delivered and all links and monitors to it have fired. */
  threadLost(thread: number, reason: Uint8Array): Promise<void>;
  /** Returns the encoded `ProcessInfo` of every process, without messages. */
  processes(): Uint8Array;
  stats(): ThreadStats;
  /** Starts networking on the system thread, and resolves to the listening port or an error. */
  startNetwork(options: NetworkOptions, resolver: MessagePort | null): Promise<StartedPort>;
  /** Ends the thread's processes and then its task. */
  stop(): Promise<void>;
}

/** The calls that the thread that started the node accepts from other threads. */
export interface NodeControl {
  nodeUp(node: string, hidden: boolean, isOurKind: boolean): void;
  reserved(names: readonly string[]): void;
  nodeDown(node: string, reason: string): void;
  unreachable(node: string, reason: string): void;
  refused(error: PlainError): void;
  /** Forwards a report from one of the calling thread's diagnostics channels. */
  report(kind: ReportKind, report: Uint8Array): void;
}

/** `NodeControl`, plus the calls that are specific to one worker thread. */
export interface WorkerControl extends NodeControl {
  /** The worker thread is about to exit. */
  exits(): void;
  /** Passes the port on to the I/O thread. */
  connectIo(port: MessagePort): void;
}

export interface StartedPort {
  /** The port that the node listens on. */
  readonly port: number;
  /** The error if networking failed to start, in which case `port` is meaningless. */
  readonly error: PlainError | null;
}

/** The statistics of one thread, from `LocalNode.stats`. */
export interface ThreadStats {
  /** The thread number. Thread 0 is the thread that started the node. */
  readonly thread: number;
  /** The number of live processes. */
  readonly processes: number;
  /** The number of messages in the longest mailbox. */
  readonly mailboxMax: number;
  /**
   * The number of exits since the thread started, by reason: `clean` (`normal`, `shutdown` or `{shutdown, _}`),
   * `killed`, or `crashed` (any other reason).
   */
  readonly exits: Readonly<Record<ExitKind, number>>;
  /** The used size of the thread's JavaScript heap, in bytes. */
  readonly heapUsedBytes: number;
  /** The total time that the thread's event loop has been active, in milliseconds. */
  readonly busyMs: number;
  /** The longest event loop delay since the previous reading, in milliseconds. The first reading is 0. */
  readonly loopDelayMs: number;
  /** The bytes that are queued for each connected node. It is empty except on the system thread. */
  readonly queuedBytes: Readonly<Record<string, number>>;
}

/** The networking options of a node, in a form that can be cloned to the system thread. */
export interface NetworkOptions {
  readonly nodeName: string;
  readonly creation: number;
  readonly cookie: string;
  readonly admission: Admission;
  readonly hidden: boolean;
  readonly listen: { readonly host: string; readonly port: number };
  readonly epmd: EpmdOptions | false | null;
  readonly netTicktimeMs: number;
  readonly silenceMs: number;
  readonly limits: WireLimits;
  readonly tls: Pems | null;
  /** See `NodeOptions.keepFloats`. */
  readonly keepFloats: boolean;
}

/** Resource limits for connections to other nodes. Each limit must be a positive number. */
export interface WireLimits {
  /**
   * The number of queued bytes for a node above which senders get backpressure (see `Self.send`). It corresponds to
   * Erlang's `dist_buf_busy_limit`. Default: 1 MiB.
   */
  readonly highWaterBytes?: number;
  /** The number of queued bytes for a node above which its connection is closed with `overload`. Default: 512 MiB. */
  readonly backlogBytesMax?: number;
  /**
   * The maximum size of an incoming message in bytes, which also limits the total size of a connection's partially
   * received messages. Use the same value on all nodes, because a sender assumes that the receiver has its limit.
   * Default: 128 MiB.
   */
  readonly frameBytesMax?: number;
  /** The maximum number of unauthenticated connections. At the limit, the oldest is closed. Default: 64. */
  readonly handshakesMax?: number;
  /** The maximum number of new atoms that one connection may keep allocated on each thread. Default: 250,000. */
  readonly atomsMax?: number;
}

/** Options for EPMD, the Erlang Port Mapper Daemon, which maps node names to ports. */
export interface EpmdOptions {
  /** The address of this machine's EPMD. Default: 127.0.0.1. */
  readonly host?: string;
  /** The port of EPMD, which must be the same on all hosts. Default: `ERL_EPMD_PORT`, or 4369. */
  readonly port?: number;
  /** Whether this node serves as EPMD when none is running. Default: true. */
  readonly embedded?: boolean;
}

export type Remote<T> = Comlink.Remote<T>;

/** The adapter's types declare `{ default }`, but the CommonJS module is the function itself. */
const nodeEndpoint = adapter as unknown as (port: MessagePort) => Comlink.Endpoint;

export function exposeControl(api: object, port: MessagePort): void {
  Comlink.expose(api, nodeEndpoint(port));
}

/**
 * Returns a function that handles pending control calls if a thread has joined without waiting for this one. Call it
 * before using a pid that may belong to the new thread. Otherwise the process would appear to be dead, or to belong to
 * the thread that was replaced.
 */
export function createCatchUp({ control, unannouncedJoins }: ThreadTask): () => void {
  let seenJoins = Atomics.load(unannouncedJoins, 0);
  return () => {
    if (seenJoins === Atomics.load(unannouncedJoins, 0)) return;
    seenJoins = Atomics.load(unannouncedJoins, 0);
    for (let next; (next = receiveMessageOnPort(control)) !== undefined;) control.emit('message', next.message);
  };
}

export function wrapControl<T>(port: MessagePort): Comlink.Remote<T> {
  return Comlink.wrap<T>(nodeEndpoint(port));
}

/** Marks a port to be transferred, not cloned, in a comlink call. */
export function transferred(port: MessagePort): MessagePort {
  return Comlink.transfer(port, [port] as never);
}

/** The result of a thread's task when the thread has ended normally. */
export const ENDED_NORMALLY = 'ended';
