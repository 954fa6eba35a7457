/**
 * Admission control: limits the operations and bytes that a proposer has in flight. Without a limit, a large burst
 * would delay its own replies until all of it is retransmitted. Other operations wait in a backlog, where their
 * timeouts keep running.
 *
 * The size of a reply is estimated from recent replies. A voter also looks the value up in its own table. A non-voting
 * node has no table, so it starts a burst of reads with only a few of them.
 */
import { Fifo, FifoSet } from '../../runtime/internal.ts';
import { KeyMap } from '../key-map.ts';
import { valueBytes } from '../key.ts';
import type { Acceptor } from '../paxos/acceptor.ts';
import type { Outcome } from '../paxos/decide.ts';
import type { Operation } from '../paxos/operation.ts';

/** The most operations in flight. Background work stays below this limit, to leave capacity for callers. */
export const IN_FLIGHT_MAX = 256;
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024;
const FIRST_READS = 32;
/** A burst of reads counts as ongoing for this long. */
const BURST_MS = 1000;
const RECORDED_BYTES_MIN = 1024;
/** The replies to an abandoned operation count as lost after this time. */
const LOST_MS = 500;

const sizes: WeakMap<Operation, number> = new WeakMap();

/** Records the size of the largest value that the operation reads or writes. Small values are not recorded. */
export function sized(operation: Operation, bytes: number): Operation {
  if (bytes >= RECORDED_BYTES_MIN && bytes > sizeOf(operation)) sizes.set(operation, bytes);
  return operation;
}

export function sizeOf(operation: Operation): number {
  return sizes.get(operation) ?? 0;
}

/**
 * Estimates the cost of an operation. A key weighs more than a value, because it is also hashed and compared at each
 * step.
 */
function weightOf(operation: Operation): number {
  return sizeOf(operation) + 4 * operation.key.length;
}

export class Admission {
  readonly #hasQuorum: () => boolean;
  readonly #localAcceptor: () => Acceptor | null;
  readonly #waiting: Backlog<Operation> = new Backlog();
  #running = 0;
  #bytes = 0;
  #reads = 0;
  /** A moving average of the size of the values in replies. */
  #meanAnswerBytes = 0;
  /**
   * The reply bytes since the last tick. This limits a cluster of one, which replies at once and has little in flight.
   */
  #answeredBytes = 0;
  #burstUntilMs = -Infinity;
  /** The abandoned operations whose messages are still in flight, by round, oldest first. */
  readonly #abandoned: Map<number, { readonly bytes: number; readonly untilMs: number }> = new Map();
  #abandonedBytes = 0;

