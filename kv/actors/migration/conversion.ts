/**
 * Converts the actors of one type while it owns all shards: first it copies the heads and their trees, and then it
 * moves the entries. Every commit records how far it has come, so a successor repeats and skips nothing.
 */
import { termToText, textToTerm } from '../../../runtime/internal.ts';
import { nameInKey, type ListedRegister, type RegisterKey } from '../../backends/registers.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { sortKeyOf, type SortKey } from '../../order.ts';
import { encodeMessage } from '../message.ts';
import type { RecordStore } from '../storage/record-store.ts';
import { ActorRecord } from '../storage/record.ts';
import { MIGRATION } from '../storage/row-keys.ts';
import type { ShardRecord } from '../storage/shard-record.ts';
import { OLD_HEADS, OLD_MAIL, oldEntryIn, oldHeadIn, type OldHead } from './old-format.ts';
import { rangeOfSpace, type OldStore } from './old-store.ts';
import { copyHead, copyLedgerRow, copyStorageRow, messagesIn } from './translate.ts';

/** What one run of the migration has done. */
export type Tally = Record<'actors' | 'rows' | 'messages' | 'deleted', number>;

export interface Migration {
  readonly old: OldStore;
  readonly tally: Tally;
}

interface Progress {
  /** The heads before this sort key have been copied. */
  head: SortKey;
  /** For the head with that sort key, the key from which each tree remains to be copied. */
  rows: string;
  ledger: string;
  /** The entries whose messages have been moved, and that may still exist. */
  moved: RegisterKey[];
}

export class Conversion {
  readonly #old: OldStore;
  readonly #tally: Tally;
  readonly #type: string;
  readonly #store: RecordStore;
  readonly #shards: ReadonlyMap<number, ShardRecord>;
  readonly #progress: Progress;

  constructor({ old, tally }: Migration, type: string, store: RecordStore, shards: ReadonlyMap<number, ShardRecord>) {
    this.#old = old;
    this.#tally = tally;
    this.#type = type;
    this.#store = store;
    this.#shards = shards;
    this.#progress = { head: rangeOfSpace(OLD_HEADS, type).from, rows: '', ledger: '', moved: [] };
  }

  /** Rejects with a `StoreError`. */
  async run(): Promise<void> {
    const [{ rows }, progress, old] = [this.#store, this.#progress, this.#old];
    const [stored, saveRecords] = [await rows.get(MIGRATION), rows.beforeClose];
    if (stored !== null) Object.assign(progress, textToTerm(stored));
    rows.beforeClose = () => (saveRecords?.(), rows.set(MIGRATION, termToText(progress)));
    for await (const heads of old.list({ from: progress.head, to: rangeOfSpace(OLD_HEADS, this.#type).to }))
      for (const head of heads) await this.#copyActor(head);
    await rows.whenDurable();
    await old.remove(progress.moved);
    for await (const entries of old.list(rangeOfSpace(OLD_MAIL, this.#type))) await this.#move(entries);
    progress.moved = [];
    rows.reserve(0);
  }

  async #copyActor(register: ListedRegister): Promise<void> {
    const [store, progress] = [this.#store, this.#progress];
    const [key, head, sortKey] = [
      nameInKey(register.key) as string,
      oldHeadIn(register) as OldHead,
      sortKeyOf(register.key),
    ];
    const shard = this.#shardOf(key);
    const record = sortKey === progress.head ? await store.load(shard, key) : new ActorRecord(store, shard, key, null);
    progress.head = sortKey;
    copyHead(record, head);
    record.touch();
    for (const tree of ['rows', 'ledger'] as const)
      for await (const rows of this.#old.rows({ type: this.#type, key }, head[tree], progress[tree])) {
        for (const row of rows) {
          (tree === 'rows' ? copyStorageRow : copyLedgerRow)(record, row, head);
          progress[tree] = `${row[0]}\0`;
        }
        this.#tally.rows += rows.length;
        record.touch();
        await this.#endTransaction();
      }
    Object.assign(progress, { head: `${sortKey}\0`, rows: '', ledger: '' });
    this.#tally.actors += 1;
    await this.#endTransaction();
  }

  /** The entries of one sender are listed in the order of its sends. */
  async #move(registers: readonly ListedRegister[]): Promise<void> {
    const [store, old, progress] = [this.#store, this.#old, this.#progress];
    const entries = registers.map(oldEntryIn);
    const load = async (key: string): Promise<readonly [string, readonly [ActorRecord, OldHead | null]]> => [
      key,
      await Promise.all([store.load(this.#shardOf(key), key), old.head({ type: this.#type, key })]),
    ];
    const receivers = new Map(await Promise.all([...new Set(entries.flatMap((one) => one?.key ?? []))].map(load)));
    const verdicts = await Promise.all(entries.map(async (entry) => entry !== null && (await old.isCommitted(entry))));
    progress.moved = [];
    for (const [i, entry] of entries.entries()) {
      progress.moved.push((registers[i] as ListedRegister).key);
      store.rows.reserve(0);
      if (entry === null || verdicts[i] !== true) continue;
      const [record, head] = receivers.get(entry.key) as readonly [ActorRecord, OldHead | null];
      for (const [message, isDelayed] of messagesIn(entry, head)) {
        if (isDelayed) record.addTo(record.mail.delayed, message.sentMs, encodeMessage(message));
        else record.addToInbox(encodeMessage(message), message.sentMs);
        this.#tally.messages += 1;
      }
      await this.#endTransaction();
    }
    await store.rows.whenDurable();
    await old.remove(
      progress.moved,
      registers.map(({ version }) => version),
    );
    this.#tally.deleted += registers.length;
  }

  /** The rows and the progress must agree whenever this object waits, because a commit may then begin. */
  async #endTransaction(): Promise<void> {
    const { rows } = this.#store;
    rows.endTransaction();
    if (rows.isBacklogged) await rows.whenDurable();
  }

  #shardOf(key: string): ShardRecord {
    return this.#shards.get(shardOfActor(key)) as ShardRecord;
  }
}
