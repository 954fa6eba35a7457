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
import { sendFollowed } from '../process/tracing.ts';
import type { Atom } from '../term/atom.ts';
import { givenReason } from '../term/exit-reason.ts';
import { nobodyOf, type Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { scheduler, self, withScheduler } from './default.ts';
import { offloadFrom, type OffloadOptions } from './offloading.ts';

/**
 * Starts a process and gives its pid. By function it runs on this thread; by module, export and arguments on any thread
 * or node.
 *
 * ```ts
 * const pid = spawn(async (self) => console.log(await self.receive()));
 * const far = await spawn(import.meta.url, 'worker', [1], { node: 'n2@127.0.0.1' });
 * ```
 *
 * By module it resolves once the process runs. Rejects with `noconnection` when the node cannot be reached or is lost
 * meanwhile, `notsup` when its application did not register the module, `module_not_found`, `undef` (no such export),
 * `not_sendable`, `badarg`.
 */
export function spawn(fn: ProcessFunction, options?: SpawnOptions): Pid;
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
 * Starts a process on this thread that is linked to the calling one from its first instruction on.
 *
 * ```ts
 * spawnLink(async (self) => self.exit('broken')); // ends the caller too, unless it traps exits
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function spawnLink(fn: ProcessFunction, options?: SpawnOptions): Pid {
  return self().spawnLink(fn, options);
}

/**
 * Starts a process on this thread and monitors it, in one step: its DOWN comes also when it ends at once.
 *
 * ```ts
 * const [pid, ref] = spawnMonitor(async () => 'done');
 * const { reason } = await receive(isDown(ref)); // normal
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function spawnMonitor(
  fn: ProcessFunction,
  options?: SpawnOptions & { readonly monitor?: MonitorOptions },
): [Pid, Ref] {
  return self().spawnMonitor(fn, options);
}

/**
 * Runs `fn` in a process of its own and resolves to its result: how code outside of any process does what only
 * processes can.
 *
 * ```ts
 * const answer = await run(async (self) => {
 *   self.send('server', self.pid);
 *   return self.receive({ timeoutMs: 1000 });
 * });
 * ```
 *
 * Rejects with what `fn` throws, or with `exited` when others end the process first.
 */
export function run<T>(fn: (self: Self) => T | Promise<T>, options?: SpawnOptions): Promise<T> {
  return withScheduler((at) => runProcess(at, fn, options));
}

/**
 * Calls an exported function on a thread for CPU-bound work, where it holds up no process, and resolves to its result.
 * Arguments and result are terms and are copied. In a process the work ends with the process.
 *
 * ```ts
 * const count = await offload(import.meta.url, 'countPrimes', [1_000_000]);
 * ```
 *
 * @throws (rejects) what the function threw; `aborted` (the signal fired, or the process ended), `thread_ended` (the
 * work ran out of memory or ended its thread), `module_not_found`, `module_failed`, `undef`, `not_sendable`, `badarg`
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
 * Sends a message, a copy of it, to a pid, a registered name, a name of another node or an alias. It returns at once
 * and never says whether anybody was there: a receiver that has ended, or whose node is lost, gets nothing. Monitor it
 * to know.
 *
 * ```ts
 * send('printer', tuple('print', 'hello'));
 * ```
 *
 * @throws `not_sendable`, naming the place in the message; `badarg` for a local name that nobody has
 */
export function send(to: Destination, message: unknown): void {
  const caller = currentSelf();
  if (caller !== undefined) caller.send(to, message);
  else sendFollowed(scheduler(), nobodyOf(scheduler()), to, message);
}

/**
 * The next message of the calling process, oldest first; with a matcher the oldest one that it accepts, while the
 * others stay.
 *
 * ```ts
 * const down = await receive(isDown(ref), { timeoutMs: 5000 });
 * const any = await receive({ timeoutMs: 0, otherwise: null });
 * ```
 *
 * Rejects with `timeout` after `timeoutMs`, or resolves to `otherwise` where that is given; waits for ever without.
 * That the sender's node was lost is no message: monitor the sender.
 *
 * @throws `no_process` outside of a process
 */
export function receive(): Promise<unknown>;
export function receive<T>(match: Matcher<T>, options?: ReceiveOptions): Promise<T>;
export function receive<T, D>(match: Matcher<T>, options: ReceiveOrOptions<D>): Promise<T | D>;
export function receive(match: Predicate, options?: ReceiveOptions | ReceiveOrOptions<unknown>): Promise<unknown>;
export function receive(options: ReceiveOptions): Promise<unknown>;
export function receive<D>(options: ReceiveOrOptions<D>): Promise<unknown>;
export function receive(...args: unknown[]): Promise<unknown> {
  return (self().receive as (...given: unknown[]) => Promise<unknown>).apply(self(), args);
}

/**
 * With one argument ends the calling process: it throws, so that `finally` blocks run. With two sends an exit signal to
 * another process, which ends by it unless it traps exits; `Exit.kill` ends it in any case.
 *
 * ```ts
 * exit(worker, Exit.shutdown);
 * ```
 *
 * Nothing says whether the signal arrived: monitor the process first.
 * @throws with one argument `no_process` outside of a process
 */
export function exit(reason: unknown): never;
export function exit(pid: Pid | Self, reason: unknown): void;
export function exit(...args: [unknown] | [Pid | Self, unknown]): void {
  if (args.length === 1) self().exit(args[0]);
  const [pid, reason] = args as [Pid | Self, unknown];
  const caller = currentSelf();
  if (caller !== undefined) caller.exit(pid, reason);
  else scheduler().exit(nobodyOf(scheduler()), pid, givenReason(reason));
}

/**
 * Links the calling process with another one, both ways: when one ends, the other gets an exit signal, and ends too
 * unless it traps exits or the reason is `normal`.
 *
 * ```ts
 * link(worker);
 * ```
 *
 * When there is no such process any more the signal comes at once with `noproc`; with `noconnection` when its node
 * cannot be reached or is lost.
 * @throws `no_process` outside of a process
 */
export function link(pid: Pid | Self): void {
  self().link(pid);
}

/**
 * Takes a link back. From then on no exit signal comes by it, also when the other process has ended already.
 *
 * ```ts
 * unlink(worker);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function unlink(pid: Pid | Self): void {
  self().unlink(pid);
}

/**
 * Asks for a message when a process ends: exactly one DOWN with the reason.
 *
 * ```ts
 * const ref = monitor(worker);
 * const { reason } = await receive(isDown(ref));
 * ```
 *
 * The reason is `noproc` at once when there is no such process or name, and `noconnection` when its node cannot be
 * reached or is lost; it may live on there.
 *
 * @throws `no_process` outside of a process
 */
export function monitor(target: MonitorTarget, options?: MonitorOptions): Ref {
  return self().monitor(target, options);
}

/**
 * Takes a monitor back. A DOWN that came before stays in the mailbox, unless `flush`.
 *
 * ```ts
 * demonitor(ref, { flush: true });
 * ```
 *
 * True, or with `info` whether the monitor was still there.
 * @throws `no_process` outside of a process
 */
export function demonitor(ref: Ref, options?: DemonitorOptions): boolean {
  return self().demonitor(ref, options);
}

/**
 * Asks for one message `{nodedown, Node}` when the connection to a node ends, or at once when none can be made. Calls
 * are counted; false takes one back.
 *
 * ```ts
 * monitorNode('n2@127.0.0.1', true);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function monitorNode(node: Atom | string, flag = true): void {
  self().monitorNode(node, flag);
}

/**
 * The names of the nodes that this one is connected to, hidden ones too.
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
 * Whether exit signals come to the calling process as messages instead of ending it. Gives the former setting.
 *
 * ```ts
 * trapExit(true);
 * const { pid, reason } = await receive(isExit());
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function trapExit(flag: boolean): boolean {
  return self().trapExit(flag);
}

/**
 * A reference that no other one equals, in the whole cluster.
 *
 * ```ts
 * const request = makeRef();
 * ```
 */
export function makeRef(): Ref {
  return scheduler().makeRef();
}

/**
 * A second address of the calling process, which can be taken back: what comes late to it is dropped. With `reply` it
 * ends with the first message.
 *
 * ```ts
 * const to = alias('reply');
 * send(server, tuple('ask', to));
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function alias(mode?: 'explicitUnalias' | 'reply'): Ref {
  return self().alias(mode);
}

/**
 * Takes an alias back. False when it was none of the calling process.
 *
 * ```ts
 * unalias(to);
 * ```
 *
 * @throws `no_process` outside of a process
 */
export function unalias(ref: Ref): boolean {
  return self().unalias(ref);
}

/**
 * Gives a process of this node (default: the calling one) a name on it. The name is free again when the process ends.
 *
 * ```ts
 * register('printer', pid);
 * ```
 *
 * @throws `badarg` when the name is taken, the process has a name or does not live
 */
export function register(name: string | Atom, pid?: Pid | Self): void {
  scheduler().register(name, pid ?? self().pid);
}

/**
 * Takes a name back.
 *
 * ```ts
 * unregister('printer');
 * ```
 *
 * @throws `badarg` when nobody has it
 */
export function unregister(name: string | Atom): void {
  scheduler().unregister(name);
}

/**
 * Who has that name on this node, undefined when nobody has.
 *
 * ```ts
 * const printer = whereis('printer');
 * ```
 */
export function whereis(name: string | Atom): Pid | undefined {
  return scheduler().whereis(name);
}

/**
 * Sends a message after `delayMs`, unless it is cancelled or this thread ends before, as that of an isolated process
 * does with it.
 *
 * ```ts
 * const timer = sendAfter(1000, self().pid, 'tick');
 * ```
 */
export function sendAfter(delayMs: number, to: Destination, message: unknown): Ref {
  return scheduler().sendAfter(currentSelf()?.pid ?? nobodyOf(scheduler()), delayMs, to, message);
}

/**
 * Cancels what `sendAfter` began. The milliseconds that were left, or false when the message was sent already. A timer
 * that another thread has set is cancelled a moment later, and the answer is false: its message may still come.
 *
 * ```ts
 * cancelTimer(timer);
 * ```
 */
export function cancelTimer(timer: Ref): number | false {
  return scheduler().cancelTimer(timer);
}

/**
 * Whether a process of this node is alive, as this thread sees it now.
 *
 * ```ts
 * if (!isAlive(worker)) start();
 * ```
 *
 * @throws `badarg` for a process of another node: monitor it instead
 */
export function isAlive(pid: Pid | Self): boolean {
  return scheduler().isAlive(pid);
}

/**
 * What a process of this node does: links, monitors, mailbox, state. Undefined when it is not alive. It is asked after
 * everything that was sent to it from here. That takes as long as these lists are; `self.messageQueueLen` does not.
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
