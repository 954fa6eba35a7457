/**
 * The scheduler of one thread. It starts and ends the thread's processes and routes their signals.
 *
 * A process is an async function, so promises decide what runs when. The scheduler only delivers messages and yields to
 * the event loop after a fixed number of deliveries.
 *
 * Invariants:
 *
 * - Signals from one process to another arrive in the order in which they were sent.
 * - A receiver gets its own copy of each message.
 * - Each link and monitor fires at most once, and always fires when its process exits.
 */
import type { Env } from '../env.ts';
import { runtimeError } from '../errors.ts';
import { Fifo } from '../fifo.ts';
import { invalidArgument, invalidType } from '../invalid-argument.ts';
import { isAtom, type Atom } from '../term/atom.ts';
import { copyTerm } from '../term/copy.ts';
import { Exit } from '../term/exit-reason.ts';
import { isPid, makePid, Pid, pidCount, pidCountOf, pidThread, THREAD_BITS } from '../term/pid.ts';
import { isRef, Ref, refThread } from '../term/ref.ts';
import type { Signal } from '../term/signal.ts';
import { assertDestination, assertSpawnOptions } from './assert-options.ts';
import { isThenable, runAs, runOutside } from './context.ts';
import { kindOfExit, reportCrash, type ExitKind } from './crash.ts';
import { dispatchSignal } from './dispatch.ts';
import { reasonOf } from './exit.ts';
import { createNameTable, type NameTable } from './names.ts';
import type { ProcessState, LocalProcess } from './process-state.ts';
import { reportedReason, truncateReason } from './reason-limit.ts';
import type { Receiver } from './receiver.ts';
import { Relations } from './relations.ts';
import { createStandalone, OTHER_NODE, OLD_INCARNATION, type Outside } from './remote-delivery.ts';
import type { ProcessLocator, RefSource, SignalRouter } from './scheduler-interfaces.ts';
import type { Destination, ProcessFunction, ProcessInfo, SpawnOptions, Self } from './self.ts';
import { applyBackpressure, sendRemote, sendExit, sendToAlias, sendToName } from './send.ts';
import type { ModuleLoader, ModuleTable } from './spawn/load-function.ts';
import { Spawner } from './spawn/spawner.ts';
import { ProcessTable } from './table.ts';
import { toPid, unwrapSelf, registerName, toName } from './targets.ts';
import { TimerQueue, type Timer } from './timers.ts';

export interface SchedulerOptions {
  readonly nodeName: Atom;
  readonly creation: number;
  readonly thread?: number;
  readonly env: Env;
  readonly implicitSelf?: boolean;
  /** The process table that the node's other threads read. A node with one thread has none. */
  readonly sharedTable?: SharedArrayBuffer;
  readonly names?: NameTable;
  readonly modules?: ModuleTable;
  readonly load?: ModuleLoader;
}

type CreateProcess = (scheduler: Scheduler, pid: Pid, count: number, start: ProcessFunction) => LocalProcess;

const NO_OPTIONS: SpawnOptions = {};

/** The maximum number of deliveries and process starts in one turn of the event loop. */
const DELIVERIES_PER_TURN = 4000;

export class Scheduler {
  readonly nodeName: Atom;
  readonly creation: number;
  readonly thread: number;
  readonly env: Env;
  readonly timers: TimerQueue;
  readonly names: NameTable;
  readonly relations: Relations;
  readonly spawner: Spawner;
  /** The connection to other threads and nodes. `NodeThread` sets it once. */
  outside: Outside;
  /** Called when a process exits or a spawn finishes. An isolated thread uses it to detect that it is idle. */
  onLessWork: ((process?: ProcessState) => void) | null = null;
  readonly exits: Record<ExitKind, number> = { clean: 0, crashed: 0, killed: 0 };
  readonly #table: ProcessTable<LocalProcess>;
  readonly #createProcess: CreateProcess;
  readonly #implicitSelf: boolean;
  readonly #delayed: DelayedSends;
  readonly #ending: [ProcessState, unknown][] = [];
  #isEnding = false;
  readonly #starting: Fifo<LocalProcess> = new Fifo();
  #ready: Receiver[] = [];
  #turnLeft = DELIVERIES_PER_TURN;
  #turnArmed = false;
  #startArmed = false;
  readonly #refBase: number;
  #refCount = 0;
  readonly #refWord2: number;

