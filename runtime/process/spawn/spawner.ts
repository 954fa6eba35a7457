/**
 * Spawns a process by module, export and arguments, like Erlang's `spawn(Module, Function, Args)`, on any thread or
 * node. Threads of the same node may load any module. Another node may only spawn from modules that the application
 * registered, and gets `notsup` for the rest.
 */
import { sleep, type Env } from '../../env.ts';
import { QuorateError, runtimeError, toPlainError, type PlainError } from '../../errors.ts';
import { importModule } from '../../imports.ts';
import { atom, isAtom, nameAtom, type Atom } from '../../term/atom.ts';
import { copyTerm } from '../../term/copy.ts';
import { Exit } from '../../term/exit-reason.ts';
import { isPid, pidThread, type Pid } from '../../term/pid.ts';
import type { Ref } from '../../term/ref.ts';
import type { SpawnReplySignal, SpawnRequestSignal } from '../../term/signal.ts';
import { isTuple } from '../../term/tuple.ts';
import { assertKnown, hasFields } from '../assert-options.ts';
import type { ProcessState, LocalProcess } from '../process-state.ts';
import { retriedOnNoproc } from '../reason-limit.ts';
import type { Relations } from '../relations.ts';
import type { RefSource, SignalRouter } from '../scheduler-interfaces.ts';
import type { MonitorOptions, PlacedSpawnOptions, Placement, ProcessFunction, SpawnRequestOptions } from '../self.ts';
import { assertMonitorOptions, toName } from '../targets.ts';
import {
  findRegistered,
  loadExport,
  loadFunction,
  type ModuleLoader,
  type ModuleTable,
  type PlacedFunction,
} from './load-function.ts';
import {
  assertRequest,
  BADOPT,
  createSpawnError,
  deliverReply,
  hasKnownOptions,
  LINK,
  MONITOR,
  NOTSUP,
  PLACED_SPAWN,
  SpawnRequests,
  type SpawnRequest,
} from './spawn-requests.ts';

const BADARG = nameAtom('badarg');
const REPLY = nameAtom('reply');

/** The new process, and the reference of its monitor if one was requested. */
interface Started {
  readonly pid: Pid;
  readonly ref: Ref;
}

interface SpawnerHost extends SignalRouter, RefSource {
  readonly thread: number;
  readonly env: Env;
  readonly relations: Relations;
  readonly onLessWork: (() => void) | null;
  whereis(name: Atom): Pid | undefined;
  create(fn: ProcessFunction): LocalProcess;
  begin(process: LocalProcess): void;
  register(name: Atom | string, pid: Pid): void;
  terminate(process: ProcessState, reason: unknown): void;
}

/** How long a spawn waits for a replacement thread. It equals the start timeout of a thread. */
const REPLACEMENT_TIMEOUT_MS = 30_000;
const REPLACEMENT_POLL_MS = 10;

export class Spawner {
  readonly #scheduler: SpawnerHost;
  readonly #modules: ModuleTable;
  readonly #load: ModuleLoader;
  readonly #requests: SpawnRequests;
  /** Chooses the thread for a placement. `NodeThread` sets it. */
  place: (placement: Placement | undefined) => number;
  /** Whether a thread is lost and its replacement is not ready yet. `NodeThread` sets it. */
  isBeingReplaced: (thread: number) => boolean = () => false;
  /** True once another thread has requested a spawn on this thread. */
  hasReceivedRequest = false;
  /** The number of spawns that are waiting for a thread or a module. */
  #waitingCount = 0;

  constructor(scheduler: SpawnerHost, modules: ModuleTable = {}, load: ModuleLoader = importModule) {
    this.#scheduler = scheduler;
    this.#modules = modules;
    this.#load = load;
    this.#requests = new SpawnRequests(scheduler);
    this.place = (placement) => (typeof placement === 'number' ? placement : scheduler.thread);
  }

  /** True if no spawn is in flight. A spawn continues even if its requester exits. */
  get isIdle(): boolean {
    return this.#waitingCount === 0 && !this.#requests.isAwaited;
  }

  /**
   * Starts a process and resolves to its pid. With the `monitor` option, `ref` is the monitor's reference.
   *
   * @throws (rejects) `badarg`, `notsup`, `module_not_found`, `undef`, `noconnection`, `not_sendable`
   */
  async start(
    process: ProcessState,
    module: string,
    exported: string,
    args: readonly unknown[],
    options: PlacedSpawnOptions & { readonly monitor?: MonitorOptions },
  ): Promise<Started> {
    assertRequest(module, exported, args, options);
    assertKnown(options, PLACED_SPAWN, 'spawn');
    if (options.monitor !== undefined) assertMonitorOptions(options.monitor);
    const ref = this.#scheduler.makeRef();
    return new Promise((resolve, reject) => {
      const what = `${module} ${exported}`;
      const settle = (result: Pid | Atom, error?: QuorateError): void => {
        // The requester must get the pid before a concurrent `receive` gets a message from the child.
        process.resumeLater();
        if (isPid(result)) resolve({ pid: result, ref });
        else reject(error ?? createSpawnError(what, result));
      };
      const { link = false, monitor } = options;
      this.#place({ process, ref, what, link, monitor, settle }, module, exported, args, options).catch(reject);
    });
  }

