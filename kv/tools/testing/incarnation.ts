/**
 * One incarnation of a node on a simulated machine: its `Env`, and the ways in which it ends or pauses. After it has
 * ended, none of its code runs and none of its pending I/O takes effect.
 */
import { AsyncResource } from 'node:async_hooks';
import type { Env, Directory, TimerHandle } from '../../../runtime/index.ts';
import type { VirtualClock } from './virtual-clock.ts';
import { FaultyDisk } from './faulty-disk.ts';
import type { Journal } from './journal.ts';
import { Random } from './random.ts';

/** A request for this many random bytes is a nonce. Nonces have their own stream, so they do not shift other draws. */
const NONCE_BYTES = 32;

/** The shortest timer delay. A delay too small to advance the clock could repeat forever at the same time. */
const DELAY_MS_MIN = 0.001;
const FREE_TURNS = 200;
const NO_TIMER: TimerHandle = { cancel: () => undefined };

/** A simulated machine. Its disk and its clock outlive the OS processes that run on it. */
export interface Machine {
  readonly name: string;
  readonly place: number;
  /** The simulated directories, by path. Clearing the map replaces the disk with an empty one. */
  readonly directories: Map<string, FaultyDisk>;
  /** The disk is full while this count of faults is above 0. */
  fullDisk: number;
  /** The disk hangs until this time, and then completes its pending operations. */
  diskBackMs: number;
  /** The offset of the system clock from the true time. */
  skewMs: number;
  /** The rate of the machine's clocks relative to the true time. */
  readonly rate: number;
  /** Timers fire only at multiples of this interval, as on a busy machine. With 0, they fire on time. */
  readonly lateMs: number;
}

export interface IncarnationOptions {
  readonly machine: Machine;
  readonly clockwork: VirtualClock;
  readonly journal: Journal;
  readonly seed: number;
  /** Draws the latency of a disk write. */
  readonly saveMs: () => number;
}

export class Incarnation {
  readonly machine: Machine;
  readonly env: Env;
  /** The number of pending timers that would keep the OS process alive. */
  timers = 0;
  isOver = false;
  /** When the last pause ended, and whether the whole machine was suspended. */
  woke: { readonly atMs: number; readonly wasAsleep: boolean } = { atMs: -Infinity, wasAsleep: false };
  #isFrozen = false;
  #turnsInRow = 0;
  #turnDueMs = 0;
  /** The total time for which the machine was suspended. Only the system clock advances during a suspension. */
  #sleptMs = 0;
  #asleepSinceMs: number | null = null;
  readonly #options: IncarnationOptions;
  readonly #random: Random;
  #held: (() => void)[] = [];
  readonly #atEnd: (() => void)[] = [];

