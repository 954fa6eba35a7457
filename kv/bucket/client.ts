/**
 * Runs operations from a thread that does not run the bucket. One process per thread and bucket sends the requests of
 * an event loop turn as one message, and delivers the outcomes.
 *
 * Only a window of requests is sent at a time, so that neither the requests nor their replies can fill a heap. The
 * others wait here.
 *
 * The proposer enforces deadlines. If its thread is unresponsive, the client times the operation out after a grace
 * period. The client exits with the proposer. Writes that were already sent then have the outcome `lost`, and all other
 * operations have the outcome `ended`.
 */
import { isDown, type Pid, type Self, type TimerHandle } from '../../runtime/index.ts';
import { HEAP_BYTES_MAX, innerOf, TermWriter, type Scheduler } from '../../runtime/internal.ts';
import type { Operation } from '../paxos/operation.ts';
import { UNKNOWN } from '../paxos/decide.ts';
import { acceptorName, learnerName, proposerName, standInName } from './names.ts';
import { markInternal } from '../servers/processes.ts';
import { valueBytes } from '../key.ts';
import { Backlog } from './admission.ts';
import {
  ABSENT,
  cancelTerm,
  ENDED,
  isOutcomesTerm,
  LOST,
  pushRun,
  readOutcomes,
  runTerm,
  type OperationRequest,
  type Settle,
  type Settled,
} from './requests.ts';

/** How much longer than its deadline an operation waits for the thread of the proposer. */
const GRACE_MS = 1000;
const TICK_MS = 250;
const NO_CANCEL = (): void => undefined;
const NO_QUORUM: Settled = { kind: 'no_quorum' };
/** The window holds this many bytes of values, going by the size of recent ones. */
const WINDOW_BYTES = Math.min(HEAP_BYTES_MAX / 8, 128 * 1024 * 1024);
const VALUE_BYTES_FIRST = 256 * 1024;
const VALUE_BYTES_MIN = 32 * 1024;
const VALUE_BYTES_DECAY = 63 / 64;

interface Waiting extends Pick<Operation, 'kind' | 'key'> {
  readonly id: number;
  readonly request: OperationRequest;
  readonly isCancellable: boolean;
  readonly settle: Settle;
  readonly untilMs: number;
  /**
   * The remaining grace period, in timer ticks. Elapsed time would be misleading if this thread was the one that was
   * blocked, because the outcome may already be waiting in its queue.
   */
  graceTicksLeft: number;
}

/** Cancels an operation. Its outcome is still delivered. */
export type Cancel = () => void;

const clients: WeakMap<Scheduler, Map<string, StoreClient>> = new WeakMap();

/** Sends an operation to the bucket's proposer on this node. The outcome is `ended` if the proposer is not running. */
export function runOnProposerThread(
  scheduler: Scheduler,
  bucket: string,
  request: OperationRequest,
  isCancellable: boolean,
  settle: Settle,
): Cancel {
  const client = clientOf(scheduler, bucket);
  if (client === null) {
    settle(ABSENT);
    return NO_CANCEL;
  }
  const id = client.run(request, isCancellable, settle);
  return isCancellable ? () => client.cancel(id) : NO_CANCEL;
}

/**
 * Whether this node runs the bucket. Any of its processes counts, because each may be missing briefly during a restart.
 */
export function isBucketRunning(scheduler: Scheduler, bucket: string): boolean {
  const names = [proposerName(bucket), acceptorName(bucket), learnerName(bucket), standInName(bucket)];
  return names.some((name) => scheduler.whereis(name) !== undefined);
}

/** Returns this thread's client for a bucket, or null if the bucket's proposer is not running. */
function clientOf(scheduler: Scheduler, bucket: string): StoreClient | null {
  let known = clients.get(scheduler);
  if (known === undefined) clients.set(scheduler, (known = new Map()));
  const cached = known.get(bucket);
  if (cached !== undefined && !cached.isClosed && scheduler.isAlive(cached.proposer)) return cached;
  const proposer = scheduler.whereis(proposerName(bucket));
  if (proposer === undefined) return null;
  for (const [name, { isClosed }] of known) if (isClosed) known.delete(name);
  const client = new StoreClient(scheduler, proposer);
  known.set(bucket, client);
  return client;
}

class StoreClient {
  readonly proposer: Pid;
  isClosed = false;
  readonly #scheduler: Scheduler;
  #waiting: Map<number, Waiting> = new Map();
  #self: Self | null = null;
  readonly #writer: TermWriter = new TermWriter();
  #cancelled: number[] = [];
  #isFlushing = false;
  #lastId = 0;
  readonly #backlog: Backlog<Waiting> = new Backlog();
  /** The ids of the requests in `#writer`. */
  #unflushed: number[] = [];
  #valueBytes = VALUE_BYTES_FIRST;
  #tick: TimerHandle | null = null;

