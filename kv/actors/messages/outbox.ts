/**
 * The stream of the messages that the actors of one log send. A message is a row from the commit of its call until its
 * receiver or a mailbox has it (PROTOCOL.md, 11.15).
 */
import { createHash } from 'node:crypto';
import type { Scheduler } from '../../../runtime/internal.ts';
import { rangeOfPrefix } from '../../order.ts';
import { bytesOfText, field, sortable, textOfBytes } from '../../shards/bytes.ts';
import { scanRows } from '../../shards/pages.ts';
import type { ShardOwner } from '../../shards/shard-owner.ts';
import { encodeMessage, encodeParcel, LOG_STREAM, parcelsIn, type Outgoing, type Parcel } from '../message.ts';
import { routerAt } from '../routing/router.ts';
import { outboxPrefix } from '../storage/row-keys.ts';
import { Courier, type Posted, type Stream } from './courier.ts';

/** Actors start no method while more than this is on its way. */
const BYTES_MAX: number = 4 << 20;
const PARCEL_BYTES = 512;

export class Outbox implements Stream<Posted> {
  readonly id: string;
  readonly #at: Scheduler;
  readonly #owner: ShardOwner;
  readonly #prefix: string;
  /** Positions continue above those of the log's former owners. */
  readonly #epoch: string;
  readonly #couriers = new Map<string, Courier<Posted>>();
  /** The positions of the messages on their way, oldest first. */
  readonly #unstored = new Set<string>();
  readonly #waiting: (readonly [last: string, resolve: () => void])[] = [];
  #last = '';
  #sent = 0;
  #bytes = 0;
  #isRecovering = false;

  constructor(at: Scheduler, owner: ShardOwner) {
    this.#at = at;
    this.#owner = owner;
    this.#prefix = outboxPrefix(owner.log);
    this.#epoch = this.epoch();
    this.id =
      LOG_STREAM +
      createHash('sha256').update(`${owner.log} ${owner.type}`, 'utf16le').digest('base64url').slice(0, 12);
  }

  get isFull(): boolean {
    return this.#bytes > BYTES_MAX;
  }

  /** Adds a message to the open commit. No `await` may separate this from the other changes of the sending call. */
  add({ to, message, isDelayed }: Outgoing): void {
    const { rows } = this.#owner;
    const parcel: Parcel = [this.#epoch + sortable(++this.#sent), to.key, isDelayed, encodeMessage(message)];
    rows.set(this.#prefix + parcel[0], field(bytesOfText(to.type)) + encodeParcel(parcel), true);
    const posted = this.#track(parcel);
    rows.after(rows.group, () => this.#courierFor(to.type).post(posted));
  }

  /** Resolves when the messages so far have left the outbox. Until then, their senders must not move. */
  whenStored(): Promise<void> {
    return new Promise((resolve) =>
      this.#unstored.size === 0 ? resolve() : this.#waiting.push([this.#last, resolve]),
    );
  }

  /** Must be called before actors of newly acquired shards send. */
  onAcquired(): void {
    for (const courier of this.#couriers.values()) courier.expectEntries();
  }

  /** Delivers what the log's former owner has left. */
  async recover(): Promise<void> {
    this.#isRecovering = true;
    for await (const [, row] of scanRows(this.#owner.rows.page, rangeOfPrefix(this.#prefix))) {
      const [type, [parcel]] = parcelsIn(row);
      this.#courierFor(textOfBytes(type as string)).post(this.#track(parcel as Parcel));
      if (this.isFull) await this.whenStored();
    }
    await this.whenStored();
  }

  epoch(): string {
    return sortable(this.#owner.map.epoch);
  }

  /** A host that has ended sends nothing more, because a message must not follow one that has failed. */
  admit(batch: Posted[]): Posted[] {
    return this.#owner.hasEnded ? [] : batch;
  }

  write(add: () => Promise<void>): Promise<void> {
    return this.#owner.persist(add);
  }

  /** During a recovery, the receivers may be in the shards that are being recovered. */
  routeTo(): 'owner' | 'mailbox' {
    return this.#isRecovering ? 'mailbox' : 'owner';
  }

  #track(parcel: Parcel): Posted {
    const [position, bytes] = [parcel[0], PARCEL_BYTES + parcel[3].length];
    this.#unstored.add((this.#last = position));
    this.#bytes += bytes;
    const onStored = (): void => {
      this.#owner.rows.set(this.#prefix + position, null);
      this.#unstored.delete(position);
      this.#bytes -= bytes;
      if (this.#waiting.length > 0) this.#wake();
    };
    return { parcel, onStored, onFailed: (error) => this.#owner.fail(error) };
  }

  #wake(): void {
    const [oldest] = this.#unstored;
    for (let first; (first = this.#waiting[0]) !== undefined && (oldest === undefined || oldest > first[0]);) {
      this.#waiting.shift();
      first[1]();
    }
  }

  #courierFor(type: string): Courier<Posted> {
    let courier = this.#couriers.get(type);
    if (courier === undefined) {
      this.#couriers.set(type, (courier = new Courier(this.#at, routerAt(this.#at, type), this)));
      courier.expectEntries();
    }
    return courier;
  }
}
