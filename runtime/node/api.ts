/**
 * The process API as free functions: spawning, messages, links, monitors, names, aliases and timers. Each function acts
 * on the calling process. Outside a process, the functions that need no process (such as `spawn`, `send`, `whereis` and
 * `register`) act on the node of the current thread.
 */
import { currentSelf } from '../process/context.ts';
import { runProcess } from '../process/run.ts';
import type {
  DemonitorOptions,
  Destination,
  Matcher,
  MonitorOptions,
  MonitorTarget,
  PlacedSpawnOptions,
  Predicate,
  ProcessFunction,
  ProcessInfo,
  ReceiveOptions,
  ReceiveOrOptions,
  Self,
  SpawnOptions,
} from '../process/self.ts';
import { sendTraced } from '../process/tracing.ts';
import type { Atom } from '../term/atom.ts';
import { normalizeReason } from '../term/exit-reason.ts';
import { placeholderPid, type Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { scheduler, self, withScheduler } from './default-scheduler.ts';
import { offloadFrom, type OffloadOptions } from './offloading.ts';

/**
 * Starts `fn` as a process on this thread and returns its pid, like Erlang's `spawn/1`. The function starts after the
 * caller's synchronous code has finished, and the process exits when the function returns or throws.
 *
 * ```ts
 * const pid = spawn(async (self) => console.log(await self.receive()));
 * ```
 *
 * @throws `no_node` if no node is running in this thread; `badarg` for an invalid option or a name that is taken
 */
export function spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
/**
 * Starts an exported function as a process on any thread or node, like Erlang's `spawn/4`, and resolves to its pid. The
 * function receives `self` and then copies of `args`.
 *
 * `module` is a URL, an absolute path, a package name or a name registered on the target thread. Another node accepts
 * only the names in its `modules` option.
 *
 * ```ts
 * const pid = await spawn(import.meta.url, 'worker', [1], { thread: 'leastLoaded' });
 * const remote = await spawn('jobs', 'render', [1], { node: 'n2@127.0.0.1' });
 * ```
 *
 * The promise rejects with one of these codes:
 *
 * - `noconnection`: the node or thread is unreachable, or was lost before it replied.
 * - `notsup`: the other node has not registered the function, or `isolated` was used with `threads: 0`.
 * - `module_not_found`, `module_failed`: the module is missing, or threw while it was loading.
 * - `undef`: the module does not export that function.
 * - `not_sendable`: an argument cannot be copied.
 * - `badarg`: an argument or option is invalid.
 */
export function spawn(
  module: string,
  exported: string,
  args?: readonly unknown[],
  options?: PlacedSpawnOptions,
): Promise<Pid>;
export function spawn(
  what: ProcessFunction | string,
  second?: SpawnOptions | string,
  args: readonly unknown[] = [],
  placed: PlacedSpawnOptions = {},
): Pid | Promise<Pid> {
  const caller = currentSelf();
  if (typeof what === 'function') {
    const options = second as SpawnOptions | undefined;
    return caller === undefined ? scheduler().spawn(what, options) : caller.spawn(what, options);
  }
  const start = (process: Self): Promise<Pid> => process.spawn(what, second as string, args, placed);
  return caller === undefined ? run(start) : start(caller);
}

/**
 * Starts `fn` as a process on this thread and links it to the caller atomically, like Erlang's `spawn_link/1`.
 *
 * ```ts
 * spawnLink(async (self) => self.exit('broken')); // ends the caller too, unless it traps exits
 * ```
 *
 * @throws `no_process` outside a process
 */
export function spawnLink(fn: ProcessFunction, options?: SpawnOptions): Pid {
  return self().spawnLink(fn, options);
}

/**
 * Starts `fn` as a process on this thread and monitors it atomically, like Erlang's `spawn_monitor/1`. Returns the pid
 * and the monitor's reference. The `Down` message has the real exit reason even if the process exits immediately.
 *
 * ```ts
 * const [pid, ref] = spawnMonitor(async () => 'done');
 * const { reason } = await receive(isDown(ref)); // normal
 * ```
 *
 * @throws `no_process` outside a process
 */
export function spawnMonitor(
  fn: ProcessFunction,
  options?: SpawnOptions & { readonly monitor?: MonitorOptions },
): [Pid, Ref] {
  return self().spawnMonitor(fn, options);
}

/**
 * Runs `fn` in a new process and resolves to its result. Use it to receive, link or monitor from code that is not a
 * process, such as an HTTP handler. `fn` sees the caller's AsyncLocalStorage values.
 *
 * ```ts
 * const answer = await run(async (self) => {
 *   self.send('server', self.pid);
 *   return self.receive({ timeoutMs: 1000 });
 * });
 * ```
 *
 * @throws (rejects) the error that `fn` throws; `exited`, with `details.reason`, if the process exits before `fn`
 * returns; `no_node` if no node is running in this thread
 */
export function run<T>(fn: (self: Self) => T | Promise<T>, options?: SpawnOptions): Promise<T> {
  return withScheduler((at) => runProcess(at, fn, options));
}

/**
 * Calls an exported function on a separate thread pool and resolves to its result. Use it for CPU-bound work that would
 * otherwise block processes. The pool corresponds to the BEAM's dirty schedulers.
 *
 * The function is not a process and receives only `args`. Arguments and results are copied like messages. If the
 * calling process exits, the call is aborted.
 *
 * ```ts
 * const count = await offload(import.meta.url, 'countPrimes', [1_000_000]);
 * ```
 *
 * The promise rejects with the error that the function throws, or with one of these codes:
 *
 * - `aborted`: `options.signal` was aborted, or the calling process exited.
 * - `thread_ended`: the function ran out of memory or ended its thread.
 * - `module_not_found`, `module_failed`, `undef`, `not_sendable` or `badarg`, as for `spawn`.
 */
export function offload(
  module: string,
  exported: string,
  args: readonly unknown[] = [],
  options: OffloadOptions = {},
): Promise<unknown> {
  return withScheduler((at) => offloadFrom(at, currentSelf()?.signal, module, exported, args, options));
}

/**
 * Sends a copy of `message` to a pid, a registered name or an alias, like Erlang's `!` operator. It returns immediately
 * and also works outside a process.
 *
 * Delivery is at most once, and in order for each sender and receiver. The message is dropped silently if the receiver
 * has exited or its node is unreachable. Monitor the receiver to detect that. `Self.send` describes backpressure.
 *
 * ```ts
 * send('printer', tuple('print', 'hello'));
 * ```
 *
 * @throws `not_sendable`, with the path of the value that cannot be copied; `badarg` if `to` is a local name that is
 * not registered
 */
export function send(to: Destination, message: unknown): void {
  const caller = currentSelf();
  if (caller !== undefined) caller.send(to, message);
  else sendTraced(scheduler(), placeholderPid(scheduler()), to, message);
}

/**
 * Removes and returns the oldest message of the calling process, like Erlang's `receive`. With a predicate, it returns
 * the oldest matching message and leaves the others in the mailbox.
 *
 * ```ts
 * const down = await receive(isDown(ref), { timeoutMs: 5000 });
 * const any = await receive({ timeoutMs: 0, otherwise: null });
 * ```
 *
 * Without `timeoutMs`, it waits indefinitely, even if the expected sender or its node fails. Monitor the sender to
 * detect that. On timeout, it resolves to `otherwise` if that option is present, and rejects with `timeout` if not.
 *
 * @throws `no_process` outside a process; `receive_pending` if the process is already waiting in another `receive`
 */
export function receive(): Promise<unknown>;
/** Receives the oldest message that `match` accepts, or rejects with `timeout`. */
export function receive<T>(match: Matcher<T>, options?: ReceiveOptions): Promise<T>;
/** Receives the oldest message that `match` accepts, or resolves to `otherwise` on timeout. */
export function receive<T, D>(match: Matcher<T>, options: ReceiveOrOptions<D>): Promise<T | D>;
/** Receives the oldest message that `match` accepts, for a predicate that is not a type guard. */
export function receive(match: Predicate, options?: ReceiveOptions | ReceiveOrOptions<unknown>): Promise<unknown>;
/** Receives the oldest message, or rejects with `timeout`. */
export function receive(options: ReceiveOptions): Promise<unknown>;
/** Receives the oldest message, or resolves to `otherwise` on timeout. */
export function receive<D>(options: ReceiveOrOptions<D>): Promise<unknown>;
export function receive(...args: unknown[]): Promise<unknown> {
  return (self().receive as (...given: unknown[]) => Promise<unknown>).apply(self(), args);
}

/**
 * Exits the calling process with `reason`, like Erlang's `exit/1`. It throws a `ProcessExit`, so `finally` blocks run.
 * The strings `'normal'`, `'shutdown'` and `'kill'` are converted to atoms.
 *
 * ```ts
 * exit(Exit.shutdown);
 * ```
 *
 * @throws `no_process` outside a process
 */
export function exit(reason: unknown): never;
/**
 * Sends an exit signal to `pid`, like Erlang's `exit/2`. It also works outside a process. The strings `'normal'`,
 * `'shutdown'` and `'kill'` are converted to atoms.
 *
 * - `kill` always ends the process, with the reason `killed`.
 * - If the process traps exits, any other reason arrives as an `ExitMessage`.
 * - Otherwise the process exits with that reason, except that it ignores `normal` from another process.
 *
 * The signal is not acknowledged. Monitor the process first to learn when it has exited.
 *
 * ```ts
 * exit(worker, Exit.shutdown);
 * ```
 */
export function exit(pid: Pid | Self, reason: unknown): void;
export function exit(...args: [unknown] | [Pid | Self, unknown]): void {
  if (args.length === 1) self().exit(args[0]);
  const [pid, reason] = args as [Pid | Self, unknown];
  const caller = currentSelf();
  if (caller !== undefined) caller.exit(pid, reason);
  else scheduler().exit(placeholderPid(scheduler()), pid, normalizeReason(reason));
}

/**
 * Links the calling process and `pid` in both directions, like Erlang's `link/1`. When one exits, the other receives an
 * exit signal. That signal ends it too, unless it traps exits or the reason is `normal`.
 *
 * ```ts
 * link(worker);
 * ```
 *
 * If `pid` does not exist, the signal has the reason `noproc`. If its node is unreachable or the connection is lost
 * later, the reason is `noconnection`.
 *
 * @throws `noproc`, instead of the signal, if `pid` is a dead process of this node and the caller does not trap exits;
 * `no_process` outside a process
 */
export function link(pid: Pid | Self): void {
  self().link(pid);
}

/**
 * Removes the link to `pid` if there is one, like Erlang's `unlink/1`. The link has no further effect, even if `pid`
 * has already exited. An `ExitMessage` that is already in the mailbox stays there.
 *
 * ```ts
 * unlink(worker);
 * ```
 *
 * @throws `no_process` outside a process
 */
export function unlink(pid: Pid | Self): void {
  self().unlink(pid);
}

/**
 * Monitors a process and returns the monitor's reference, like Erlang's `monitor/3`. The caller receives exactly one
 * `Down` message when the target exits.
 *
 * ```ts
 * const ref = monitor(worker);
 * const { reason } = await receive(isDown(ref));
 * ```
 *
 * The reason is `noproc` if the process or name does not exist. It is `noconnection` if the target's node is
 * unreachable or the connection is lost, in which case the target may still be running.
 *
 * @throws `no_process` outside a process
 */
export function monitor(target: MonitorTarget, options?: MonitorOptions): Ref {
  return self().monitor(target, options);
}

/**
 * Removes a monitor, like Erlang's `demonitor/2`. A `Down` message that has already arrived stays in the mailbox unless
 * `flush` is set. Returns true, or with `info`, whether the monitor was still active.
 *
 * ```ts
 * demonitor(ref, { flush: true });
 * ```
 *
 * @throws `no_process` outside a process; `badarg` for a reference of another node
 */
export function demonitor(ref: Ref, options?: DemonitorOptions): boolean {
  return self().demonitor(ref, options);
}

/**
 * Monitors the connection to a node and connects if necessary, like Erlang's `monitor_node/2`. The caller receives
 * `{nodedown, Node}` when the connection closes or cannot be made. `isNodeDown` matches that message. Each call adds
 * one monitor, and `flag: false` removes one.
 *
 * ```ts
 * monitorNode('n2@127.0.0.1', true);
 * ```
 *
 * @throws `no_process` outside a process
 */
export function monitorNode(node: Atom | string, flag = true): void {
  self().monitorNode(node, flag);
}

/**
 * Returns the names of all connected nodes, including hidden nodes, like Erlang's `nodes(connected)`.
 *
 * ```ts
 * console.log(nodes()); // [ 'n2@127.0.0.1' ]
 * ```
 */
export function nodes(): readonly string[] {
  return scheduler()
    .outside.nodes()
    .map((node) => node.name);
}

/**
 * Sets whether exit signals arrive as `ExitMessage`s instead of ending the calling process, and returns the previous
 * setting. `exit(pid, 'kill')` cannot be trapped. It corresponds to Erlang's `process_flag(trap_exit, Flag)`.
 *
 * ```ts
 * trapExit(true);
 * const { pid, reason } = await receive(isExit());
 * ```
 *
 * @throws `no_process` outside a process
 */
export function trapExit(flag: boolean): boolean {
  return self().trapExit(flag);
}

/**
 * Returns a reference that is unique in the cluster, like Erlang's `make_ref/0`. Use it to match a reply to a request.
 *
 * ```ts
 * const request = makeRef();
 * ```
 */
export function makeRef(): Ref {
  return scheduler().makeRef();
}

/**
 * Creates an alias, like Erlang's `alias/1`. An alias is a reference that addresses the calling process until it is
 * deactivated, so late replies are dropped. By default only `unalias` deactivates it. With the mode `reply`, the first
 * message does too.
 *
 * ```ts
 * const to = alias('reply');
 * send(server, tuple('ask', to));
 * ```
 *
 * @throws `no_process` outside a process
 */
export function alias(mode?: 'explicitUnalias' | 'reply'): Ref {
  return self().alias(mode);
}

/**
 * Deactivates an alias, like Erlang's `unalias/1`. Returns false if it is not an active alias of the calling process.
 *
 * ```ts
 * unalias(to);
 * ```
 *
 * @throws `no_process` outside a process
 */
export function unalias(ref: Ref): boolean {
  return self().unalias(ref);
}

/**
 * Registers `pid`, by default the calling process, under a name on this node, like Erlang's `register/2`. The name is
 * released when the process exits.
 *
 * ```ts
 * register('printer', pid);
 * ```
 *
 * @throws `badarg` if the name is taken, or the process is dead, is on another node or already has a name;
 * `system_limit` if a node with worker threads already has 6,000 names
 */
export function register(name: string | Atom, pid?: Pid | Self): void {
  scheduler().register(name, pid ?? self().pid);
}

/**
 * Removes a registered name, like Erlang's `unregister/1`.
 *
 * ```ts
 * unregister('printer');
 * ```
 *
 * @throws `badarg` if the name is not registered
 */
export function unregister(name: string | Atom): void {
  scheduler().unregister(name);
}

/**
 * Returns the process that is registered under `name` on this node, or undefined, like Erlang's `whereis/1`.
 *
 * ```ts
 * const printer = whereis('printer');
 * ```
 */
export function whereis(name: string | Atom): Pid | undefined {
  return scheduler().whereis(name);
}

/**
 * Sends a copy of `message` after `delayMs` milliseconds and returns the timer's reference, like Erlang's
 * `erlang:send_after/3`. A name is looked up when the timer fires, and the message is dropped if it is not registered.
 *
 * The timer is canceled if this thread ends, or if `to` is the pid of a process on this thread and that process exits.
 *
 * ```ts
 * const timer = sendAfter(1000, self().pid, 'tick');
 * ```
 *
 * @throws `not_sendable` if the message cannot be copied; `badarg` for a negative delay or an invalid destination
 */
export function sendAfter(delayMs: number, to: Destination, message: unknown): Ref {
  return scheduler().sendAfter(currentSelf()?.pid ?? placeholderPid(scheduler()), delayMs, to, message);
}

/**
 * Cancels a timer of `sendAfter`, like Erlang's `erlang:cancel_timer/1`. Returns the remaining milliseconds, or false
 * if the timer has already fired or is unknown.
 *
 * A timer of another thread is canceled asynchronously. The result is then false, and the message may still arrive.
 *
 * ```ts
 * cancelTimer(timer);
 * ```
 */
export function cancelTimer(timer: Ref): number | false {
  return scheduler().cancelTimer(timer);
}

/**
 * Returns whether a process of this node is alive, like Erlang's `is_process_alive/1`. It does not wait for signals
 * that are in flight to another thread.
 *
 * ```ts
 * if (!isAlive(worker)) start();
 * ```
 *
 * @throws `badarg` for a process of another node. Monitor that process instead.
 */
export function isAlive(pid: Pid | Self): boolean {
  return scheduler().isAlive(pid);
}

/**
 * Resolves to a snapshot of a process of this node, like Erlang's `process_info/1`, or to undefined if the process is
 * not alive. The snapshot reflects all signals that this thread sent to the process earlier.
 *
 * The cost grows with the mailbox and the links. A process can read its own `messageQueueLen` in constant time.
 *
 * ```ts
 * const waiting = (await processInfo(pid))?.messageQueueLen;
 * ```
 *
 * @throws (rejects) `badarg` for a process of another node
 */
export function processInfo(pid: Pid | Self): Promise<ProcessInfo | undefined> {
  return scheduler().processInfo(pid);
}
