/** Knows which actors of one type have too many waiting messages. A sender counts them only now and then. */
import { sleep, type Scheduler } from '../../../runtime/internal.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import type { StoreError } from '../../errors.ts';
import type { CommittedRows } from '../../shards/committed-rows.ts';
import type { Mailboxes } from '../../shards/mailboxes.ts';
import { labelOf } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { parcelsIn } from '../message.ts';
import { headIn } from '../storage/head.ts';
import { headKey } from '../storage/row-keys.ts';

/** A sender counts a backlog about this many times while it fills it. */
const COUNTS_PER_BACKLOG = 16;
const CHECK_MS = 1000;
/** A full backlog is forgotten when it has refused no send for this long. */
const FOLLOW_MS = 60_000;

export class Backlogs {
  readonly #at: Scheduler;
  readonly #type: string;
  readonly #committed: CommittedRows;
  readonly #mailboxes: Mailboxes;
  readonly #counts = new Map<string, Promise<void>>();
  /** For each full backlog, when it last refused a send. */
  readonly #refusedAtMs = new Map<string, number>();

  constructor(at: Scheduler, type: string, committed: CommittedRows, mailboxes: Mailboxes) {
    this.#at = at;
    this.#type = type;
    this.#committed = committed;
    this.#mailboxes = mailboxes;
  }

  /** Must be called for each message. The promise rejects with a `StoreError`. */
  countIfDue(key: string, limit: number): Promise<void> | null {
    if (this.#at.env.random() * limit >= COUNTS_PER_BACKLOG || limit === Infinity || this.#refusedAtMs.has(key))
      return null;
    const count = this.#counts.get(key) ?? this.#count(key, limit).finally(() => this.#counts.delete(key));
    this.#counts.set(key, count);
    return count;
  }

  /** Goes by the latest count. */
  refusalOf(key: string, limit: number): StoreError | null {
    if (limit === Infinity || !this.#refusedAtMs.has(key)) return null;
    this.#refusedAtMs.set(key, this.#at.env.now());
    return actorError('actor_backlog_full', 'not-applied', { actor: labelOf(this.#type, key), limit });
  }

  /** For a send that cannot wait for a count. @throws `overloaded` */
  assertRoom(key: string, limit: number): void {
    this.countIfDue(key, limit)?.catch(ignoreStoreError);
    const refusal = this.refusalOf(key, limit);
    if (refusal !== null) throw refusal;
  }

  async #count(key: string, limit: number): Promise<void> {
    if (!(await this.#isFull(key, limit))) return;
    this.#refusedAtMs.set(key, this.#at.env.now());
    void this.#followWhileFull(key, limit)
      .catch(ignoreStoreError)
      .finally(() => this.#refusedAtMs.delete(key));
  }

  async #followWhileFull(key: string, limit: number): Promise<void> {
    const { env } = this.#at;
    do await sleep(env, CHECK_MS, true);
    while (env.now() < (this.#refusedAtMs.get(key) as number) + FOLLOW_MS && (await this.#isFull(key, limit)));
  }

  async #isFull(key: string, limit: number): Promise<boolean> {
    const shard = shardOfActor(key);
    let count = headIn(await this.#committed.get(shard, headKey(key)))?.mail?.[0][0] ?? 0;
    if (count >= limit) return true;
    for await (const [, { bytes }] of this.#mailboxes.entriesOf(shard))
      if ((count += parcelsIn(bytes)[1].filter(([, to, isDelayed]) => to === key && !isDelayed).length) >= limit)
        return true;
    return false;
  }
}