  constructor(options: SchedulerOptions, createProcess: CreateProcess) {
    this.#createProcess = createProcess;
    this.nodeName = options.nodeName;
    this.creation = options.creation;
    this.thread = options.thread ?? 0;
    this.env = options.env;
    this.timers = new TimerQueue(options.env);
    this.names = options.names ?? createNameTable();
    this.#implicitSelf = options.implicitSelf ?? true;
    this.#table = new ProcessTable(options.sharedTable ?? null);
    this.relations = new Relations(this);
    this.#delayed = new DelayedSends(this);
    this.spawner = new Spawner(this, options.modules, options.load);
    this.outside = createStandalone(
      (node) => this.relations.onNodeLost(node),
      (fn) => this.env.defer(fn),
    );
    // A replacement thread must not repeat the references of its predecessor, so the upper bits of the 53-bit counter
    // start at a random value.
    this.#refBase = Math.floor(this.env.random() * 2 ** 20);
    this.#refWord2 = ((Math.floor(this.env.random() * 2 ** 22) << THREAD_BITS) | this.thread) >>> 0;
  }

  // Locating processes

  get processCount(): number {
    return this.#table.size;
  }

  processes(): Iterable<LocalProcess> {
    return this.#table.values();
  }

  isOwnNode(node: Atom, creation: number): boolean {
    return node === this.nodeName && creation === this.creation;
  }

  /** Returns the number of a thread of this node, `OTHER_NODE` or `OLD_INCARNATION`. */
  locate(pid: Pid): number {
    if (pid.nodeAtom !== this.nodeName) return OTHER_NODE;
    return pid.creation === this.creation ? pidThread(pid) : OLD_INCARNATION;
  }

  /** Returns the process for a pid, if it is alive and on this thread. */
  find(pid: Pid): LocalProcess | undefined {
    if (pid.target !== null)
      return (pid.target as LocalProcess).scheduler === this ? (pid.target as LocalProcess) : undefined;
    return this.locate(pid) === this.thread ? this.#table.get(pidCount(pid)) : undefined;
  }

  /** Returns the original pid object for a live process of this thread, so that decoded pids compare with `===`. */
  canonical(pid: Pid): Pid {
    return this.find(pid)?.pid ?? pid;
  }

  keyOf(pid: Pid): number | string {
    return this.locate(pid) === this.thread ? pidCount(pid) : pid.key;
  }

  refKey(ref: Ref): number | string {
    return this.isOwnNode(ref.nodeAtom, ref.creation) && refThread(ref) === this.thread ? this.countOf(ref) : ref.key;
  }

