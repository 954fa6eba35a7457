/**
 * The session of one instance with the database. It reconnects, resolves a batch whose reply was lost, and detects when
 * the database has gone back in time.
 *
 * Invariants:
 *
 * - One exchange is in flight at a time, and it carries all requests that are ready.
 * - A write is sent at most once. No new write is sent while the outcome of a batch is unresolved.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { afterTurn, refuseNextTurn } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { randomId } from '../../random-id.ts';
import { pause, within } from '../../waiting.ts';
import type { BackendHost } from '../backend.ts';
import { postgresError, postgresStoreError } from './error-messages.ts';
import type { RegisterKey } from '../registers.ts';
import { RETENTION, ROWS_MAX } from './exchange.ts';
import type { Batch, Connect, Connection, Exchange, Reply, Row, Snapshot, Write } from './exchange.ts';
import { Feed } from './feed.ts';

export type SessionHost = Pick<BackendHost, 'env' | 'onOutageChange' | 'onDataLost'>;

export interface Limits {
  readonly deadlineMs: number;
  readonly isUrgent: boolean;
}

export interface WriteResult {
  readonly isWritten: boolean;
  /** The register after the batch; null if that is not known. */
  readonly snapshot: Snapshot | null;
}

interface Request<Input, Output> {
  readonly input: Input;
  readonly isUrgent: boolean;
  resolve(output: Output): void;
  fail(): void;
}

type WriteRequest = Request<Write, WriteResult>;

/** The requests that one exchange carries. */
interface Load {
  readonly writes: readonly WriteRequest[];
  readonly reads: readonly Request<RegisterKey, Snapshot>[];
  readonly page: Request<NonNullable<Exchange['page']>, Reply['page']> | undefined;
}

/** An idle instance polls at this interval, for changes and to notice outages. */
const POLL_MS = 500;
/** A connection that is silent for this long is replaced. The time doubles with each further timeout. */
const EXCHANGE_MS = 2500;
const EXCHANGE_MS_MAX = 20_000;
const RETRY_MS = 50;
const RETRY_MS_MAX = 500;
const BATCH_BYTES = 1 << 20;
const PURGE_MS = 10_000;
const NOTIFIED_BYTES = 64;

export class Session {
  readonly feed: Feed = new Feed();
  /** Why the last exchanges have failed. One failure alone is not an outage. */
  outage: Error | null = null;
  readonly #connect: Connect;
  readonly #host: SessionHost;
  readonly #env: Env;
  readonly #closed = new AbortController();
  /** Requests stay in these sets until they are settled. */
  readonly #writes = new Set<WriteRequest>();
  readonly #reads = new Set<Load['reads'][number]>();
  readonly #pages = new Set<NonNullable<Load['page']>>();
  /** The writes of the batch that has been sent, until its outcome is known. */
  #unresolved: readonly WriteRequest[] | null = null;
  #writer!: { readonly id: string; lastBatch: number; counter: number };
  /** The highest counter so far, and the generation that it belongs to. */
  #seen = { counter: 0, generation: 0 };
  #needsReset = false;
  #connection: Connection | null = null;
  #wake = new AbortController();
  #failures = 0;
  #timeouts = 0;
  #purgeAtMs = 0;

  constructor(connect: Connect, host: SessionHost) {
    this.#connect = connect;
    this.#host = host;
    this.#env = host.env;
    this.#newWriter();
    void this.#run();
  }

  read(key: RegisterKey, limits: Limits): Promise<Snapshot> {
    return this.#enqueue(this.#reads, key, limits);
  }

  /** Queues a write for the next batch. Only one write of a key may be pending. */
  write(write: Write, limits: Limits): Promise<WriteResult> {
    return this.#enqueue(this.#writes, write, limits);
  }

  page(prefix: RegisterKey, cursor: string, limits: Limits): Promise<Reply['page']> {
    return this.#enqueue(this.#pages, { prefix, cursor }, limits);
  }

  close(): void {
    this.#closed.abort();
    this.#wake.abort();
    this.#connection?.close();
    this.#failAll();
  }

