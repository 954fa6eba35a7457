/**
 * The entries that wait for one activation. It yields each message once, and in the order of its sender.
 *
 * - Only the activation reads entries, after its claim. It commits the count of the messages that it has taken from an
 *   entry together with their effects, and keeps that count until the entry is known to be deleted.
 * - A listing is not a snapshot, so it can miss an entry and yet contain a later one of the same sender. An entry is
 *   therefore taken only from a listing that began after the entry was known to be committed.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import type { Page, RegisterState } from '../../backends/registers.ts';
import { registersAt } from '../../coordination/registers.ts';
import type { KeyRange } from '../../order.ts';
import { entryKey, mailboxRange, positionInKey, type Address, type Position } from '../addresses.ts';
import { readCommitted } from '../committed.ts';
import { ALL_TAKEN, type ActorRecord } from '../record.ts';
import { OUTBOX, type HeldMessage } from '../rows/ledger.ts';
import { remove } from '../side-registers.ts';
import type { Notice } from './courier.ts';
import { entryIn, idOf, type Entry, type Preparer } from '../entry.ts';

export interface Receiver extends Address {
  readonly at: Scheduler;
  readonly record: ActorRecord;
  track(work: Promise<unknown>): void;
  /** Activates a sender that may have crashed, which decides what becomes of its prepared entries. */
  wakeSender(sender: Address): void;
}

/** A message, and how to remove it from where it waits. */
export interface Delivery {
  readonly message: HeldMessage;
  /** Changes the record. It must be called in the same step as the commit of the message's effects. */
  take(): void;
}

interface Found extends RegisterState {
  readonly position: Position;
}

const ENTRIES_PER_READ = 64;
const ENTRIES_PER_LISTING = 256;
const LISTED_BYTES_MAX = 1 << 20;
const NOTED_MAX = 2000;
const DOUBTS_MAX = 1000;
/** An entry that is still prepared at this age makes the receiver wake its sender. */
const PREPARED_MS = 10_000;

export class Mailbox {
  readonly #receiver: Receiver;
  /** The entries that senders have announced, in that order. */
  readonly #noted = new Map<string, Position>();
  readonly #doubts = new Set<string>();
  /** The committed entries in the last listing. */
  #listed = new Set<string>();
  /** Entries may exist of which this activation has had no notice. */
  #mustList = true;
  #isAsked = false;
  /** The entries whose messages have all been taken, with their versions. */
  readonly #finished: (readonly [Position, version: number | undefined])[];
  readonly #deleted: string[] = [];

  constructor(receiver: Receiver) {
    this.#receiver = receiver;
    const taken = [...receiver.record.taken.values()];
    this.#finished = taken.filter(([, count]) => count === ALL_TAKEN).map(([position]) => [position, undefined]);
  }

  get hasWork(): boolean {
    return this.#noted.size > 0 || (this.#isAsked && this.#mustList);
  }

  onNotice([positions, doubts]: Notice): void {
    this.#isAsked = true;
    if (this.#noted.size > NOTED_MAX || this.#doubts.size > DOUBTS_MAX) {
      this.#noted.clear();
      this.#doubts.clear();
      this.#mustList = true;
    }
    for (const position of positions) this.#noted.set(idOf(position), position);
    for (const doubt of doubts) this.#mustList ||= !this.#doubts.has(doubt);
    for (const doubt of doubts) this.#doubts.add(doubt);
  }

