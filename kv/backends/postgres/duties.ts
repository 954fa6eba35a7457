/** What the two lanes of an instance do besides their requests. */
import type { KeyRange } from '../../order.ts';
import type { Datagrams } from './datagrams.ts';
import { ROWS_MAX, type Connect, type Connection, type Exchange, type Reply } from './exchange.ts';
import type { Follows } from './follows.ts';
import type { Duty, Session } from './lane.ts';

/** The registers of leases. Their renewals leave no hints, so each instance lists them with one of its polls. */
export interface Renewals {
  readonly range: KeyRange;
  readonly everyMs: number;
}

export interface HintParts {
  readonly follows: Follows;
  readonly datagrams: Datagrams;
  readonly renewals: Renewals;
}

/** An idle instance polls at this interval, for hints and to notice outages. */
const POLL_MS = 500;
/** A purge joins a batch after the first time, and gets a batch of its own after the second. */
const PURGE_MS = 10_000;
const IDLE_PURGE_MS = 30_000;

/** The duty of the lane that reads and renews leases. */
export class HintDuty implements Duty {
  readonly needsBatch = false;
  readonly #session: Session;
  readonly #connect: Connect;
  readonly #follows: Follows;
  readonly #datagrams: Datagrams;
  readonly #renewals: Renewals;
  readonly #wake: () => void;
  #pollAtMs = 0;
  #listAtMs = 0;
  /** The time of an earlier poll, while datagrams flow and no notification has shown that there is no pooler. */
  #hurryAtMs = Infinity;
  #isNotified = false;
  /** Whether the last page of the exchange in flight is that of the leases. */
  #lists = false;

  constructor(session: Session, connect: Connect, { follows, datagrams, renewals }: HintParts, wake: () => void) {
    this.#session = session;
    this.#connect = connect;
    this.#follows = follows;
    this.#datagrams = datagrams;
    this.#renewals = renewals;
    this.#wake = wake;
  }

  hasWork(mayWrite: boolean): boolean {
    return this.idleMs <= 0 || (mayWrite && (this.#follows.hasWork || this.#datagrams.hasOutgoing));
  }

  get idleMs(): number {
    const listAtMs = this.#listAtMs + this.#renewals.everyMs / 2;
    return Math.min(this.#pollAtMs, this.#hurryAtMs, listAtMs) - this.#session.env.now();
  }

  connect(): Connection {
    this.#isNotified = false;
    const onHinted = (): void => {
      this.#isNotified = true;
      this.#follows.isDue = true;
      this.#wake();
    };
    return this.#connect({ follower: this.#session.follower, onHinted });
  }

  addTo(exchange: Exchange, mayWrite: boolean): Exchange {
    const nowMs = this.#session.env.now();
    // An exchange that is made anyway takes the place of the next poll.
    const isPoll = nowMs >= this.#pollAtMs - (exchange.batch === null ? POLL_MS / 2 : POLL_MS);
    if (isPoll) this.#pollAtMs = nowMs + POLL_MS;
    const { range, everyMs } = this.#renewals;
    const lists = nowMs >= this.#listAtMs;
    if (lists) this.#listAtMs = nowMs + everyMs / 2;
    const pages = lists
      ? [...exchange.pages, { range, limit: ROWS_MAX, valueBytes: Infinity, isReverse: false }]
      : exchange.pages;
    this.#lists = lists;
    this.#follows.isDue ||= this.#hurryAtMs < Infinity;
    this.#hurryAtMs = Infinity;
    const posts = this.#datagrams.take();
    return { ...exchange, ...(mayWrite && { ...this.#follows.request(isPoll), posts }), pages };
  }

  onReply(exchange: Exchange, reply: Reply): void {
    // The last datagrams of an instance precede the end of its lease, which closes its streams.
    this.#datagrams.deliver(reply.hints?.datagrams ?? []);
    const { pollMs } = this.#datagrams;
    if (!this.#isNotified && pollMs < POLL_MS) this.#hurryAtMs = this.#session.env.now() + pollMs;
    this.#follows.onReply(exchange, reply);
    for (const row of (this.#lists && reply.pages.at(-1)) || []) this.#follows.subscriptions.deliver(row);
    for (const { version } of reply.hints?.rows ?? []) this.#session.witness.see(version);
  }

  onFailure(exchange: Exchange): void {
    this.#follows.onFailure(exchange);
  }
}

/** The duty of the lane that writes. Its purges also keep the connection and the writer in use. */
export class PurgeDuty implements Duty {
  readonly #session: Session;
  readonly #connect: Connect;
  #purgedAtMs: number;
  #after = 0;

  constructor(session: Session, connect: Connect) {
    this.#session = session;
    this.#connect = connect;
    this.#purgedAtMs = session.env.now();
  }

  hasWork(): boolean {
    return false;
  }

  get needsBatch(): boolean {
    return this.idleMs <= 0;
  }

  get idleMs(): number {
    return this.#purgedAtMs + IDLE_PURGE_MS - this.#session.env.now();
  }

  connect(): Connection {
    return this.#connect(null);
  }

  addTo(exchange: Exchange, mayWrite: boolean): Exchange {
    const { batch } = exchange;
    const nowMs = this.#session.env.now();
    if (batch === null || nowMs < this.#purgedAtMs + PURGE_MS) return exchange;
    this.#purgedAtMs = nowMs;
    return mayWrite ? { ...exchange, batch: { ...batch, purgeAfter: this.#after } } : exchange;
  }

  onReply(_exchange: Exchange, { purged }: Reply): void {
    if (purged === null) return;
    this.#after = purged.after;
    if (purged.hasMore) this.#purgedAtMs = -Infinity;
  }

  onFailure(): void {
    // The database may have gone back.
    this.#after = 0;
  }
}
