/**
 * One connection of an instance, with the requests that wait for it. It reconnects, and resolves a batch whose reply
 * was lost.
 *
 * Invariants:
 *
 * - One exchange is in flight at a time, and it carries all requests that are ready.
 * - A write is sent again only if the server has rolled it back. No new write is sent while the outcome of a batch is
 *   unresolved.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { afterTurn, refuseNextTurn } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { randomId } from '../../random-id.ts';
import { pause } from '../../waiting.ts';
import { MISSING, type RegisterKey, type RegisterState } from '../registers.ts';
import { postgresError, postgresStoreError } from './error-messages.ts';
import { Refused, type Batch, type Connection, type Exchange, type Outcome, type Reply, type Row } from './exchange.ts';
import { isReadOnly } from './failures.ts';
import { Refusals } from './refusals.ts';
import {
  Requests,
  type Limits,
  type ReadRequest,
  type Request,
  type RowsRequest,
  type WriteRequest,
} from './requests.ts';
import type { Witness, Writer } from './witness.ts';

/** What the lanes of an instance share. */
export interface Session {
  readonly env: Env;
  readonly follower: string;
  readonly witness: Witness;
  readonly lanes: readonly Lane[];
  /** The database's clock minus `env.now()`. Null until the first reply. */
  clockBaseMs: number | null;
  readonly outage: string | null;
  onOutageChange(): void;
}

/** The work that a lane does besides its requests. */
export interface Duty {
  /** Whether an exchange is needed although no request waits. `mayWrite` is false during a backoff. */
  hasWork(mayWrite: boolean): boolean;
  /** The time until it has work. */
  readonly idleMs: number;
  /** Whether the next exchange needs a batch, even one without writes. */
  readonly needsBatch: boolean;
  connect(): Connection;
  /** Completes an exchange. `onReply` or `onFailure` follows. */
  addTo(exchange: Exchange, mayWrite: boolean): Exchange;
  onReply(exchange: Exchange, reply: Reply): void;
  onFailure(exchange: Exchange): void;
}

/** A connection that is silent for this long is replaced. The time doubles with each further timeout. */
const EXCHANGE_MS = 2500;
const EXCHANGE_MS_MAX = 20_000;
const RETRY_MS = 50;
const RETRY_MS_MAX = 500;

export class Lane {
  readonly requests: Requests;
  readonly refusals: Refusals;
  writer: Writer;
  /** Why the last exchanges have failed. One failure alone is not an outage. */
  outage: Error | null = null;
  /** The number of versions that the next batch leaves unused. */
  skipped = 0;
  readonly #session: Session;
  readonly #duty: Duty;
  readonly #env: Env;
  readonly #closed = new AbortController();
  /** The writes of the batch that has been sent, until its outcome is known. */
  #unresolved: readonly WriteRequest[] | null = null;
  /** The database's clock, as it was known when that batch was first sent. */
  #sentClock = 0;
  #connection: Connection | null = null;
  /** Ends the present wait for work or for a reply. */
  #interrupt: (() => void) | null = null;
  #isIdle = false;
  #failures = 0;
  #timeouts = 0;

