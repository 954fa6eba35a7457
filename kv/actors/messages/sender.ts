/** The stream of the messages that one thread sends to one type outside the commit of an actor. */
import { sleep, type Scheduler } from '../../../runtime/internal.ts';
import { isServiceExpected } from '../../coordination/lock-server/client.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import { asStoreError, StoreError } from '../../errors.ts';
import { randomId } from '../../random-id.ts';
import { field, sortable } from '../../shards/bytes.ts';
import type { CommittedRows } from '../../shards/committed-rows.ts';
import { encodeMessage, encodeParcel, type Outgoing, type Parcel } from '../message.ts';
import type { Router } from '../routing/router.ts';
import { Backlogs } from './backlogs.ts';
import { Courier, type Posted, type Stream } from './courier.ts';

interface Send extends Posted {
  readonly backlogMax: number;
}

/**
 * The longest pause between two polls for an entry of the application's transaction. After it, hosts find the entry.
 */
const POLL_MS_MAX = 4000;
/** A rollback leaves no trace, so an entry that has not appeared is expected for this long. */
const TRANSACTION_MS_MAX = 3_600_000;

export class Sender implements Stream<Send> {
  readonly id: string;
  readonly backlogs: Backlogs;
  readonly #at: Scheduler;
  readonly #courier: Courier<Send>;
  #sent = 0;
  #ids = 0;
  /** By shard, until when an entry of one of the application's transactions may appear. */
  readonly #transactionsUntilMs: number[] = [];
  /** By shard, the latest send. */
  readonly #latest: (Promise<void> | undefined)[] = [];

  constructor(at: Scheduler, router: Router, committed: CommittedRows) {
    this.id = randomId(at.env, 10);
    this.#at = at;
    this.#courier = new Courier(at, router, this);
    this.backlogs = new Backlogs(at, router.type, committed, this.#courier.mailboxes);
  }

  /** An id for any message from this thread. */
  nextId(): string {
    return this.id + (this.#ids++).toString(16).padStart(10, '0');
  }

  /** Resolves when the message is durable. Rejects with a `StoreError`. */
  send(outgoing: Outgoing, backlogMax: number): Promise<void> {
    return (this.#latest[shardOfActor(outgoing.to.key)] = new Promise((onStored, onFailed) =>
      this.#courier.post({ parcel: this.#parcelOf(outgoing), backlogMax, onStored, onFailed }),
    ));
  }

  /** Resolves when the sends so far to the shard of this actor have ended. */
  async whenSent(key: string): Promise<void> {
    await this.#latest[shardOfActor(key)]?.catch(() => undefined);
  }

  /**
   * Lets the application write an entry in a transaction of its own. Transactions commit in any order, so the entry
   * names no stream. It calls `insert` at once. @throws `overloaded`
   */
  sendWith(
    outgoing: Outgoing,
    backlogMax: number,
    insert: (entry: string, bytes: string) => Promise<void>,
  ): Promise<void> {
    this.backlogs.assertRoom(outgoing.to.key, backlogMax);
    const [shard, parcel] = [shardOfActor(outgoing.to.key), this.#parcelOf(outgoing)];
    const entry = this.#courier.mailboxes.registerOf(shard, this.epoch() + this.id + parcel[0]);
    const inserted = insert(entry, field(null) + encodeParcel(parcel));
    this.#transactionsUntilMs[shard] = this.#at.env.now() + TRANSACTION_MS_MAX;
    inserted.then(
      () => this.#awaitCommit(shard, entry),
      () => undefined,
    );
    return inserted;
  }

  epoch(): string {
    return sortable(0);
  }

  admit(batch: Send[]): Send[] | Promise<Send[]> {
    const { backlogs } = this;
    const hasRoom = (send: Send): boolean => {
      const refusal = backlogs.refusalOf(send.parcel[1], send.backlogMax);
      if (refusal !== null) send.onFailed(refusal);
      return refusal === null;
    };
    const counts = batch.flatMap(({ parcel, backlogMax }) => backlogs.countIfDue(parcel[1], backlogMax) ?? []);
    return counts.length === 0 ? batch.filter(hasRoom) : Promise.all(counts).then(() => batch.filter(hasRoom));
  }

  async write(add: () => Promise<void>, mayBeStored: boolean): Promise<void> {
    try {
      await add();
    } catch (error) {
      const { outcome, message, details } = asStoreError(error);
      if (!mayBeStored || outcome === 'unknown') throw error;
      throw new StoreError('unknown', 'unknown', `The message may have been stored. ${message}`, { details });
    }
  }

  routeTo(shard: number): 'owner' | 'owner-after-mailbox' {
    const untilMs = this.#transactionsUntilMs[shard];
    return untilMs !== undefined && untilMs > this.#at.env.now() ? 'owner-after-mailbox' : 'owner';
  }

  #parcelOf({ to, message, isDelayed }: Outgoing): Parcel {
    return [sortable(++this.#sent), to.key, isDelayed, encodeMessage(message)];
  }

  /** A NOTIFY would make the application's commits wait for each other. */
  async #awaitCommit(shard: number, entry: string): Promise<void> {
    const at = this.#at;
    for (let ms = 2; ms <= POLL_MS_MAX && isServiceExpected(at); ms *= 2) {
      await sleep(at.env, ms, true);
      const found = await registersAt(at).read(entry).catch(ignoreStoreError);
      if (found?.bytes != null) return this.#courier.tellOwner(shard);
      // The owner has already taken it.
      if (found !== undefined && found.version > 0) return;
    }
  }
}
