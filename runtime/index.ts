/**
 * The runtime: Erlang-style processes that run on threads and communicate across nodes. A process is a lightweight
 * actor with a mailbox, not an OS process. A signal is a message or a notification about a link, monitor or exit.
 *
 * The runtime guarantees:
 *
 * - Signals from one process to another arrive in the order in which they were sent.
 * - A message is delivered at most once.
 * - Every link and monitor fires exactly once, even if a thread dies (`killed` or `{thread_exit, Why}`) or a node is
 *   lost (`noconnection`).
 * - The receiver never sees changes that the sender makes to a message after sending it.
 *
 * It does not guarantee:
 *
 * - Delivery. Monitor the receiver to detect that a message may have been lost.
 * - Any order between signals of different pairs of processes.
 * - That the code of a process stops as soon as the process exits. JavaScript cannot be interrupted, so the next use of
 *   `self` throws instead.
 */
export { LocalNode } from './node/local-node.ts';
export type { NodeEvents } from './node/local-node.ts';
export type { LogFields, Logger, LogLevel, LogMethods } from './log.ts';
export type { NodeOptions } from './node/options.ts';
export type { TlsOptions } from './transport/certificates.ts';
export { createThreadEntry, type ThreadEntryOptions } from './node/thread-entry.ts';
export type { EpmdOptions, ThreadStats, WireLimits } from './thread/control.ts';
export { exit, offload, receive, run, send, spawn, spawnLink, spawnMonitor } from './node/api.ts';
export { demonitor, link, monitor, monitorNode, nodes, trapExit, unlink } from './node/api.ts';
export {
  alias,
  cancelTimer,
  isAlive,
  makeRef,
  processInfo,
  register,
  sendAfter,
  unalias,
  unregister,
  whereis,
} from './node/api.ts';
export { self } from './node/default-scheduler.ts';
export { ProcessExit } from './process/exit.ts';
export { Down, ExitMessage, isDown, isExit, isNodeDown } from './process/message.ts';
export type {
  AliasMode,
  DemonitorOptions,
  Destination,
  Matcher,
  MonitorOptions,
  MonitorTarget,
  PlacedSpawnOptions,
  Placement,
  Predicate,
  ProcessFunction,
  ProcessInfo,
  ReceiveOptions,
  ReceiveOrOptions,
  RemoteName,
  Self,
  SendOptions,
  SendResult,
  SpawnOptions,
  SpawnRequestOptions,
  WithMonitor,
} from './process/self.ts';
export type { ModuleTable, PlacedFunction } from './process/spawn/load-function.ts';
export { Atom, atom, isAtom, type AtomOf } from './term/atom.ts';
export { Exit } from './term/exit-reason.ts';
export { isPid, Pid } from './term/pid.ts';
export { isRef, Ref } from './term/ref.ts';
export { isTagged, isTuple, tuple, Tuple, type TupleOf } from './term/tuple.ts';
export { errorOf } from './term/explain.ts';
export { hasCode, QuorateError } from './errors.ts';
export type { QuorateErrorOptions } from './errors.ts';
export type { OffloadOptions } from './node/offloading.ts';
export { crashChannel, distChannel, longScheduleChannel, supervisorChannel, traceChannel } from './channels.ts';
export type {
  CrashReport,
  DistReport,
  LongScheduleReport,
  ServerDetails,
  SupervisorReport,
  TraceReport,
} from './channels.ts';
export type { Env, TimerHandle } from './env.ts';
export type { Directory, ReadableFile, WritableFile } from './files.ts';
export type { ResolveNode } from './dist/node-directory.ts';
export type { ErrorDetails } from './errors.ts';
export type { Address, CloseReason, Connection, ConnectionEvents, Listener, Transport } from './transport/transport.ts';
