/** Turns the sends of an actor's calls into entries that commit with its head, and then releases them (entry.ts). */
import type { Scheduler } from '../../../runtime/internal.ts';
import { registersAt } from '../../coordination/registers.ts';
import { randomId } from '../../random-id.ts';
import { entryKey, type Address, type Position } from '../addresses.ts';
import type { ActorRecord } from '../record.ts';
import { OUTBOX } from '../rows/ledger.ts';
import { create, inBatches } from '../side-registers.ts';
import type { Courier } from './courier.ts';
import { countForEntry, encodeEntry, entryIn, Positions, type Message } from '../entry.ts';

export interface Sender extends Address {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  courierFor(type: string): Courier;
  /** Runs work in the background. The activation ends if it fails. */
  track(work: Promise<unknown>): void;
}

/** The entries of one write of the head. */
export interface Shipment {
  /** Must succeed before the head is written. */
  prepare(): Promise<void>;
  /** Must be called when the head has been written. */
  release(): void;
}

interface Parcel {
  readonly to: Address;
  readonly position: Position;
  /** What this activation has written. An entry of a former one has to be read. */
  written?: { readonly messages: readonly Message[]; readonly version: number };
}

export class Outbox {
  readonly #sender: Sender;
  readonly #positions: Positions;
  /** Resolves when all entries so far are ready, and their notices are on their way. */
  #released: Promise<void> = Promise.resolve();

  constructor(sender: Sender) {
    this.#sender = sender;
    this.#positions = new Positions(sender.at.env, sender.record.notes.sentMs);
  }

  /** Releases the entries that former activations have committed. It must be called before the first shipment. */
  resume(): void {
    this.#release(
      OUTBOX.list(this.#sender.record.ledger, Infinity).then((rows) =>
        rows.map(([, [type, key, position]]) => ({ to: { type, key }, position })),
      ),
    );
  }

  /** Moves the sends of the record into its outbox. The next write of the head must expect `version`. */
  ship(version: number): Shipment {
    const { at, type, key, record } = this.#sender;
    const byReceiver = new Map<string, { to: Address; messages: Message[] }>();
    for (const { to, message } of record.sends.splice(0)) {
      const name = `${to.type.length} ${to.type}${to.key}`;
      const group = byReceiver.get(name) ?? { to, messages: [] };
      byReceiver.set(name, group);
      group.messages.push(message);
    }
    const parcels: (Parcel & { readonly messages: readonly Message[] })[] = [];
    for (const { to, messages: all } of byReceiver.values())
      while (all.length > 0) {
        const messages = all.splice(0, countForEntry(all));
        const position = this.#positions.next(messages.length);
        OUTBOX.add(record.ledger, position, [to.type, to.key, position]);
        parcels.push({ to, position, messages });
      }
    record.notes.sentMs = this.#positions.sentMs;
    const prepare = async (parcel: (typeof parcels)[number]): Promise<void> => {
      const { to, position, messages } = parcel;
      const bytes = encodeEntry(messages, [type, key, version]);
      parcel.written = { messages, version: await create(registersAt(at), entryKey(to, position), bytes) };
    };
    return {
      prepare: async () => void (await inBatches(parcels, prepare)),
      release: () => this.#release(Promise.resolve(parcels)),
    };
  }

  #release(found: Promise<readonly Parcel[]>): void {
    const ready = found.then(async (parcels) => (await inBatches(parcels, (one) => this.#markReady(one)), parcels));
    this.#released = Promise.all([ready, this.#released]).then(([parcels]) => {
      for (const parcel of parcels) this.#sender.track(this.#announce(parcel));
    });
    this.#sender.track(this.#released);
  }

  /** An entry that is missing has been delivered. */
  async #markReady({ to, position, written }: Parcel): Promise<void> {
    const [registers, key] = [registersAt(this.#sender.at), entryKey(to, position)];
    if (written !== undefined) return void (await registers.swap(key, written.version, encodeEntry(written.messages)));
    const found = await registers.read(key);
    const [messages = [], preparer = null] = entryIn(found) ?? [];
    if (preparer !== null) await registers.swap(key, found.version, encodeEntry(messages));
  }

  /** The doubt is stored with the removal, because the actor may send its next message from another instance. */
  async #announce({ to, position }: Parcel): Promise<void> {
    const { at, record } = this.#sender;
    const isNoted = await this.#sender.courierFor(to.type).notify(to.key, position, record.notes.doubt);
    if (!isNoted) record.notes.doubt = randomId(at.env, 8);
    OUTBOX.set(record.ledger, position, null);
  }
}