  makeRef(): Ref {
    const count = (this.#refCount += 1);
    const word1 = count < 0x1_0000_0000 ? this.#refBase : this.#refBase + Math.floor(count / 2 ** 32);
    return new Ref(this.nodeName, this.creation, count >>> 0, word1, this.#refWord2);
  }

  /**
   * Returns the sequence number of a reference, which is a cheap map key. The result is meaningful only for references
   * that this thread created.
   */
  countOf(ref: Ref): number {
    return ref.word1 === this.#refBase ? ref.word0 : (ref.word1 - this.#refBase) * 2 ** 32 + ref.word0;
  }

  isAlive(target: Pid | Self): boolean {
    const pid = toPid(target, 'isAlive');
    const place = this.locate(pid);
    if (place === OTHER_NODE) throw runtimeError('not_local', { operation: 'isAlive', target: pid.toString() });
    return place === this.thread
      ? this.find(pid) !== undefined
      : place !== OLD_INCARNATION && this.outside.isAlive(pid);
  }

  async processInfo(target: Pid | Self): Promise<ProcessInfo | undefined> {
    const pid = toPid(target, 'processInfo');
    const place = this.locate(pid);
    if (place === OTHER_NODE) throw runtimeError('not_local', { operation: 'processInfo', target: pid.toString() });
    if (place === OLD_INCARNATION) return undefined;
    return place === this.thread ? this.find(pid)?.info() : this.outside.processInfo(pid);
  }

  // Names

  register(name: Atom | string, target: Pid | Self): void {
    const asked = toName(name, 'register');
    const pid = toPid(target, 'register');
    registerName(this, asked, pid);
    const process = this.find(pid);
    if (process !== undefined) process.named = true;
  }

  unregister(name: Atom | string): void {
    const asked = toName(name, 'unregister');
    if (!this.names.unregister(asked))
      throw runtimeError('not_registered', { operation: 'unregister', name: asked.name });
  }

  whereis(name: Atom | string): Pid | undefined {
    const pid = this.names.whereis(toName(name, 'whereis'));
    return pid === undefined ? undefined : this.canonical(pid);
  }

  // Sending

  /** Sends a message to a pid, an alias or a name. `context` is the trace context (see tracing.ts). */
  send(from: Pid, to: Destination, message: unknown, context?: unknown): void {
    if (isPid(to)) {
      const target = this.find(to);
      if (target !== undefined) target.deliver(copyTerm(message), context);
      else sendRemote(this, from, to, message, context);
    } else if (isRef(to)) sendToAlias(this, from, to, message, context);
    else sendToName(this, from, to, message, context);
  }

  /**
   * Sends a tuple that was built for this send and in which only the last element can be mutable. For a receiver on
   * this thread, only that element is copied, in place.
   */
  sendEnvelope(from: Pid, to: Pid | Ref, message: unknown[], context?: unknown): void {
    const last = message.length - 1;
    if (isPid(to)) {
      const target = this.find(to);
      if (target === undefined) return sendRemote(this, from, to, message, context);
      message[last] = copyTerm(message[last]);
      target.deliver(message, context);
    } else if (this.isOwnNode(to.nodeAtom, to.creation) && refThread(to) === this.thread) {
      message[last] = copyTerm(message[last]);
      this.relations.sendAlias(to, message);
    } else sendToAlias(this, from, to, message, context);
  }

  exit(from: Pid, to: Pid | Self, reason: unknown): void {
    sendExit(this, from, toPid(to, 'exit'), reason);
  }

  sendAfter(from: Pid, delayMs: number, to: Destination, message: unknown): Ref {
    return this.#delayed.sendAfter(from, delayMs, unwrapSelf(to), message);
  }

  cancelTimer(ref: Ref): number | false {
    return this.#delayed.cancel(ref);
  }

  /** Routes a signal to the thread or node of `to`, which must not be a live process of this thread. */
  route(to: Pid, signal: Signal, place: number = this.locate(to)): void {
    if (place === OTHER_NODE) this.routeToNode(to.nodeAtom, signal);
    else if (place === this.thread) this.onSignal(signal);
    else if (place !== OLD_INCARNATION) this.outside.toThread(place, signal);
  }

  routeToNode(node: Atom, signal: Signal): void {
    if (!this.outside.toNode(node, signal)) applyBackpressure(signal, node);
  }

  /** Delivers a message to the process of this thread whose pid has this ID and serial. */
  deliverTo(id: number, serial: number, message: unknown): void {
    this.#table.get(pidCountOf(id, serial))?.deliver(message);
  }

  /** Builds a pid of this node. */
  pidOf(id: number, serial: number): Pid {
    return new Pid(this.nodeName, id, serial, this.creation);
  }

  /** Builds a reference of this node. */
  refOf(word0: number, word1: number, word2: number): Ref {
    return new Ref(this.nodeName, this.creation, word0, word1, word2);
  }

  /** Handles a signal from another thread or node. Its terms must already be copies that belong to this thread. */
  onSignal(signal: Signal): void {
    dispatchSignal(this, signal);
  }

  // Starting and ending processes

  spawn(fn: ProcessFunction, options: SpawnOptions = NO_OPTIONS, parent: LocalProcess | null = null): Pid {
    if (typeof fn !== 'function') throw invalidType('spawn', 'fn', 'a function', fn);
    if (options !== NO_OPTIONS) assertSpawnOptions(options);
    const process = this.create(fn);
    if (options.trapExit === true) process.trapping = true;
    if (options.name !== undefined) {
      try {
        this.register(options.name, process.pid);
      } catch (error) {
        this.terminate(process, Exit.normal);
        throw error;
      }
    }
    if (options.link === true && parent !== null) this.relations.link(parent, process.pid);
    this.begin(process, options.implicitSelf);
    return process.pid;
  }

  /** Creates a process without starting it, so that links and monitors can be set before it runs. */
  create(fn: ProcessFunction): LocalProcess {
    const count = this.#table.reserve();
    if (count === undefined) throw runtimeError('too_many_processes', {});
    const pid = makePid(this.nodeName, this.creation, this.thread, count);
    const process = this.#createProcess(this, pid, count, fn);
    pid.target = process;
    this.#table.add(process);
    return process;
  }

  /** Schedules a created process to start after the current synchronous code has finished. */
  begin(process: LocalProcess, implicitSelf: boolean = this.#implicitSelf): void {
    process.implicit = implicitSelf;
    this.#starting.push(process);
    if (this.#startArmed) return;
    this.#startArmed = true;
    this.env.defer(this.#startOutside);
  }

  readonly #startOutside = (): void => runOutside(this.#startAll);

  readonly #startAll = (): void => {
    this.#startArmed = false;
    while (this.#starting.first !== undefined && this.spendTurn()) this.#run(this.#starting.shift() as LocalProcess);
  };

  #run(process: LocalProcess): void {
    if (!process.alive) return;
    let result: unknown;
    this.#table.showStarting(process);
    try {
      result = process.implicit ? runAs(process, process.start) : process.start(process);
    } catch (thrown) {
      return onThrow.call(process, thrown);
    } finally {
      this.#table.showStarting(null);
    }
    // Bound functions use less memory than closures with their scope.
    if (isThenable(result)) result.then(onReturn.bind(process), onThrow.bind(process));
    else this.terminate(process, Exit.normal);
  }

  /** Ends a process. Exits that cascade through links are queued and handled in a loop, not recursively. */
  terminate(process: ProcessState, reason: unknown): void {
    if (!process.alive) return;
    process.isInterrupted ||= reason !== Exit.normal || process.awaitsReply;
    if (process.awaitsReply || process.heldBy !== null) process.abandonedWait = 'call';
    else if (process.waiting) process.abandonedWait ??= 'receive';
    process.close(); // Close the mailbox now, so that no message wakes the process while its exit is queued.
    if (this.#isEnding) return void this.#ending.push([process, reason]);
    this.#isEnding = true;
    this.#end(process, reason);
    for (let i = 0; i < this.#ending.length; i++) {
      const [next, why] = this.#ending[i] as [ProcessState, unknown];
      if (next.alive) this.#end(next, why);
    }
    if (this.#ending.length > 0) this.#ending.length = 0;
    this.#isEnding = false;
  }

  #end(process: ProcessState, wholeReason: unknown): void {
    const reason = truncateReason(wholeReason);
    process.server?.beforeEnd?.();
    process.alive = false;
    process.exitReason = reason;
    this.exits[kindOfExit(reason)] += 1;
    process.pid.target = null;
    this.#table.delete(process.count);
    if (process.named) this.names.release(process.pid);
    process.close();
    this.#delayed.onEnd(process);
    this.relations.onEnd(process, reportedReason(process, reason));
    process.onEnd?.(reason);
    process.abort?.abort();
    this.onLessWork?.(process);
  }

  // Turns

  /** Takes one delivery from this turn's budget. If none is left, schedules the next turn and returns false. */
  spendTurn(): boolean {
    if (this.#turnLeft > 0) {
      this.#turnLeft -= 1;
      return true;
    }
    this.#armTurn();
    return false;
  }

  resumeNextTurn(receiver: Receiver): void {
    this.#ready.push(receiver);
    this.#armTurn();
  }

  #armTurn(): void {
    if (this.#turnArmed) return;
    this.#turnArmed = true;
    this.env.yieldTurn(this.#nextTurn);
  }

  readonly #nextTurn = (): void => {
    this.#turnArmed = false;
    this.#turnLeft = DELIVERIES_PER_TURN;
    const ready = this.#ready;
    this.#ready = [];
    for (const receiver of ready) receiver.resume();
    if (this.#starting.first !== undefined) this.#startOutside();
  };

  /** Ends every process with `reason` and stops the timers. */
  stop(reason: unknown): void {
    for (const process of [...this.#table.values()]) this.terminate(process, reason);
    this.timers.stop();
  }
}

function onReturn(this: LocalProcess): void {
  (this.scheduler as Scheduler).terminate(this, Exit.normal);
}

function onThrow(this: LocalProcess, thrown: unknown): void {
  if (!this.alive) return;
  const reason = reasonOf(thrown);
  reportCrash(this, pidThread(this.pid), thrown, reason);
  (this.scheduler as Scheduler).terminate(this, reason);
}

interface Sender extends RefSource, ProcessLocator, Pick<SignalRouter, 'outside'> {
  readonly timers: TimerQueue;
  isOwnNode(node: Atom, creation: number): boolean;
  send(from: Pid, to: Destination, message: unknown): void;
}

interface Delayed {
  readonly timer: Timer;
  readonly receiver: ProcessState | undefined;
}

/**
 * The pending messages of `sendAfter`, by timer reference. As in OTP, a message to a pid is canceled when that process
 * exits, provided that the process is on this thread.
 */
class DelayedSends {
  readonly #scheduler: Sender;
  /** Keyed by the count of the timer's reference. */
  readonly #delayed = new Map<number, Delayed>();

  constructor(scheduler: Sender) {
    this.#scheduler = scheduler;
  }

  sendAfter(from: Pid, delayMs: number, to: Destination, message: unknown): Ref {
    if (!(typeof delayMs === 'number' && delayMs >= 0)) {
      throw invalidArgument('sendAfter', 'delayMs', 'a number >= 0', delayMs);
    }
    assertDestination(to, 'sendAfter');
    const name = isAtom(to) || typeof to === 'string' ? toName(to, 'sendAfter') : null;
    const scheduler = this.#scheduler;
    const ref = scheduler.makeRef();
    const count = scheduler.countOf(ref);
    const copy = copyTerm(message);
    const receiver = isPid(to) ? scheduler.find(to) : undefined;
    if (isPid(to) && receiver === undefined && scheduler.locate(to) === scheduler.thread) return ref;
    const timer = scheduler.timers.add(delayMs, () => {
      this.#take(count);
      // Look the name up only once, because another thread can unregister it at any time.
      const found = name === null ? to : scheduler.whereis(name);
      if (found !== undefined) scheduler.send(from, found, copy);
    });
    this.#delayed.set(count, { timer, receiver });
    if (receiver !== undefined) (receiver.delayed ??= new Set()).add(count);
    return ref;
  }

  /** Returns the remaining milliseconds, or false if the timer has fired, is unknown or belongs to another thread. */
  cancel(ref: Ref): number | false {
    if (!isRef(ref)) throw invalidType('cancelTimer', 'ref', 'a reference returned by sendAfter', ref);
    const scheduler = this.#scheduler;
    if (!scheduler.isOwnNode(ref.nodeAtom, ref.creation)) return false;
    if (refThread(ref) === scheduler.thread) return this.#take(scheduler.countOf(ref));
    scheduler.outside.cancelTimer(ref);
    return false;
  }

  onEnd(process: ProcessState): void {
    if (process.delayed !== null) for (const count of process.delayed) this.#take(count);
  }

  #take(count: number): number | false {
    const { timer, receiver } = this.#delayed.get(count) ?? {};
    this.#delayed.delete(count);
    if (receiver?.delayed?.delete(count) === true && receiver.delayed.size === 0) receiver.delayed = null;
    return timer !== undefined && this.#scheduler.timers.cancel(timer);
  }
}