  constructor(options: IncarnationOptions) {
    this.#options = options;
    this.machine = options.machine;
    this.#random = new Random(options.seed);
    this.env = this.#createEnv();
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  /** Runs `fn` after a delay, subject to the rules of `do`. */
  after(delayMs: number, what: string, fn: () => void): void {
    this.#options.clockwork.after(delayMs, () => this.do(what, fn));
  }

  /** Runs `fn` now. It is postponed while the incarnation is paused, and dropped if the incarnation has ended. */
  do(what: string, fn: () => void): void {
    if (this.isOver) return;
    if (this.#isFrozen) {
      this.#held.push(() => this.do(what, fn));
      return;
    }
    const { clockwork, journal } = this.#options;
    if (what !== '') journal.note(clockwork.nowMs, this.machine.place, what);
    fn();
  }

  freeze(isAsleep = false): void {
    this.#isFrozen = true;
    if (isAsleep) this.#asleepSinceMs = this.#options.clockwork.nowMs;
  }

  thaw(): void {
    if (!this.#isFrozen) return;
    const { nowMs } = this.#options.clockwork;
    const sinceMs = this.#asleepSinceMs;
    if (sinceMs !== null) this.#sleptMs += (nowMs - sinceMs) * this.machine.rate;
    this.woke = { atMs: nowMs, wasAsleep: sinceMs !== null };
    this.#asleepSinceMs = null;
    this.#isFrozen = false;
    const held = this.#held;
    this.#held = [];
    for (const fn of held) this.#options.clockwork.after(0, fn);
  }

  end(): void {
    this.isOver = true;
    this.#held = [];
    for (const fn of this.#atEnd) queueMicrotask(fn);
  }

  /** Runs `fn` when the incarnation ends. This releases cleanup code that would otherwise wait for a timer forever. */
  atEnd(fn: () => void): void {
    if (this.isOver) queueMicrotask(fn);
    else this.#atEnd.push(fn);
  }

  /** Creates the `Env`. As in Node.js, its callbacks run in the async context of the code that scheduled them. */
  #createEnv(): Env {
    const { clockwork, machine } = this.#options;
    const random = this.#random;
    const machineTime = (): number => clockwork.epochMs + Math.floor(clockwork.nowMs * machine.rate + machine.skewMs);
    const nonces = new Random(~this.#options.seed);
    return {
      now: () => this.#now(),
      systemTime: () => machineTime() + clockwork.aheadMs,
      machineTime,
      skippedMs: () => clockwork.aheadMs,
      random: () => random.precise(),
      randomBytes: (size) => Uint8Array.from({ length: size }, () => (size < NONCE_BYTES ? random : nonces).below(256)),
      setTimer: (delayMs, fn, unref = false) => this.#setTimer(delayMs, inContext(fn), unref || delayMs === 0 ? 0 : 1),
      yieldTurn: (fn) => this.after(this.#turnMs(), 'turn', inContext(fn)),
      defer: (fn) => queueMicrotask(() => this.isOver || fn()),
      endOfTurn: (fn) => clockwork.endOfTurn(inContext(() => this.isOver || fn())),
      directory: (path) => this.#directory(path),
      atEnd: (fn) => this.atEnd(fn),
      processors: 4,
    };
  }

  /** Event loop turns take no virtual time, until many follow each other: that may be a loop that waits for a timer. */
  #turnMs(): number {
    const { nowMs } = this.#options.clockwork;
    this.#turnsInRow = nowMs <= this.#turnDueMs ? this.#turnsInRow + 1 : 0;
    const delayMs = this.#turnsInRow < FREE_TURNS ? 0 : 1;
    this.#turnDueMs = nowMs + delayMs;
    return delayMs;
  }

  #directory(path: string): Directory {
    const { directories } = this.machine;
    const disk = directories.get(path) ?? new FaultyDisk(this.#random, () => this.machine.fullDisk > 0);
    directories.set(path, disk);
    return disk.open(
      () => new Promise<void>((resolve) => this.after(this.#hangMs() + this.#options.saveMs() / 4, '', resolve)),
    );
  }

  #hangMs(): number {
    return Math.max(0, this.machine.diskBackMs - this.#options.clockwork.nowMs);
  }

  #now(): number {
    const { clockwork, machine } = this.#options;
    return clockwork.nowMs * machine.rate - this.#sleptMs;
  }

  #setTimer(delayMs: number, fn: () => void, keeps: number): TimerHandle {
    if (this.isOver) return NO_TIMER;
    let isPending = true;
    this.timers += keeps;
    const settle = (): boolean => {
      if (!isPending) return false;
      isPending = false;
      this.timers -= keeps;
      return true;
    };
    const dueMs = this.#now() + delayMs;
    let sleptMs = this.#sleptMs;
    const wait = (ms: number): void => {
      this.#options.clockwork.after(this.#withTimerGranularity(Math.max(DELAY_MS_MIN, ms / this.machine.rate)), fire);
    };
    const fire = (): void => {
      if (!isPending || this.isOver) return;
      this.do('timer', () => {
        const restMs = this.#sleptMs === sleptMs ? 0 : dueMs - this.#now();
        sleptMs = this.#sleptMs;
        if (restMs > DELAY_MS_MIN) wait(restMs);
        else if (settle()) fn();
      });
    };
    wait(delayMs);
    return { cancel: () => void settle() };
  }

  #withTimerGranularity(delayMs: number): number {
    const { lateMs } = this.machine;
    const { nowMs } = this.#options.clockwork;
    return lateMs === 0 ? delayMs : Math.ceil((nowMs + delayMs) / lateMs) * lateMs - nowMs;
  }
}

/** Binds `fn` to the current async context. `AsyncResource.bind` is several times slower. */
function inContext(fn: () => void): () => void {
  const caller = new AsyncResource('quorate.simulated');
  return () => caller.runInAsyncScope(fn);
}
