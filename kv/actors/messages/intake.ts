/** Puts the messages that reach one shard into the inboxes of its actors, each once (PROTOCOL.md, 11.16 to 11.18). */
import type { Env } from '../../../runtime/index.ts';
import type { Entry, Mailboxes } from '../../shards/mailboxes.ts';
import { LOG_STREAM, parcelsIn, messageIn, type Parcel } from '../message.ts';
import type { RecordStore } from '../storage/record-store.ts';
import type { ActorRecord } from '../storage/record.ts';
import { SESSION_MS } from '../storage/results.ts';
import type { ShardRecord } from '../storage/shard-record.ts';

export interface IntakeHost {
  readonly store: RecordStore;
  readonly mailboxes: Mailboxes;
  /** The record of an actor that is in memory. */
  find(key: string): ActorRecord | undefined;
  /** Resolves to false if there is no room. The actor stays in memory until the promise has resolved. */
  load(key: string, until: Promise<unknown>): Promise<boolean>;
  persist<T>(operation: () => Promise<T>): Promise<T>;
}

/** A shard that has heard from more streams forgets the silent ones, even if it has just been acquired. */
const STREAMS_MAX = 256;
const LOADED_AHEAD = 32;

export class Intake {
  readonly #host: IntakeHost;
  readonly #shard: ShardRecord;
  readonly #isServing: () => boolean;
  readonly #env: Env;
  /** By stream, when it was last heard from. Unlike the stored system times, this clock does not jump. */
  readonly #heardAtMs = new Map<string, number>();
  /** When the mailbox was first drained. Until then, it may have the duplicates of any stream. */
  #sinceMs = Infinity;
  #draining: Promise<boolean> = Promise.resolve(true);
  #nextDrain: Promise<boolean> | null = null;

  constructor(host: IntakeHost, shard: ShardRecord, isServing: () => boolean) {
    this.#host = host;
    this.#shard = shard;
    this.#isServing = isServing;
    this.#env = host.store.env;
  }

  /** The result says whether all parcels are in their inboxes. It is a promise only if actors have to be loaded. */
  accept(stream: string | null, parcels: readonly Parcel[], from = 0): boolean | Promise<boolean> {
    const host = this.#host;
    for (let i = from; i < parcels.length; i++) {
      const parcel = parcels[i] as Parcel;
      if (stream !== null && parcel[0] <= (this.#shard.received.get(stream)?.[0] ?? '')) continue;
      const record = host.find(parcel[1]);
      const [position, , isDelayed, row] = parcel;
      const message = messageIn(row);
      if (record?.keys.load(message) !== null) return this.#loadAndAccept(stream, parcels, i);
      host.store.rows.endTransaction();
      if (!record.isErasing && record.keys.admit(message)) {
        if (isDelayed) record.addTo(record.mail.delayed, message.sentMs, row);
        else record.addToInbox(row, message.sentMs);
      }
      if (stream === null) this.#shard.taken.add(position);
      else this.#onReceived(stream, position);
      host.store.touchShard(this.#shard);
    }
    return true;
  }

  /** Resolves to whether it has taken all entries that existed at the call. */
  drain(): Promise<boolean> {
    return (this.#nextDrain ??= this.#draining =
      this.#draining.then(() => {
        this.#nextDrain = null;
        return this.#drain();
      }));
  }

  /** Must be called when the mailbox is known to have been empty since the shard was acquired. */
  onDrained(): void {
    this.#sinceMs = Math.min(this.#sinceMs, this.#env.now());
  }

  async #loadAndAccept(stream: string | null, parcels: readonly Parcel[], from: number): Promise<boolean> {
    const ahead = parcels.slice(from, from + LOADED_AHEAD);
    const keys = new Set(ahead.map(([, key]) => key));
    const accepted: Promise<{ rest: boolean | Promise<boolean> }> = Promise.resolve().then(async () => {
      const [isLoaded] = await Promise.all(Array.from(keys, (key) => this.#host.load(key, accepted)));
      await Promise.all(ahead.flatMap(([, key, , row]) => this.#host.find(key)?.keys.load(messageIn(row)) ?? []));
      return { rest: isLoaded === true && this.accept(stream, parcels, from) };
    });
    return (await accepted).rest;
  }

  async #drain(): Promise<boolean> {
    const [host, shard] = [this.#host, this.#shard];
    const { mailboxes, store } = host;
    while (this.#isServing()) {
      const { entries, isAll } = await host.persist(() => mailboxes.next(shard.number));
      for (const entry of entries) if (!(await this.#take(entry))) return false;
      await new Promise<void>((resolve) => store.rows.after(shard.group, resolve));
      await Promise.all(entries.map((entry) => host.persist(() => mailboxes.remove(entry))));
      const { size } = shard.taken;
      for (const name of isAll ? shard.taken : entries.map(([key]) => key)) shard.taken.delete(name);
      if (shard.taken.size < size) store.touchShard(shard);
      if (isAll) return (this.onDrained(), true);
    }
    return false;
  }

  /** An entry without a stream has one parcel, which is remembered by the name of the entry. */
  #take([name, { bytes }]: Entry): boolean | Promise<boolean> {
    const [stream, parcels] = parcelsIn(bytes);
    if (stream !== null) return this.accept(stream, parcels);
    const [, ...fields] = parcels[0] as Parcel;
    return this.#shard.taken.has(name) || this.accept(null, [[name, ...fields]]);
  }

  #onReceived(stream: string, position: string): void {
    const { received } = this.#shard;
    if (!received.has(stream)) this.#forgetSilent();
    received.set(stream, [position, Math.floor(this.#env.systemTime())]);
    this.#heardAtMs.set(stream, this.#env.now());
  }

  /** A thread repeats a batch only for seconds. The next owner of a log may repeat it at any time. */
  #forgetSilent(): void {
    const [{ received }, nowMs, systemMs] = [this.#shard, this.#env.now(), this.#env.systemTime()];
    if (this.#sinceMs === Infinity) return;
    for (const [stream, [, atMs]] of received) {
      const isSilent = Math.max(this.#sinceMs, this.#heardAtMs.get(stream) ?? 0) < nowMs - SESSION_MS;
      const isOld = received.size > STREAMS_MAX && atMs < systemMs - SESSION_MS;
      if (!stream.startsWith(LOG_STREAM) && (isSilent || isOld) && received.delete(stream))
        this.#heardAtMs.delete(stream);
    }
  }
}