  constructor(session: Session, duty: Duty) {
    this.#session = session;
    this.#duty = duty;
    this.#env = session.env;
    this.refusals = new Refusals(this.#env);
    this.writer = this.#newWriter();
    this.requests = new Requests(this.#env, (request) => this.errorFor(request));
    void this.#run();
  }

  enqueue<Input, Output>(queue: Set<Request<Input, Output>>, input: Input, limits: Limits): Promise<Output> {
    if (this.#closed.signal.aborted) return refuseNextTurn(this.#env, this.errorFor(null));
    this.wake();
    return this.requests.add(queue, input, limits);
  }

  wake(): void {
    if (this.#isIdle) this.#interrupt?.();
  }

  /** Sends no write until an exchange has succeeded. A write into a dead connection would have an unknown outcome. */
  probe(): void {
    this.#failures ||= 1;
    this.wake();
  }

  errorFor(request: object | null): Error {
    const fields = { why: this.#session.outage ?? 'It may be overloaded.' };
    return this.#unresolved?.includes(request as WriteRequest) === true
      ? postgresStoreError('postgres_outcome_unknown', 'unknown', fields)
      : postgresStoreError('postgres_unavailable', 'not-applied', fields);
  }

  /** Pending requests fail, because their callers may have acted on writes that no longer exist. */
  onDataLost(): void {
    this.requests.failAll();
    this.writer = this.#newWriter();
  }

  /** The writes that wait were computed in the old epoch. */
  onServerChange(): void {
    const { writes } = this.requests;
    for (const request of writes)
      if (this.#unresolved?.includes(request) !== true && writes.delete(request)) request.resolve(null);
  }

  close(): void {
    this.#closed.abort();
    this.#interrupt?.();
    this.#connection?.close();
    this.requests.failAll();
  }

  async #run(): Promise<void> {
    const [env, { signal }] = [this.#env, this.#closed];
    // The callers that have just been answered get their next requests into the same exchange.
    for (await afterTurn(env); !signal.aborted; await afterTurn(env)) {
      if (this.#failures === 0 && !this.#hasWork()) await this.#idle();
      else await this.#exchangeOnce();
      const waitMs = Math.min(RETRY_MS_MAX, RETRY_MS * (this.#failures - 1));
      if (waitMs > 0) await pause(env, waitMs * (0.5 + env.random() / 2), signal);
    }
  }

  #hasWork(): boolean {
    const { reads, pages } = this.requests;
    if (reads.size + pages.size > 0 || this.#session.witness.reset !== null) return true;
    return this.#isBatchDue() || this.#duty.hasWork(this.refusals.background.waitMs === 0);
  }

  #isBatchDue(): boolean {
    const { refusals } = this;
    if (refusals.isAnyDue(this.requests.writes) || refusals.isProbeDue) return true;
    return (this.#unresolved !== null || this.#duty.needsBatch) && refusals.batches.waitMs === 0;
  }

  async #idle(): Promise<void> {
    this.#isIdle = true;
    const dutyMs = this.#duty.needsBatch ? this.refusals.batches.waitMs : this.#duty.idleMs;
    await this.#within(Math.min(dutyMs, this.refusals.idleMs), null);
    this.#isIdle = false;
    if (!this.#closed.signal.aborted) this.#session.onOutageChange();
  }

  /** Resolves to null after `timeoutMs`, or when the wait is interrupted. */
  #within<T>(timeoutMs: number, work: Promise<T> | null): Promise<T | null> {
    let timer: TimerHandle;
    return new Promise<T | null>((resolve, reject) => {
      this.#interrupt = () => resolve(null);
      timer = this.#env.setTimer(Math.ceil(timeoutMs), this.#interrupt);
      work?.then(resolve, reject);
    }).finally(() => timer.cancel());
  }

  async #exchangeOnce(): Promise<void> {
    // A connection may end while it is idle. Writes that were sent to it would have an unknown outcome.
    if (this.#connection?.isBroken?.() === true) {
      this.#disconnect();
      this.probe();
    }
    const { follower, witness, lanes } = this.#session;
    const { era, reset } = witness;
    const [reads, pages] = [this.requests.nextReads(), this.requests.nextPages()];
    const writers = lanes.map(({ writer }) => writer);
    const mayWrite = this.refusals.background.waitMs === 0;
    const exchange = this.#duty.addTo(
      {
        follower,
        writers,
        reset,
        batch: this.#nextBatch(mayWrite),
        follows: null,
        reads: reads.map(({ input }) => input.id),
        pages: pages.map(({ input }) => input),
        hintsAfter: null,
      },
      mayWrite,
    );
    const reply = await this.#send(exchange);
    // The other lane may have seen a newer server meanwhile. The batch is then resolved there.
    if (reply === null || witness.era !== era || !witness.check(reply.state, writers))
      return this.#duty.onFailure(exchange);
    this.#session.clockBaseMs = reply.state.clock / 1000 - this.#env.now();
    if (exchange.batch !== null) this.#resolveBatch(exchange.batch, reply);
    this.#resolveReads(reads, pages, reply);
    this.#duty.onReply(exchange, reply);
  }

  /** After a failure no new write is sent until the database responds, so that few outcomes become unknown. */
  #nextBatch(mayNotify: boolean): Batch | null {
    const { witness } = this.#session;
    const { id, batch } = this.writer;
    const isResolution = this.#unresolved !== null;
    const isNeeded = (isResolution || this.#failures === 0) && this.#isBatchDue();
    if (!isNeeded && witness.reset === null) return null;
    if (!isResolution) this.#sentClock = witness.clock;
    this.#unresolved ??=
      batch === 0 || witness.reset !== null ? [] : this.requests.nextWrites(this.refusals.values.waitMs === 0);
    const { skipped } = this;
    this.skipped = 0;
    return {
      writer: { id, batch: batch + 1 },
      skipped,
      writes: this.#unresolved.map(({ input }) => input),
      isResolution,
      epoch: witness.epoch,
      // If the renewals of leases were hinted, the idle load would be quadratic in the number of instances.
      notifies:
        mayNotify &&
        this.#unresolved.some(({ isUrgent, input }) => !isUrgent || input.bytes === null || input.expected === 0),
      purgeAfter: null,
    };
  }

  /** Resolves to null after a failure. */
  async #send(exchange: Exchange): Promise<Reply | null> {
    const timeoutMs = Math.min(EXCHANGE_MS_MAX, EXCHANGE_MS * 2 ** this.#timeouts);
    try {
      const reply = await this.#within(timeoutMs, (this.#connection ??= this.#duty.connect()).exchange(exchange));
      this.#timeouts = reply === null ? this.#timeouts + 1 : 0;
      if (reply === null) throw postgresError('postgres_silent', { timeoutMs });
      this.#failures = 0;
      this.outage = null;
      if (exchange.batch !== null) this.refusals.onBatch();
      return reply;
    } catch (error) {
      if (error instanceof Refused) this.#onRefused(error, exchange);
      else {
        this.#disconnect();
        if (++this.#failures > 1) this.outage = error as Error;
      }
      return null;
    } finally {
      if (!this.#closed.signal.aborted) this.#session.onOutageChange();
    }
  }

  #disconnect(): void {
    this.#connection?.close();
    this.#connection = null;
  }

  #onRefused(refused: Refused, { batch, reset }: Exchange): void {
    if (isReadOnly(refused.reason)) this.#disconnect();
    this.refusals.onRefused(refused, batch);
    this.outage = null;
    // The next exchange cannot do without its reads or a reset, so the whole lane pauses.
    const isRepeated = refused.part === 'other' || reset !== null;
    this.#failures = isRepeated ? this.#failures + 1 : 0;
    if (refused.part !== 'batch' || batch === null) return;
    this.skipped += batch.skipped;
    // The original of a refused resolution may still commit.
    if (!batch.isResolution) this.#unresolved = null;
  }

  #resolveBatch({ writer }: Batch, { outcome }: Reply): void {
    // The writer was silent for so long that it has been purged.
    if (outcome === null) return void (this.writer = this.#newWriter());
    this.writer = { id: writer.id, batch: writer.batch, clock: this.#sentClock };
    const stateOf = this.#statesIn(outcome.conflicts);
    for (const [i, request] of (this.#unresolved ?? []).entries()) {
      const written = writtenState(request, outcome, i);
      const current = written ?? stateOf(request.input.key);
      this.#session.witness.see(written?.version ?? 0);
      this.requests.writes.delete(request);
      request.resolve(current && { isWritten: written !== null, current });
    }
    this.#unresolved = null;
  }

  /** A request whose value was left out stays for the next exchange. */
  #resolveReads(reads: readonly ReadRequest[], pages: readonly RowsRequest[], reply: Reply): void {
    const stateOf = this.#statesIn(reply.rows);
    for (const request of reads) {
      const state = stateOf(request.input.key);
      if (state !== null && this.requests.reads.delete(request)) request.resolve(state);
    }
    for (const [i, request] of pages.entries()) {
      const rows = reply.pages[i] ?? [];
      for (const { version } of rows) this.#session.witness.see(version);
      if ((rows.length === 0 || rows[0]?.bytes !== undefined) && this.requests.pages.delete(request))
        request.resolve(rows);
    }
  }

  #statesIn(rows: readonly Row[]): (key: RegisterKey) => RegisterState | null {
    const byKey = new KeyMap<Row>();
    for (const row of rows) byKey.set(row.key, row);
    for (const { version } of rows) this.#session.witness.see(version);
    return (key) => {
      const { bytes, version, previous = 0 } = byKey.get(key) ?? MISSING;
      return bytes === undefined ? null : { bytes, version, previous };
    };
  }

  /** An unresolved batch of the former writer fails, because its outcome can no longer be determined. */
  #newWriter(): Writer {
    const unresolved = this.#unresolved;
    if (unresolved !== null) this.requests.fail(this.requests.writes, (request) => unresolved.includes(request));
    this.#unresolved = null;
    return { id: randomId(this.#env), batch: 0, clock: 0 };
  }
}

function writtenState({ input }: WriteRequest, { versions, previous }: Outcome, i: number): RegisterState | null {
  const version = versions[i] ?? 0;
  return version === 0 ? null : { bytes: input.bytes, version, previous: previous[i] ?? 0 };
}