  /** Without a quorum there is no limit, because nothing is sent and every operation is answered at once. */
  constructor(hasQuorum: () => boolean, localAcceptor: () => Acceptor | null = () => null) {
    this.#localAcceptor = localAcceptor;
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
    const isAdmitted = leads || operation.isUrgent || (this.#waiting.size === 0 && this.#hasCapacity(operation, nowMs));
    if (isAdmitted) this.#admit(operation);
    else this.#waiting.add(operation);
    return isAdmitted;
  }

  /** Called when an admitted operation has finished. */
  leave(operation: Operation, outcome: Outcome, nowMs: number): void {
    this.#running -= 1;
    this.#bytes -= weightOf(operation);
    if (operation.kind === 'read' && this.#reads-- >= FIRST_READS) this.#burstUntilMs = nowMs + BURST_MS;
    if (outcome.kind === 'no_quorum' || outcome.kind === 'unknown') this.#abandon(operation, nowMs);
    if (outcome.kind !== 'ok') return;
    const bytes = valueBytes(outcome.cell);
    this.#meanAnswerBytes += (bytes - this.#meanAnswerBytes) / 8;
    if (bytes >= RECORDED_BYTES_MIN) this.#answeredBytes += bytes;
  }

  onTick(): void {
    this.#answeredBytes = 0;
  }

  /** Keeps the capacity reserved. Otherwise a backlog whose operations time out in order would be sent in full. */
  #abandon(operation: Operation, nowMs: number): void {
    this.#waiting.onAbandoned();
    const bytes = Math.max(weightOf(operation), Math.floor(this.#meanAnswerBytes));
    const { round } = operation.ballot;
    if (bytes < RECORDED_BYTES_MIN || this.#abandoned.has(round) || !this.#hasQuorum()) return;
    this.#abandoned.set(round, { bytes, untilMs: nowMs + LOST_MS });
    this.#abandonedBytes += bytes;
  }

  /** Called for each reply. Returns true if the reply frees the capacity of an abandoned operation. */
  onReply(round: number): boolean {
    if (this.#abandonedBytes === 0) return false;
    this.#abandonedBytes -= this.#abandoned.get(round)?.bytes ?? 0;
    return this.#abandoned.delete(round);
  }

  #expireAbandoned(nowMs: number): void {
    for (const [round, { untilMs }] of this.#abandoned) {
      if (untilMs > nowMs) return;
      this.onReply(round);
    }
  }

  next(nowMs: number): Operation | null {
    const { next } = this.#waiting;
    if (next === undefined || !this.#hasCapacity(next, nowMs)) return null;
    this.#waiting.serve(next);
    this.#admit(next);
    return next;
  }

  /** Removes a waiting operation. Returns false if the operation was not waiting. */
  remove(operation: Operation): boolean {
    return this.#waiting.delete(operation);
  }

  #hasCapacity({ kind }: Operation, nowMs: number): boolean {
    const isEarly =
      kind === 'read' && this.#reads >= FIRST_READS && nowMs >= this.#burstUntilMs && this.#localAcceptor() === null;
    if (this.#abandonedBytes > 0) this.#expireAbandoned(nowMs);
    const bytes =
      this.#abandonedBytes + Math.max(this.#bytes, this.#running * this.#meanAnswerBytes, this.#answeredBytes);
    return (this.#running < IN_FLIGHT_MAX && bytes < IN_FLIGHT_BYTES_MAX && !isEarly) || !this.#hasQuorum();
  }

  #admit(operation: Operation): void {
    this.#running += 1;
    if (operation.kind === 'read') this.#reads += 1;
    sized(operation, valueBytes(this.#localAcceptor()?.keys.get(operation.key)?.cell));
    this.#bytes += weightOf(operation);
  }
}

const NEWEST_PER_ABANDONED = 7;
/** This limit restores FIFO order soon after an overload has ended. */
const ABANDONED_MAX = 64;

type Item = Pick<Operation, 'kind' | 'key'>;

/** Finds the newest waiting item. It may still contain items that have left the backlog. */
class Stack<T extends Item> {
  readonly #items: T[] = [];
  readonly #writes: Map<string, Fifo<T>> = new KeyMap();
  /** The number of items ever pushed. */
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

  /** Returns the newest waiting item, or the oldest waiting write of that item's key. */
  next(waiting: ReadonlySet<T>): T | undefined {
    const items = this.#items;
    while (items.length > 0 && !waiting.has(items.at(-1) as T)) items.pop();
    const newest = items.at(-1);
    const writes = newest && this.#writes.get(newest.key);
    while (writes?.first !== undefined && !waiting.has(writes.first)) writes.shift();
    return writes?.first ?? newest;
  }
}

/**
 * A queue that makes progress under overload. In FIFO order, each operation would start just before its caller times
 * out, and none would finish. So for each operation that was started and then abandoned, a few of the newest go first
 * (adaptive LIFO: Maurer, "Fail at Scale", 2015). This also works for callers that have a signal instead of a deadline,
 * and the oldest operations still get turns. No operation overtakes a write of its own key.
 */
export class Backlog<T extends Item> extends FifoSet<T> {
  /** Created when the newest item is first needed. */
  #stack: Stack<T> | null = null;
  #abandonedCount = 0;
  #turnsOfNewest = 0;

  override add(item: T): this {
    this.#stack?.push(item);
    return super.add(item);
  }

  override delete(item: T): boolean {
    const wasWaiting = super.delete(item);
    if (this.#stack !== null && this.#stack.count > 2 * this.size) this.#stack = null;
    if (this.size === 0) this.#abandonedCount = this.#turnsOfNewest = 0;
    return wasWaiting;
  }

  /** Called when an operation was abandoned after it had started. */
  onAbandoned(): void {
    if (this.size > 0 && this.#abandonedCount < ABANDONED_MAX) this.#abandonedCount += 1;
  }

  /** The item to serve next. */
  get next(): T | undefined {
    return this.#turnsOfNewest === 0 ? this.first : (this.#stack ??= new Stack(this)).next(this);
  }

  /** Removes the item that `next` returned. */
  serve(item: T): void {
    if (this.#turnsOfNewest > 0) this.#turnsOfNewest -= 1;
    else if (this.#abandonedCount > 0) {
      this.#abandonedCount -= 1;
      this.#turnsOfNewest = NEWEST_PER_ABANDONED;
    }
    this.delete(item);
  }
}
