/**
 * The timers of a thread. A heap holds the distinct deadlines in milliseconds, each deadline has a list of timers, and
 * one `Env` timer serves them all. Canceling is O(1), and so is adding to an existing deadline, so every call can
 * afford a timeout.
 */
import { TIMER_DELAY_MAX_MS, type Env, type TimerHandle } from '../env.ts';

/** A timer in a `TimerQueue`. The timers of one millisecond form a circular list, in order of creation. */
export class Timer {
  readonly at: number;
  /** Null if the timer has fired or was canceled, and for the head of a list. */
  fire: (() => void) | null;
  previous: Timer = this;
  next: Timer = this;

  constructor(at: number, fire: (() => void) | null) {
    this.at = at;
    this.fire = fire;
  }
}

/** The number of empty slots that may accumulate before a sweep is worth its cost. */
const EMPTY_SLOTS = 1024;
/** A timer that fires later than this indicates that the thread was busy. */
const LATE_MS = 5;

export class TimerQueue {
  readonly #env: Env;
  readonly #slots = new Map<number, Timer>();
  #heap: number[] = [];
  #count = 0;
  #armed: TimerHandle | null = null;
  #armedFor = Infinity;

  constructor(env: Env) {
    this.#env = env;
  }

  /** Calls `fire` once, `delayMs` from now or a little later. */
  add(delayMs: number, fire: () => void): Timer {
    const at = Math.ceil(this.#env.now() + Math.max(0, delayMs));
    let slot = this.#slots.get(at);
    if (slot === undefined) {
      if (this.#slots.size > 2 * this.#count + EMPTY_SLOTS) this.#dropAllEmpty();
      slot = new Timer(at, null);
      this.#slots.set(at, slot);
      this.#push(at);
      if (at < this.#armedFor) this.#arm(at);
    }
    const timer = new Timer(at, fire);
    timer.previous = slot.previous;
    timer.next = slot;
    slot.previous.next = timer;
    slot.previous = timer;
    this.#count += 1;
    return timer;
  }

  /** Returns the remaining milliseconds, or false if the timer has already fired or was canceled. */
  cancel(timer: Timer): number | false {
    return this.drop(timer) ? Math.max(0, Math.floor(timer.at - this.#env.now())) : false;
  }

  /** Like `cancel`, but does not read the clock. */
  drop(timer: Timer): boolean {
    if (timer.fire === null) return false;
    timer.previous.next = timer.next;
    timer.next.previous = timer.previous;
    timer.previous = timer.next = timer;
    timer.fire = null;
    this.#count -= 1;
    return true;
  }

  stop(): void {
    this.#armed?.cancel();
    this.#armed = null;
    this.#armedFor = Infinity;
    this.#slots.clear();
    this.#heap.length = 0;
  }

  #arm(at: number): void {
    this.#armed?.cancel();
    this.#armedFor = at;
    const delayMs = Math.min(TIMER_DELAY_MAX_MS, Math.max(0, at - this.#env.now()));
    this.#armed = this.#env.setTimer(delayMs, () => {
      const now = this.#env.now();
      // Node.js runs timers before I/O. Yield first, or a reply that arrived in time while the thread was busy would
      // lose to its timeout.
      if (now - at > LATE_MS) this.#env.yieldTurn(() => this.#run(now));
      else this.#run(now);
    });
  }

  #run(now: number): void {
    this.#armed = null;
    this.#armedFor = Infinity;
    while (this.#heap.length > 0 && (this.#heap[0] as number) <= now) {
      const at = this.#pop();
      const slot = this.#slots.get(at) as Timer;
      this.#slots.delete(at);
      while (!isEmpty(slot)) {
        const { fire } = slot.next;
        this.drop(slot.next);
        fire?.();
      }
    }
    this.#dropEmpty();
    const next = this.#heap[0];
    if (next !== undefined && next < this.#armedFor) this.#arm(next);
  }

  /** Drops empty slots from the top of the heap, so that canceled timers do not wake the thread. */
  #dropEmpty(): void {
    while (this.#heap.length > 0 && isEmpty(this.#slots.get(this.#heap[0] as number) as Timer)) {
      this.#slots.delete(this.#pop());
    }
  }

  /** Drops all empty slots. Those behind a distant timer would otherwise stay in the heap until it fires. */
  #dropAllEmpty(): void {
    for (const [at, slot] of this.#slots) if (isEmpty(slot)) this.#slots.delete(at);
    this.#heap = [...this.#slots.keys()].sort((a, b) => a - b);
  }

  #push(at: number): void {
    const heap = this.#heap;
    let i = heap.length;
    heap.push(at);
    while (i > 0) {
      const parent = (i - 1) >> 1;
      if ((heap[parent] as number) <= at) break;
      heap[i] = heap[parent] as number;
      i = parent;
    }
    heap[i] = at;
  }

  #pop(): number {
    const heap = this.#heap;
    const top = heap[0] as number;
    const last = heap.pop() as number;
    if (heap.length === 0) return top;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && (heap[child + 1] as number) < (heap[child] as number)) child += 1;
      if ((heap[child] as number) >= last) break;
      heap[i] = heap[child] as number;
      i = child;
    }
    heap[i] = last;
    return top;
  }
}

const isEmpty = (slot: Timer): boolean => slot.next === slot;