  constructor(scheduler: Scheduler, proposer: Pid) {
    this.#scheduler = scheduler;
    this.proposer = proposer;
    scheduler.spawn((self) => this.#loop(self));
  }

  /** Queues the operation for sending, and returns its id. */
  run(request: OperationRequest, isCancellable: boolean, settle: Settle): number {
    const { env } = this.#scheduler;
    const id = ++this.#lastId;
    const untilMs = env.now() + request.timeoutMs;
    if (this.#waiting.size === 0) this.#valueBytes = VALUE_BYTES_FIRST;
    const kind = request.kind === 'get' ? 'read' : 'change';
    const graceTicksLeft = GRACE_MS / TICK_MS;
    const waiting: Waiting = { id, kind, key: request.key, request, isCancellable, settle, untilMs, graceTicksLeft };
    if (this.#backlog.size === 0 && this.#hasRoom) this.#write(waiting, request);
    else this.#backlog.add(waiting);
    this.#waiting.set(id, waiting);
    this.#tick ??= env.setTimer(TICK_MS, this.#onTick, true);
    return id;
  }

  get #hasRoom(): boolean {
    return (this.#waiting.size - this.#backlog.size) * this.#valueBytes < WINDOW_BYTES;
  }

  #write({ id, isCancellable }: Waiting, request: OperationRequest): void {
    if ('value' in request) this.#valueBytes = Math.max(this.#valueBytes, valueBytes(request));
    pushRun(this.#writer, id, request, isCancellable);
    this.#unflushed.push(id);
    this.#armFlush();
  }

  #serveBacklog(): void {
    const nowMs = this.#scheduler.env.now();
    for (let next = this.#backlog.next; next !== undefined && this.#hasRoom; next = this.#backlog.next) {
      if (next.untilMs <= nowMs) this.#settle(next.id, NO_QUORUM);
      else {
        this.#backlog.serve(next);
        this.#write(next, { ...next.request, timeoutMs: next.untilMs - nowMs });
      }
    }
  }

  cancel(id: number): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    if (this.#backlog.has(waiting)) return this.#settle(id, NO_QUORUM);
    this.#cancelled.push(id);
    this.#armFlush();
  }

  #armFlush(): void {
    if (this.#isFlushing) return;
    this.#isFlushing = true;
    this.#scheduler.env.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isFlushing = false;
    const self = this.#self;
    if (self === null || this.isClosed) return;
    const cancelled = this.#cancelled;
    if (this.#writer.position > 0) {
      this.#unflushed = [];
      self.send(this.proposer, runTerm(self.pid, this.#writer.take()));
    }
    if (cancelled.length > 0) {
      this.#cancelled = [];
      self.send(this.proposer, cancelTerm(self.pid, cancelled));
    }
  };

  async #loop(self: Self): Promise<void> {
    this.#self = self;
    markInternal(self);
    innerOf(self).duty = 'service';
    self.signal.addEventListener('abort', () => this.#close());
    const isGone = isDown(self.monitor(this.proposer));
    this.#flush();
    for (;;) {
      const message = await self.receive();
      if (isOutcomesTerm(message)) readOutcomes(message[1], this.#settle);
      else if (isGone(message)) return this.#close();
      this.#serveBacklog();
    }
  }

  readonly #settle = (id: number, settled: Settled): void => {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    this.#waiting.delete(id);
    const wasSent = this.#backlog.size === 0 || !this.#backlog.delete(waiting);
    if (wasSent && (settled.kind === 'no_quorum' || settled.kind === 'unknown')) this.#backlog.onAbandoned();
    if (settled.kind === 'ok')
      this.#valueBytes = Math.max(VALUE_BYTES_MIN, VALUE_BYTES_DECAY * this.#valueBytes, valueBytes(settled.cell));
    waiting.settle(settled);
  };

  /** Times out the operations that the proposer has not answered by the end of their grace period. */
  readonly #onTick = (): void => {
    this.#tick = null;
    const now = this.#scheduler.env.now();
    for (const [id, waiting] of this.#waiting) {
      if (now < waiting.untilMs) continue;
      if (this.#backlog.has(waiting)) this.#settle(id, NO_QUORUM);
      else if (waiting.graceTicksLeft-- === 0) this.#settle(id, waiting.kind === 'read' ? NO_QUORUM : UNKNOWN);
    }
    this.#serveBacklog();
    // A Map that has reached V8's old generation drags every later entry there too, which made a put 20 % slower.
    this.#waiting = new Map(this.#waiting);
    if (this.#waiting.size > 0) this.#tick = this.#scheduler.env.setTimer(TICK_MS, this.#onTick, true);
  };

  #close(): void {
    this.isClosed = true;
    this.#tick?.cancel();
    const unflushed = new Set(this.#unflushed);
    for (const [id, waiting] of Array.from(this.#waiting)) {
      const isHarmless = waiting.kind === 'read' || unflushed.has(id) || this.#backlog.has(waiting);
      this.#settle(id, isHarmless ? ENDED : LOST);
    }
  }
}
