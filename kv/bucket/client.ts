/**
 * Runs operations from a thread that does not run the bucket. One process per thread and bucket sends the requests of
 * an event loop turn as one message, and delivers the outcomes.
 *
 * The proposer enforces deadlines. If its thread is unresponsive, the client times the operation out after a grace
 * period. The client exits with the proposer. Writes that were already sent then have the outcome `lost`, and all other
 * operations have the outcome `ended`.
 */
import { isDown, type Pid, type Self, type TimerHandle } from '../../runtime/index.ts';
import { innerOf, TermWriter, type Scheduler } from '../../runtime/internal.ts';
import { UNKNOWN } from '../paxos/decide.ts';
import { acceptorName, learnerName, proposerName, standInName } from './names.ts';
import { markInternal } from '../servers/processes.ts';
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

interface Waiting {
  readonly settle: Settle;
  readonly isRead: boolean;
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
  #lastSentId = 0;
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
    this.#waiting.set(id, { settle, isRead: request.kind === 'get', untilMs, graceTicksLeft: GRACE_MS / TICK_MS });
    pushRun(this.#writer, id, request, isCancellable);
    this.#armFlush();
    this.#tick ??= env.setTimer(TICK_MS, this.#onTick, true);
    return id;
  }

  cancel(id: number): void {
    if (!this.#waiting.has(id)) return;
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
      this.#lastSentId = this.#lastId;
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
    }
  }

  readonly #settle = (id: number, settled: Settled): void => {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    waiting?.settle(settled);
  };

  /** Times out the operations that the proposer has not answered by the end of their grace period. */
  readonly #onTick = (): void => {
    this.#tick = null;
    const now = this.#scheduler.env.now();
    for (const [id, waiting] of this.#waiting) {
      if (now >= waiting.untilMs && waiting.graceTicksLeft-- === 0)
        this.#settle(id, waiting.isRead ? NO_QUORUM : UNKNOWN);
    }
    // A Map that has reached V8's old generation drags every later entry there too, which made a put 20 % slower.
    this.#waiting = new Map(this.#waiting);
    if (this.#waiting.size > 0) this.#tick = this.#scheduler.env.setTimer(TICK_MS, this.#onTick, true);
  };

  #close(): void {
    this.isClosed = true;
    this.#tick?.cancel();
    for (const [id, { isRead }] of Array.from(this.#waiting)) {
      this.#settle(id, isRead || id > this.#lastSentId ? ENDED : LOST);
    }
  }
}