  /** The deliveries of the previous call must have been taken. Rejects with a `StoreError`. */
  async next(): Promise<Delivery[]> {
    // A read that overlaps a deletion may still return the entry.
    this.forgetDeleted();
    const found = await (this.#mustList ? this.#list() : this.#readNoted());
    for (const { position } of found) this.#noted.delete(idOf(position));
    return found.flatMap((one) => this.#deliveriesOf(one));
  }

  /** Deletes the entries that have been taken so far. The record must be durable. */
  deleteFinished(): void {
    const receiver = this.#receiver;
    for (const [position, version] of this.#finished.splice(0)) {
      const deletion = remove(registersAt(receiver.at), entryKey(receiver, position), version);
      receiver.track(deletion.then(() => this.#deleted.push(idOf(position))));
    }
  }

  /** No `next` may be in progress. */
  forgetDeleted(): void {
    for (const id of this.#deleted.splice(0)) this.#receiver.record.taken.delete(id);
  }

  #readNoted(): Promise<Found[]> {
    const receiver = this.#receiver;
    const reads: Promise<Found>[] = [];
    for (const position of this.#noted.values()) {
      const read = registersAt(receiver.at).read(entryKey(receiver, position));
      if (reads.push(read.then((state) => ({ ...state, position }))) === ENTRIES_PER_READ) break;
    }
    return Promise.all(reads);
  }

  async #list(): Promise<Found[]> {
    const known = new Set([...this.#listed, ...this.#noted.keys()]);
    this.#mustList = false;
    const listed: Found[] = [];
    let rest: KeyRange | null = mailboxRange(this.#receiver);
    for (let bytes = 0; rest !== null && listed.length < ENTRIES_PER_LISTING && bytes < LISTED_BYTES_MAX;) {
      const page: Page = await registersAt(this.#receiver.at).page(rest, ENTRIES_PER_LISTING);
      for (const register of page.registers) {
        listed.push({ ...register, position: positionInKey(register.key) });
        bytes += register.bytes.length;
      }
      rest = page.rest;
    }
    const committed = await this.#committedOf(listed);
    this.#listed = new Set(committed.map(({ position }) => idOf(position)));
    const unknown = committed.findIndex(({ position }) => !known.has(idOf(position)));
    this.#mustList ||= unknown !== -1 || (rest !== null && committed.length > 0);
    return unknown === -1 ? committed : committed.slice(0, unknown);
  }

  /** Leaves out an entry that is not decided yet, and the later entries of its sender. */
  async #committedOf(listed: readonly Found[]): Promise<Found[]> {
    const verdicts = await Promise.all(listed.map((found) => this.#verdictOn(found)));
    const undecided = new Set<string>();
    return listed.filter(({ position: [, sender] }, i) => {
      if (verdicts[i] === 'undecided') undecided.add(sender);
      return verdicts[i] === 'committed' && !undecided.has(sender);
    });
  }

  /**
   * Once the sender's head has another version, a prepared entry is committed only if the outbox has it. The sender
   * marks an entry as ready before it forgets it, so the deletion here then fails.
   */
  async #verdictOn(found: Found): Promise<'committed' | 'undecided' | 'gone'> {
    const { at } = this.#receiver;
    const { position, version } = found;
    const preparer = (entryIn(found) as Entry)[1];
    if (preparer === null) return 'committed';
    const verdict = await decisionOf(at, preparer, position);
    if (verdict === 'undecided' && position[0] + PREPARED_MS < at.env.systemTime())
      this.#receiver.wakeSender({ type: preparer[0], key: preparer[1] });
    if (verdict !== 'gone') return verdict;
    const { current } = await registersAt(at).swap(entryKey(this.#receiver, position), version, null);
    return current.bytes === null ? 'gone' : this.#verdictOn({ ...current, position });
  }

  #deliveriesOf(found: Found): Delivery[] {
    const { taken } = this.#receiver.record;
    const { position, version } = found;
    const [id, messages] = [idOf(position), entryIn(found)?.[0] ?? []];
    const first = taken.get(id)?.[1] ?? 0;
    return (first === ALL_TAKEN ? [] : messages.slice(first)).map((message, i) => ({
      message: { ...message, id: idOf(position, first + i), sentMs: position[0], attempts: 0 },
      take: () => {
        const isLast = first + i + 1 === messages.length;
        taken.set(id, [position, isLast ? ALL_TAKEN : first + i + 1]);
        if (isLast) this.#finished.push([position, version]);
      },
    }));
  }
}

function decisionOf(
  at: Scheduler,
  [type, key, version]: Preparer,
  position: Position,
): Promise<'committed' | 'undecided' | 'gone'> {
  return readCommitted(at, { type, key }, async (sender) => {
    if (sender.version === version) return 'undecided';
    return (await OUTBOX.get(sender.ledger, position)) === null ? 'gone' : 'committed';
  });
}