  #enqueue<Input, Output>(queue: Set<Request<Input, Output>>, input: Input, limits: Limits): Promise<Output> {
    if (this.#closed.signal.aborted) return refuseNextTurn(this.#env, this.#errorFor(null));
    return new Promise((resolve, reject) => {
      const remove = (): void => void (queue.delete(request) && timer?.cancel());
      const request: Request<Input, Output> = {
        input,
        isUrgent: limits.isUrgent,
        resolve: (output) => (remove(), resolve(output)),
        fail: () => (remove(), reject(this.#errorFor(request))),
      };
      const timeoutMs = Math.max(0, limits.deadlineMs - this.#env.now());
      const timer: TimerHandle | null =
        timeoutMs === Infinity ? null : this.#env.setTimer(timeoutMs, () => request.fail());
      queue.add(request);
      this.#wake.abort();
    });
  }

  #errorFor(request: object | null): Error {
    const fields = { why: this.outage?.message ?? 'It may be overloaded.' };
    return this.#unresolved?.includes(request as WriteRequest) === true
      ? postgresStoreError('postgres_outcome_unknown', 'unknown', fields)
      : postgresStoreError('postgres_unavailable', 'not-applied', fields);
  }

  #failAll(): void {
    for (const request of [...this.#writes, ...this.#reads, ...this.#pages]) request.fail();
  }

  async #run(): Promise<void> {
    const env = this.#env;
    for (let waitMs = 0; ;) {
      // The callers that have just been answered get their next requests into the same exchange.
      await afterTurn(env);
      if (this.#closed.signal.aborted) return;
      if (waitMs > 0) await pause(env, waitMs, this.#closed.signal);
      else if (this.#isIdle())
        await pause(env, POLL_MS, (this.#wake = new AbortController()).signal).then(() => afterTurn(env));
      if (!this.#closed.signal.aborted) waitMs = await this.#exchangeOnce();
    }
  }

  /** Makes one exchange, and resolves to the time until the next attempt if it has failed. */
  async #exchangeOnce(): Promise<number> {
    const load = this.#nextLoad();
    const reply = await this.#send(this.#exchangeOf(load));
    if (reply !== null) this.#onReply(load, reply);
    return Math.min(RETRY_MS_MAX, RETRY_MS * Math.max(0, this.#failures - 1)) * (0.5 + this.#env.random() / 2);
  }

  #isIdle(): boolean {
    const requests = this.#writes.size + this.#reads.size + this.#pages.size;
    return requests + this.#failures === 0 && !this.feed.isDue && !this.#needsReset;
  }

  /**
   * Takes the requests for the next batch. After a failure no new write is sent until the database responds, so that
   * few outcomes become unknown.
   */
  #nextLoad(): Load {
    const mayWrite = this.#failures === 0 && !this.#needsReset;
    const writes = mayWrite ? take(this.#writes, ({ key, value }) => key.length + (value?.length ?? 0)) : [];
    return { writes, reads: take(this.#reads, (key) => key.length), page: this.#pages.values().next().value };
  }

  #exchangeOf({ writes, reads, page }: Load): Exchange {
    if (writes.length > 0) this.#unresolved = writes;
    const { counter: counterMin, generation } = this.#seen;
    return {
      writer: this.#writer.id,
      reset: this.#needsReset ? { generation, counterMin } : null,
      batch: this.#unresolved === null ? null : this.#batchOf(writes),
      reads: [...new Set(reads.map(({ input }) => input))],
      page: page?.input ?? null,
      feed: this.feed.request(),
    };
  }

  #batchOf(writes: readonly WriteRequest[]): Batch {
    const purges = this.#env.now() >= this.#purgeAtMs;
    if (purges) this.#purgeAtMs = this.#env.now() + PURGE_MS;
    // Urgent writes are lease renewals. If they woke all instances, the idle load would be quadratic in their number.
    const notified = writes.filter(({ isUrgent, input }) => !isUrgent || input.value === null);
    return {
      number: this.#writer.lastBatch + 1,
      writes: writes.map(({ input }) => input),
      counterMin: this.#seen.counter,
      notifies: commonPrefix(notified.map(({ input }) => input.key.slice(0, NOTIFIED_BYTES))),
      purges,
    };
  }

  /** Resolves to null after a failure. */
  async #send(exchange: Exchange): Promise<Reply | null> {
    const timeoutMs = Math.min(EXCHANGE_MS_MAX, EXCHANGE_MS * 2 ** this.#timeouts);
    try {
      this.#connection ??= this.#connect(this.#onNotify);
      const reply = await within(
        this.#connection.exchange(exchange, timeoutMs),
        this.#env,
        timeoutMs,
        this.#closed.signal,
      );
      this.#timeouts = reply === null ? this.#timeouts + 1 : 0;
      if (reply === null) throw postgresError('postgres_silent', { timeoutMs });
      this.#failures = 0;
      this.#setOutage(null);
      return reply;
    } catch (error) {
      this.#connection?.close();
      this.#connection = null;
      if (++this.#failures > 1) this.#setOutage(error as Error);
      return null;
    }
  }

  #setOutage(outage: Error | null): void {
    const hasChanged = outage?.message !== this.outage?.message;
    this.outage = outage;
    if (hasChanged && !this.#closed.signal.aborted) this.#host.onOutageChange();
  }

  readonly #onNotify = (prefix: RegisterKey): void => {
    this.feed.onNotify(prefix);
    if (this.feed.isDue) this.#wake.abort();
  };

  #onReply({ writes, reads, page }: Load, reply: Reply): void {
    const { counter, generation, lastBatch } = reply;
    const expectedBatch = this.#writer.lastBatch + (this.#unresolved === null ? 0 : 1);
    const wasPurged = lastBatch === 0 && this.#writer.lastBatch > 0 && this.#writer.counter < counter - RETENTION;
    const isOtherGeneration = this.#seen.generation !== 0 && generation !== this.#seen.generation;
    const hasGoneBack = counter < this.#seen.counter || isOtherGeneration || (lastBatch < expectedBatch && !wasPurged);
    if (hasGoneBack && !this.#needsReset) return this.#onDataLost();
    if (wasPurged) this.#newWriter();
    this.#needsReset = false;
    this.#seen = { counter, generation };
    const rows = new KeyMap<Row>();
    for (const row of reply.rows) rows.set(row.key, row);
    const snapshotOf = (key: RegisterKey): Snapshot | null => {
      const { value, version } = rows.get(key) ?? { value: null, version: 0 };
      return value === undefined ? null : { value, version: value === null ? counter : version };
    };
    if (this.#unresolved !== null) this.#resolveBatch(reply, writes.length > 0 ? snapshotOf : () => null);
    for (const request of reads) {
      const snapshot = snapshotOf(request.input);
      if (snapshot !== null) request.resolve(snapshot);
    }
    page?.resolve(reply.page);
    this.feed.onReply(reply);
  }

  #resolveBatch({ counter, lastBatch, versions }: Reply, snapshotOf: (key: RegisterKey) => Snapshot | null): void {
    Object.assign(this.#writer, { lastBatch, counter });
    for (const [i, request] of (this.#unresolved ?? []).entries()) {
      const { key, value } = request.input;
      const version = versions[i] ?? 0;
      request.resolve({ isWritten: version > 0, snapshot: version > 0 ? { value, version } : snapshotOf(key) });
    }
    this.#unresolved = null;
  }

  /** Pending requests fail, because their callers may have acted on writes that no longer exist. */
  #onDataLost(): void {
    this.#failAll();
    this.#newWriter();
    this.#needsReset = true;
    this.#host.onDataLost();
    this.feed.reportGap();
  }

  /** Continues under a new writer id. An unresolved batch fails, because its outcome can no longer be determined. */
  #newWriter(): void {
    for (const request of this.#unresolved ?? []) request.fail();
    this.#unresolved = null;
    this.#writer = { id: randomId(this.#env), lastBatch: 0, counter: 0 };
  }
}

/** The urgent requests, followed by the oldest others that fit into an exchange. */
function take<Input, Output>(
  queue: ReadonlySet<Request<Input, Output>>,
  bytesOf: (input: Input) => number,
): Request<Input, Output>[] {
  const taken = [...queue].filter(({ isUrgent }) => isUrgent);
  let bytes = 0;
  for (const request of queue) {
    if (taken.length >= ROWS_MAX || bytes >= BATCH_BYTES) break;
    if (!request.isUrgent) bytes += bytesOf((taken[taken.length] = request).input);
  }
  return taken;
}

function commonPrefix([first, ...others]: readonly string[]): string | null {
  let prefix = first ?? null;
  for (const other of others) while (prefix !== null && !other.startsWith(prefix)) prefix = prefix.slice(0, -1);
  return prefix;
}
