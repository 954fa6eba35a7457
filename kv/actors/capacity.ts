/** Bounds the memory that the actors of all types take on one thread, as shares of its heap. */
import type { Env, TimerHandle } from '../../runtime/index.ts';
import { Fifo, FifoSet, HEAP_BYTES_MAX, type Scheduler } from '../../runtime/internal.ts';
import { VALUE_BYTES_MAX } from '../key.ts';
import type { ActorRequest } from './call.ts';

/** Estimates of the heap that a call and an active actor take without their data. */
const CALL_BYTES = 1536;
const ACTOR_BYTES = 8192;
/** Decoded objects take several times as much as their encoding, which an actor also keeps. */
const DECODED_TIMES = 12;
const LOADS_MAX = 512;
const RESERVE_TIMES = 1.8;
const STALL_MS = 1000;

/** The calls that a thread has sent, or those that it has accepted. */
export class CallBudget {
  #bytesLeft: number;

  constructor(bytes: number) {
    this.#bytesLeft = bytes;
  }

  get isExhausted(): boolean {
    return this.#bytesLeft <= 0;
  }

  take(call: ActorRequest): void {
    this.#bytesLeft -= bytesOf(call);
  }

  giveBack(call: ActorRequest): void {
    this.#bytesLeft += bytesOf(call);
  }
}

function bytesOf({ key, args }: ActorRequest): number {
  return CALL_BYTES + key.length + args.length;
}

export interface Resident {
  /** It has running tasks or read-only calls, which may take minutes. It reports its size when they end. */
  readonly isPinned: boolean;
  /** Makes the actor finish its calls and leave memory. */
  retire(): void;
}

/** An actor that waits for room. */
export interface Applicant {
  /** Begins to load the actor, and returns what identifies that in `onLoaded`. Returns null if it has already begun. */
  activate(): object | null;
  refuse(): void;
}

/**
 * Beyond the limit, actors are put to sleep, and new ones wait. The actors in memory may be waiting for those, so there
 * is a reserve. It admits nested calls at once, and all others if no actor has left for a while. If the reserve is used
 * up too, the calls that wait are refused.
 */
export class Capacity {
  readonly sent: CallBudget;
  readonly accepted: CallBudget;
  readonly #env: Env;
  readonly #bytesMax: number;
  readonly #loadsMax: number;
  readonly #sizes = new Map<Resident, number>();
  /** The actors that are not retiring, the least recently called first. */
  readonly #staying = new FifoSet<Resident>();
  /** The actors whose turn to leave has come while they were pinned. Their bytes count as staying. */
  readonly #pinned = new Set<Resident>();
  readonly #waiting = new Fifo<Applicant>();
  readonly #nested = new Fifo<Applicant>();
  readonly #loading = new Set<object>();
  #bytes = 0;
  #stayingBytes = 0;
  #stall: TimerHandle | 'stalled' | null = null;

  constructor(env: Env, heapBytes: number) {
    this.sent = new CallBudget(heapBytes / 8);
    this.accepted = new CallBudget(heapBytes / 8);
    this.#env = env;
    this.#bytesMax = heapBytes / 4;
    // The size of an actor is unknown until it has been loaded.
    this.#loadsMax = Math.min(LOADS_MAX, Math.ceil(heapBytes / 16 / VALUE_BYTES_MAX));
  }

  admit(applicant: Applicant, isNested: boolean): void {
    (isNested ? this.#nested : this.#waiting).push(applicant);
    this.#balance();
  }

  /** The next actor is admitted only when this one has reported its size. */
  onLoaded(loading: object, actor: Resident | null): void {
    this.#loading.delete(loading);
    if (actor === null) return this.#balance();
    this.#sizes.set(actor, 0);
    this.#loading.add(actor);
    this.#staying.add(actor);
  }

  /** Records the size of an actor after it has been loaded, and whenever it has been used. */
  onUsed(actor: Resident, stateBytes: number, resultBytes: number): void {
    const before = this.#sizes.get(actor);
    if (before === undefined) return;
    const bytes = ACTOR_BYTES + DECODED_TIMES * stateBytes + 2 * resultBytes;
    this.#sizes.set(actor, bytes);
    this.#bytes += bytes - before;
    this.#loading.delete(actor);
    if (this.#staying.delete(actor) || this.#pinned.delete(actor)) {
      this.#staying.add(actor);
      this.#stayingBytes += bytes - before;
    }
    this.#balance();
  }

  onEnded(actor: Resident): void {
    const bytes = this.#sizes.get(actor) ?? 0;
    this.#sizes.delete(actor);
    this.#bytes -= bytes;
    this.#loading.delete(actor);
    if (this.#staying.delete(actor) || this.#pinned.delete(actor)) this.#stayingBytes -= bytes;
    if (this.#stall !== 'stalled') this.#stall?.cancel();
    if (this.#stall !== 'stalled' || this.#bytes < this.#bytesMax) this.#stall = null;
    this.#balance();
  }

  #nextAdmitted(): Applicant | undefined {
    const next = (): Applicant | undefined => this.#nested.shift() ?? this.#waiting.shift();
    if (this.#bytes < this.#bytesMax) return this.#loading.size < this.#loadsMax ? next() : undefined;
    if (this.#loading.size > 0) return undefined;
    const onStall = (): void => ((this.#stall = 'stalled'), this.#balance());
    const isStalled = (this.#stall ??= this.#env.setTimer(STALL_MS, onStall, true)) === 'stalled';
    if (this.#bytes < RESERVE_TIMES * this.#bytesMax) return isStalled ? next() : this.#nested.shift();
    for (let applicant; isStalled && (applicant = next()) !== undefined;) applicant.refuse();
    return undefined;
  }

  #balance(): void {
    for (let applicant; (applicant = this.#nextAdmitted()) !== undefined;) {
      const loading = applicant.activate();
      if (loading !== null) this.#loading.add(loading);
    }
    // Eviction begins before the limit, so that new actors need not wait for commits.
    for (let oldest; this.#stayingBytes > 0.9 * this.#bytesMax && (oldest = this.#staying.first) !== undefined;) {
      this.#staying.delete(oldest);
      if (oldest.isPinned) this.#pinned.add(oldest);
      else {
        this.#stayingBytes -= this.#sizes.get(oldest) ?? 0;
        oldest.retire();
      }
    }
  }
}

const capacities: WeakMap<Scheduler, Capacity> = new WeakMap();

export function capacityAt(at: Scheduler): Capacity {
  const capacity = capacities.get(at) ?? new Capacity(at.env, HEAP_BYTES_MAX);
  capacities.set(at, capacity);
  return capacity;
}