  /** Like `start`, but returns a reference immediately. The result arrives as a message with that reference. */
  request(
    process: ProcessState,
    module: string,
    exported: string,
    args: readonly unknown[],
    options: SpawnRequestOptions,
  ): Ref {
    assertRequest(module, exported, args, options);
    const ref = this.#scheduler.makeRef();
    const settle = (result: Pid | Atom): void => deliverReply(process, ref, options, result);
    if (!hasKnownOptions(options)) {
      settle(BADOPT);
      return ref;
    }
    const { link = false, monitor } = options;
    const request: SpawnRequest = { process, ref, what: `${module} ${exported}`, link, monitor, settle };
    this.#place(request, module, exported, copyTerm(args) as unknown[], options).catch((error: unknown) => {
      settle(error instanceof QuorateError ? nameAtom(error.code) : BADARG);
    });
    return ref;
  }

  async #place(
    request: SpawnRequest,
    module: string,
    exported: string,
    args: readonly unknown[],
    options: PlacedSpawnOptions,
  ): Promise<void> {
    const scheduler = this.#scheduler;
    const node = options.node === undefined ? scheduler.nodeName : toName(options.node, 'spawn');
    const name = options.name === undefined ? undefined : toName(options.name, 'spawn');
    if (node !== scheduler.nodeName) {
      if (name === undefined) return this.#requests.send(request, node, module, exported, args);
      throw runtimeError('conflicting_options', { operation: 'spawn', argument: 'name', other: 'node' });
    }
    const placed = options.isolated === true ? null : this.place(options.thread);
    if (placed !== null && placed !== scheduler.thread && !this.isBeingReplaced(placed))
      return this.#requests.send(request, placed, module, exported, args, name);
    const copies = copyTerm(args) as unknown[];
    this.#waitingCount += 1;
    try {
      const thread = placed ?? (await scheduler.outside.isolate(options.memoryLimitMb));
      if (thread === scheduler.thread) return await this.#startHere(request, module, exported, copies, name);
      await this.#waitForReplacement(thread, request.process);
      this.#requests.send(request, thread, module, exported, copies, name);
    } finally {
      this.#waitingCount -= 1;
      scheduler.onLessWork?.();
    }
  }

  async #startHere(
    request: SpawnRequest,
    module: string,
    exported: string,
    copies: unknown[],
    name?: Atom,
  ): Promise<void> {
    const scheduler = this.#scheduler;
    const fn = await this.loadFunction(module, exported, 'spawn');
    const { process, ref, link, monitor } = request;
    const pid = this.#begin(fn, exported, copies, name, (made) => {
      if (link) scheduler.relations.onLink(process.pid, made.pid);
      if (!process.alive) return;
      if (link) scheduler.relations.link(process, made.pid);
      if (monitor !== undefined) scheduler.relations.adoptMonitor(process, ref, made.pid, monitor);
    });
    if (link && !process.alive) scheduler.relations.onLinkExit(process.pid, pid, process.exitReason);
    request.settle(pid);
  }

  /**
   * Waits for a lost thread to be replaced. If spawns failed instead, a supervisor whose child died with the thread
   * would reach its restart limit immediately.
   */
  async #waitForReplacement(thread: number, process: ProcessState): Promise<void> {
    for (
      let leftMs = REPLACEMENT_TIMEOUT_MS;
      leftMs > 0 && process.alive && this.isBeingReplaced(thread);
      leftMs -= REPLACEMENT_POLL_MS
    )
      await sleep(this.#scheduler.env, REPLACEMENT_POLL_MS);
  }

  onReply(signal: SpawnReplySignal, from: Atom | null): void {
    this.#requests.onReply(signal, from);
    this.#scheduler.onLessWork?.();
  }

  explainRefusal(ref: Ref, error: PlainError): void {
    this.#requests.explain(ref, error);
  }

  onLost(place: number | Atom): void {
    this.#requests.onLost(place);
    this.#scheduler.onLessWork?.();
  }

  /** Handles a spawn request from another node. Only functions that the application registered can be spawned. */
  onForeignRequest(signal: SpawnRequestSignal): void {
    const { module, fn, args } = signal;
    const found = this.registered(module.name, fn.name);
    if (!signal.options.every(isOtpOption)) this.#answer(signal, BADOPT);
    else if (found === undefined) this.#answer(signal, NOTSUP);
    else if (!Array.isArray(args)) this.#answer(signal, BADARG);
    else this.#answer(signal, this.#beginRequested(signal, found, fn.name, args, undefined));
  }

  /** Handles a spawn request from another thread of this node. It always sends a reply. */
  async onRequest(signal: SpawnRequestSignal): Promise<void> {
    const [module, exported, args, name, isByLibrary] = signal.args as [string, string, unknown[], Atom?, boolean?];
    this.hasReceivedRequest = true;
    this.#waitingCount += 1;
    try {
      const fn = await this.loadFunction(module, exported, 'spawn');
      const pid = this.#beginRequested(signal, fn, exported, args, name);
      // A process that the library spawns may be a singleton, which can be called before other code marks it.
      if (isByLibrary === true) retriedOnNoproc.add(pid);
      this.#answer(signal, pid);
    } catch (error) {
      const plain = toPlainError(error);
      this.#scheduler.outside.explainRefusal(pidThread(signal.from), signal.ref, plain);
      this.#answer(signal, nameAtom(plain.code));
    } finally {
      this.#waitingCount -= 1;
      this.#scheduler.onLessWork?.();
    }
  }

  #beginRequested(
    signal: SpawnRequestSignal,
    fn: PlacedFunction,
    functionName: string,
    args: readonly unknown[],
    name: Atom | undefined,
  ): Pid {
    const { relations } = this.#scheduler;
    const relate = (made: LocalProcess): void => {
      if (wants(signal.options, LINK)) relations.onLink(signal.from, made.pid);
      if (wants(signal.options, MONITOR)) relations.onMonitor(signal.from, made.pid, signal.ref);
    };
    // Send the reply before the process starts, because the process may never yield.
    const begin = (made: LocalProcess): void => this.#scheduler.env.yieldTurn(() => this.#scheduler.begin(made));
    return this.#begin(fn, functionName, args, name, relate, begin);
  }

  #begin(
    fn: PlacedFunction,
    functionName: string,
    args: readonly unknown[],
    name: string | Atom | undefined,
    relate: (made: LocalProcess) => void,
    begin: (made: LocalProcess) => void = (made) => this.#scheduler.begin(made),
  ): Pid {
    const scheduler = this.#scheduler;
    const start: ProcessFunction = (self) => fn(...([self, ...args] as never[]));
    Object.defineProperty(start, 'name', { value: functionName });
    const made = scheduler.create(start);
    try {
      if (name !== undefined) scheduler.register(name, made.pid);
    } catch (error) {
      scheduler.terminate(made, Exit.normal);
      throw error;
    }
    relate(made);
    begin(made);
    return made.pid;
  }

  #answer(signal: SpawnRequestSignal, result: Pid | Atom): void {
    const reply = replyWanted(signal.options);
    const made = isPid(result);
    if (reply === 'no' || (reply === 'error_only' && made) || (reply === 'success_only' && !made)) return;
    this.#scheduler.route(signal.from, {
      kind: 'spawnReply',
      ref: signal.ref,
      to: signal.from,
      linked: made && wants(signal.options, LINK),
      monitored: made && wants(signal.options, MONITOR),
      result,
    });
  }

  /** Looks up a function that another node named. Only the modules registered on this thread are searched. */
  registered(module: string, exported: string): PlacedFunction | undefined {
    return findRegistered(this.#modules, module, exported);
  }

  /**
   * Loads a function that this node named. `operation` is the prefix of error messages.
   *
   * @throws (rejects) `module_not_found`, `module_failed`, `undef`, `badarg`
   */
  loadFunction(module: string, exported: string, operation: string): Promise<PlacedFunction> {
    return loadFunction(this.#modules, this.#load, module, exported, operation);
  }

  loadExport(module: string, exported: string, operation: string): Promise<unknown> {
    return loadExport(this.#modules, this.#load, module, exported, operation);
  }
}

/** Whether the list contains the option, either alone or as `{Option, Value}`. */
function wants(options: readonly unknown[], option: Atom): boolean {
  return options.some((given) => given === option || (isTuple(given) && given[0] === option));
}

function replyWanted(options: readonly unknown[]): string {
  const found = options.find((given) => isTuple(given) && given[0] === REPLY);
  const value = found === undefined ? atom('yes') : (found as readonly unknown[])[1];
  return isAtom(value) ? value.name : 'yes';
}

type Check = (value: unknown) => boolean;

const isSize: Check = (value) => Number.isInteger(value) && (value as number) >= 0;
const oneOf =
  (...names: readonly string[]): Check =>
  (value) =>
    isAtom(value) && names.includes(value.name);

/** The validators of spawn options. The list of monitor options is validated by the requesting node. */
const VALUES: ReadonlyMap<string, Check> = new Map([
  ['monitor', Array.isArray],
  ['reply', oneOf('yes', 'no', 'error_only', 'success_only')],
  ['reply_tag', () => true],
  ['priority', oneOf('low', 'normal', 'high', 'max')],
  ['message_queue_data', oneOf('on_heap', 'off_heap')],
  ['async_dist', (value) => typeof value === 'boolean'],
  ['scheduler', isSize],
  ['fullsweep_after', isSize],
  ['min_heap_size', isSize],
  ['min_bin_vheap_size', isSize],
  ['max_heap_size', (value) => isSize(value) || (hasFields(value) && !isAtom(value))],
]);

/** Validates a spawn option from another node as OTP does. Heap and priority options are accepted and ignored. */
export function isOtpOption(option: unknown): boolean {
  if (!isTuple(option)) return option === LINK || option === MONITOR;
  const [name, value] = option;
  return option.length === 2 && isAtom(name) && VALUES.get(name.name)?.(value) === true;
}
