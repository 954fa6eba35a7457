/**
 * How much a proposer has under way. A burst of thousands of operations, or of large values, would else wait for its
 * own answers so long that all of it is sent again and again; so the others wait here (backlog.ts), and their time
 * runs. Answers are taken to be about as large as the last ones. What a read or a promise brings a member sees in its
 * own table; a node without one begins a burst of reads with a few.
 */
import { Fifo, Line } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { valueBytes } from '../key.ts';
import type { Acceptor } from '../paxos/acceptor.ts';
import type { Outcome } from '../paxos/decide.ts';
import type { Operation } from '../paxos/operation.ts';

/** So many operations at a time. Whoever has masses of them leaves room for others. */
export const AT_ONCE = 256;
const BYTES_AT_ONCE = 4 * 1024 * 1024;
const FIRST_READS = 32;
/** For so long a burst of reads is taken for one that goes on. */
const BURST_MS = 1000;
const NOTED_BYTES = 1024;
/** Replies to what was given up that take longer count as lost. */
const LOST_MS = 500;

const sizes: WeakMap<Operation, number> = new WeakMap();

/** Notes how large the largest value is that it writes or reads: many small ones cost little. */
export function sized(operation: Operation, bytes: number): Operation {
  if (bytes >= NOTED_BYTES && bytes > sizeOf(operation)) sizes.set(operation, bytes);
  return operation;
}

export function sizeOf(operation: Operation): number {
  return sizes.get(operation) ?? 0;
}

/** A value is copied, a key is also hashed and compared at each step. */
function weightOf(operation: Operation): number {
  return sizeOf(operation) + 4 * operation.key.length;
}

export class Admission {
  readonly #hasQuorum: () => boolean;
  readonly #own: () => Acceptor | null;
  readonly #waiting: Backlog<Operation> = new Backlog();
  #running = 0;
  #bytes = 0;
  #reads = 0;
  /** A moving average. */
  #meanAnswerBytes = 0;
  /** Since the last tick. A member that is a quorum by itself answers at once, and never has much under way. */
  #answeredBytes = 0;
  #burstUntilMs = -Infinity;
  /** By round, what was given up and is still on its way, the oldest first. */
  readonly #givenUp: Map<number, { readonly bytes: number; readonly untilMs: number }> = new Map();
  #givenUpBytes = 0;

  /** Without a quorum nothing is sent, and all are answered at once. */
  constructor(hasQuorum: () => boolean, own: () => Acceptor | null = () => null) {
    this.#own = own;
    this.#hasQuorum = hasQuorum;
  }

  get waiting(): ReadonlySet<Operation> {
    return this.#waiting;
  }

