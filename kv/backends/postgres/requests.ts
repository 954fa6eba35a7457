/** The requests that wait on one lane, with one timer for all of their deadlines. */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import type { SortKey } from '../../order.ts';
import type { RegisterKey, RegisterState, Swapped } from '../registers.ts';
import { ROWS_MAX, type PageRequest, type Row, type Write } from './exchange.ts';

export interface Limits {
  readonly deadlineMs: number;
  readonly isUrgent: boolean;
}

export interface Request<Input, Output> extends Limits {
  readonly input: Input;
  resolve(output: Output): void;
  reject(error: Error): void;
}

/** The result is null if the write was not applied, and the state of the register is not known. */
export type WriteRequest = Request<Write, Swapped | null>;
export type ReadRequest = Request<{ readonly id: SortKey; readonly key: RegisterKey }, RegisterState>;
export type RowsRequest = Request<PageRequest, readonly Row[]>;

const BATCH_BYTES = 1 << 20;
const PAGES_MAX = 64;
/** The tombstone of a bucket's key and a lease are smaller. */
const SMALL_BYTES = 512;

/** Whether a write may add a row or a large value. Other writes usually fit into the free part of their page. */
export function needsRoom({ bytes, expected }: Write): boolean {
  return bytes !== null && (expected <= 0 || bytes.length > SMALL_BYTES);
}

export class Requests {
  /** A request stays in its set until it is settled. */
  readonly writes: Set<WriteRequest> = new Set();
  readonly reads: Set<ReadRequest> = new Set();
  readonly pages: Set<RowsRequest> = new Set();
  readonly #env: Env;
  readonly #errorFor: (request: object) => Error;
  #timer: TimerHandle | null = null;
  #timerAtMs = Infinity;

  constructor(env: Env, errorFor: (request: object) => Error) {
    this.#env = env;
    this.#errorFor = errorFor;
  }

  add<Input, Output>(
    queue: Set<Request<Input, Output>>,
    input: Input,
    { deadlineMs, isUrgent }: Limits,
  ): Promise<Output> {
    this.#arm(deadlineMs);
    return new Promise((resolve, reject) => queue.add({ input, deadlineMs, isUrgent, resolve, reject }));
  }

  /** The oldest writes that fit into a batch, one per register, in the order of their ids. */
  nextWrites(mayGrow: boolean): WriteRequest[] {
    const taken = new Map<SortKey, WriteRequest>();
    let bytes = 0;
    for (const request of this.writes) {
      if (taken.size >= ROWS_MAX || bytes >= BATCH_BYTES) break;
      const { id, key, bytes: value } = request.input;
      if (taken.has(id) || (!mayGrow && needsRoom(request.input))) continue;
      taken.set(id, request);
      bytes += key.length + (value?.length ?? 0);
    }
    return [...taken.values()].sort((a, b) => (a.input.id < b.input.id ? -1 : 1));
  }

  /** The urgent reads, followed by the oldest others. */
  nextReads(): ReadRequest[] {
    const all = [...this.reads];
    if (all.length <= ROWS_MAX) return all;
    return all.filter(({ isUrgent }, i) => isUrgent || i < ROWS_MAX);
  }

  nextPages(): RowsRequest[] {
    return [...this.pages].slice(0, PAGES_MAX);
  }

  /** Rejects the requests of a set that match. */
  fail<R extends Request<unknown, never>>(queue: Set<R>, matches: (request: R) => boolean = () => true): void {
    for (const request of queue) if (matches(request) && queue.delete(request)) request.reject(this.#errorFor(request));
  }

  failAll(): void {
    this.#expire(Infinity);
  }

  #expire(nowMs: number): void {
    this.#timer?.cancel();
    this.#timerAtMs = Infinity;
    let nextMs = Infinity;
    const isLate = ({ deadlineMs }: Limits): boolean => {
      if (deadlineMs > nowMs) nextMs = Math.min(nextMs, deadlineMs);
      return deadlineMs <= nowMs;
    };
    this.fail(this.writes, isLate);
    this.fail(this.reads, isLate);
    this.fail(this.pages, isLate);
    this.#arm(nextMs);
  }

  #arm(atMs: number): void {
    if (atMs >= this.#timerAtMs) return;
    const env = this.#env;
    this.#timer?.cancel();
    this.#timerAtMs = atMs;
    this.#timer = env.setTimer(Math.max(1, atMs - env.now()), () => this.#expire(env.now()), true);
  }
}
