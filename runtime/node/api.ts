/**
 * The functions of a process without its `self` in hand: they act for the process whose code runs now. Outside of any
 * process, those that need no process of their own (spawn, send, whereis, register, exit of another) act for the
 * thread's node.
 */
import { givenReason } from '../term/exit-reason.ts';
import { nobodyOf, type Pid } from '../term/pid.ts';
import type { Ref } from '../term/ref.ts';
import { currentSelf } from '../process/context.ts';
import type {
  Destination,
  Matcher,
  MonitorOptions,
  PlacedSpawnOptions,
  Predicate,
  ProcessFunction,
  ReceiveOptions,
  ReceiveOrOptions,
  Self,
  SpawnOptions,
} from '../process/self.ts';
import { scheduler, self, withScheduler } from './default.ts';
import { offloadFrom, type OffloadOptions } from './offload.ts';
import { sendFollowed } from '../process/follower.ts';
import { runProcess } from '../process/run.ts';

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
export function exit(pid: Pid, reason: unknown): void;
export function exit(...args: [unknown] | [Pid, unknown]): void {
  if (args.length === 1) self().exit(args[0]);
  const [pid, reason] = args as [Pid, unknown];
  const caller = currentSelf();
  if (caller !== undefined) caller.exit(pid, reason);
  else scheduler().exit(nobodyOf(scheduler()), pid, givenReason(reason));
}
