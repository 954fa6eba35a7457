/**
 * Takes the messages of one stream to the actors of one type (PROTOCOL.md, 11.16 and 11.17). Each shard has one batch
 * in flight. It goes to the owner of the shard, and into the shard's mailbox if the owner does not acknowledge it.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { registersAt } from '../../coordination/registers.ts';
import { field } from '../../shards/bytes.ts';
import { Mailboxes } from '../../shards/mailboxes.ts';
import { ALL_SHARDS } from '../../shards/shard-map.ts';
import { encodeParcel, type Parcel } from '../message.ts';
import type { Router } from '../routing/router.ts';

export interface Posted {
  readonly parcel: Parcel;
  /** Called when the message is durable at its receiver or in a mailbox. */
  onStored(): void;
  onFailed(error: unknown): void;
}

/** What differs between the senders. */
export interface Stream<P extends Posted> {
  readonly id: string;
  /** Orders the entries that different streams write for one sending actor. */
  epoch(): string;
  /** Returns the messages of a batch that may be sent. It must have failed the others. */
  admit(batch: P[]): P[] | Promise<P[]>;
  /** Runs the write of an entry. `mayBeStored` says that the owner was asked first. */
  write(add: () => Promise<void>, mayBeStored: boolean): Promise<void>;
  /** Whether to ask the owner of the shard, and whether it must first look for entries that may appear at any time. */
  routeTo(shard: number): 'owner' | 'owner-after-mailbox' | 'mailbox';
}

const BATCH_MAX = 256;
const BATCH_BYTES = 256 * 1024;
const ACKNOWLEDGE_MS = 2000;

export class Courier<P extends Posted> {
  readonly mailboxes: Mailboxes;
  readonly #router: Router;
  readonly #stream: Stream<P>;
  /** By shard, the messages that wait. A shard is here for as long as it has a batch in flight. */
  readonly #waiting = new Map<number, P[]>();
  /** The shards whose mailboxes have no earlier message of this stream's senders. */
  readonly #drained = new Set<number>(ALL_SHARDS);
  /** The shards whose owners have not heard of an entry. */
  readonly #untold = new Set<number>();

  constructor(at: Scheduler, router: Router, stream: Stream<P>) {
    this.mailboxes = new Mailboxes(registersAt(at), router.type);
    this.#router = router;
    this.#stream = stream;
  }

  post(posted: P): void {
    const shard = shardOfActor(posted.parcel[1]);
    const waiting = this.#waiting.get(shard);
    if (waiting === undefined) void this.#sendAll(shard, [posted]);
    else waiting.push(posted);
  }

  /** Must be called when the stream gets senders that have sent through another stream. */
  expectEntries(): void {
    this.#drained.clear();
  }

  /** Asks the owner to drain the mailbox, and asks again when the shard has moved. Hosts also poll the mailboxes. */
  tellOwner(shard: number): void {
    const [router, untold] = [this.#router, this.#untold];
    const host = router.hostFor(shard);
    if (untold.add(shard).size === 1) router.map.listeners.add(this.#tellAgain);
    const onAnswer = (isDrained: boolean | null): void => {
      if (isDrained === true && untold.delete(shard) && untold.size === 0) router.map.listeners.delete(this.#tellAgain);
    };
    if (host !== null) void router.link.ask(host, 'mail', [shard, '', true, []], 0, ACKNOWLEDGE_MS).then(onAnswer);
  }

  readonly #tellAgain = (): void => {
    for (const shard of this.#untold) this.tellOwner(shard);
  };

  async #sendAll(shard: number, waiting: P[]): Promise<void> {
    this.#waiting.set(shard, waiting);
    // The messages of the code that is running join the first batch.
    await this.#router.whenKnown();
    while (waiting.length > 0) {
      let [count, bytes] = [0, 0];
      for (; count < Math.min(waiting.length, BATCH_MAX) && bytes < BATCH_BYTES; count++)
        bytes += (waiting[count] as P).parcel[1].length + (waiting[count] as P).parcel[3].length;
      let batch = waiting.splice(0, count);
      try {
        const admitted = this.#stream.admit(batch);
        batch = admitted instanceof Promise ? await admitted : admitted;
        if (batch.length === 0) continue;
        const parcels = batch.map(({ parcel }) => parcel);
        const asked = this.#askOwner(shard, parcels, bytes);
        if ((await asked) !== true) await this.#store(shard, parcels, asked !== null);
      } catch (error) {
        for (const posted of batch.splice(0)) posted.onFailed(error);
      }
      for (const posted of batch) posted.onStored();
    }
    this.#waiting.delete(shard);
  }

  #askOwner(shard: number, parcels: readonly Parcel[], bytes: number): Promise<boolean | null> | null {
    const route = this.#stream.routeTo(shard);
    const host = route === 'mailbox' ? null : this.#router.hostFor(shard);
    if (host === null) return null;
    const mustDrain = route === 'owner-after-mailbox' || !this.#drained.has(shard);
    this.#drained.add(shard);
    return this.#router.link.ask(host, 'mail', [shard, this.#stream.id, mustDrain, parcels], bytes, ACKNOWLEDGE_MS);
  }

  async #store(shard: number, parcels: readonly Parcel[], mayBeStored: boolean): Promise<void> {
    const stream = this.#stream;
    // Under its first position, a batch would overtake a transaction that had committed before its last send.
    const name = stream.epoch() + stream.id + parcels.at(-1)?.[0];
    const bytes = field(stream.id) + parcels.map(encodeParcel).join('');
    this.#drained.delete(shard);
    this.#router.refresh();
    await stream.write(() => this.mailboxes.add(shard, name, bytes), mayBeStored);
    this.tellOwner(shard);
  }
}