  /**
   * Whether the operation may begin now. Otherwise `next` returns it later. An urgent operation never waits, and
   * neither does one that `leads` the contenders for its key.
   */
  enter(operation: Operation, nowMs: number, leads = false): boolean {
    const isAdmitted = leads || operation.isUrgent || (this.#waiting.size === 0 && this.#hasRoom(operation, nowMs));
    if (isAdmitted) this.#admit(operation);
    else this.#waiting.add(operation);
    return isAdmitted;
  }

  /** One that had begun has its answer. */
  leave(operation: Operation, outcome: Outcome, nowMs: number): void {
    this.#running -= 1;
    this.#bytes -= weightOf(operation);
    if (operation.kind === 'read' && this.#reads-- >= FIRST_READS) this.#burstUntilMs = nowMs + BURST_MS;
    if (outcome.kind === 'no_quorum' || outcome.kind === 'unknown') this.#giveUp(operation, nowMs);
    if (outcome.kind !== 'ok') return;
    const bytes = valueBytes(outcome.cell);
    this.#meanAnswerBytes += (bytes - this.#meanAnswerBytes) / 8;
    if (bytes >= NOTED_BYTES) this.#answeredBytes += bytes;
  }

  onTick(): void {
    this.#answeredBytes = 0;
  }

  /** Were its room free at once, a line that is given up from its head on would all be sent. */
  #giveUp(operation: Operation, nowMs: number): void {
    this.#waiting.onInVain();
    const bytes = Math.max(weightOf(operation), Math.floor(this.#meanAnswerBytes));
    const { round } = operation.ballot;
    if (bytes < NOTED_BYTES || this.#givenUp.has(round) || !this.#hasQuorum()) return;
    this.#givenUp.set(round, { bytes, untilMs: nowMs + LOST_MS });
    this.#givenUpBytes += bytes;
  }

  /** A reply has come. True: it was given up, and its room is free now. */
  onHeard(round: number): boolean {
    if (this.#givenUpBytes === 0) return false;
    this.#givenUpBytes -= this.#givenUp.get(round)?.bytes ?? 0;
    return this.#givenUp.delete(round);
  }

  #forgetLost(nowMs: number): void {
    for (const [round, { untilMs }] of this.#givenUp) {
      if (untilMs > nowMs) return;
      this.onHeard(round);
    }
  }

  next(nowMs: number): Operation | null {
    const { next } = this.#waiting;
    if (next === undefined || !this.#hasRoom(next, nowMs)) return null;
    this.#waiting.serve(next);
    this.#admit(next);
    return next;
  }

  /** Takes out one that waits; false when it does not. */
  remove(operation: Operation): boolean {
    return this.#waiting.delete(operation);
  }

  #hasRoom({ kind }: Operation, nowMs: number): boolean {
    const isEarly =
      kind === 'read' && this.#reads >= FIRST_READS && nowMs >= this.#burstUntilMs && this.#own() === null;
    if (this.#givenUpBytes > 0) this.#forgetLost(nowMs);
    const bytes =
      this.#givenUpBytes + Math.max(this.#bytes, this.#running * this.#meanAnswerBytes, this.#answeredBytes);
    return (this.#running < AT_ONCE && bytes < BYTES_AT_ONCE && !isEarly) || !this.#hasQuorum();
  }

  #admit(operation: Operation): void {
    this.#running += 1;
    if (operation.kind === 'read') this.#reads += 1;
    sized(operation, valueBytes(this.#own()?.keys.get(operation.key)?.cell));
    this.#bytes += weightOf(operation);
  }
}

const NEWEST_FOR_EACH = 7;
/** So that the order is soon back when the overload is over. */
const IN_VAIN_MAX = 64;

type Item = Pick<Operation, 'kind' | 'key'>;

/** The way to the newest. It may have some that have left. */
class Stack<T extends Item> {
  readonly #items: T[] = [];
  readonly #writes: Map<string, Fifo<T>> = new KeyMap();
  /** Of all that it ever had. */
  count = 0;

  constructor(items: Iterable<T>) {
    for (const item of items) this.push(item);
  }

  push(item: T): void {
    this.count += 1;
    this.#items.push(item);
    if (item.kind === 'read') return;
    const writes = this.#writes.get(item.key) ?? new Fifo();
    writes.push(item);
    this.#writes.set(item.key, writes);
  }

  /** The newest of those, or the first write of its key. */
  next(waiting: ReadonlySet<T>): T | undefined {
    const items = this.#items;
    while (items.length > 0 && !waiting.has(items.at(-1) as T)) items.pop();
    const newest = items.at(-1);
    const writes = newest && this.#writes.get(newest.key);
    while (writes?.first !== undefined && !waiting.has(writes.first)) writes.shift();
    return writes?.first ?? newest;
  }
}

export class Backlog<T extends Item> extends Line<T> {
  /** Null until the newest is asked for. */
  #stack: Stack<T> | null = null;
  #inVain = 0;
  #turnsOfNewest = 0;

  override add(item: T): this {
    this.#stack?.push(item);
    return super.add(item);
  }

  override delete(item: T): boolean {
    const wasThere = super.delete(item);
    if (this.#stack !== null && this.#stack.count > 2 * this.size) this.#stack = null;
    if (this.size === 0) this.#inVain = this.#turnsOfNewest = 0;
    return wasThere;
  }

  /** One that had begun was given up. */
  onInVain(): void {
    if (this.size > 0 && this.#inVain < IN_VAIN_MAX) this.#inVain += 1;
  }

  /** Whose turn it is. */
  get next(): T | undefined {
    return this.#turnsOfNewest === 0 ? this.first : (this.#stack ??= new Stack(this)).next(this);
  }

  /** `next` has its turn. */
  serve(item: T): void {
    if (this.#turnsOfNewest > 0) this.#turnsOfNewest -= 1;
    else if (this.#inVain > 0) {
      this.#inVain -= 1;
      this.#turnsOfNewest = NEWEST_FOR_EACH;
    }
    this.delete(item);
  }
}
