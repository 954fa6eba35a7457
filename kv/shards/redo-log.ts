/**
 * A redo log, as its owner writes it. Every write expects a version from before any takeover (PROTOCOL.md, 11.2, 11.3).
 */
import assert from 'node:assert/strict';
import { bytesOf, type RegisterKey, type Registers } from '../backends/registers.ts';
import { shardError } from './error-messages.ts';
import { emptySlot, endOfLog, entryIn, headerIn, LogRegisters, SLOTS, type Header } from './log-format.ts';
import { stampOf } from './stored-rows.ts';

/** The store as the owner of a log uses it. */
export interface LogStore {
  readonly type: string;
  readonly registers: Registers;
  /** Repeats an operation while the store is unavailable. Rejects when the owner has ended. */
  persist<T>(operation: () => Promise<T>): Promise<T>;
}

/** The methods reject with `lock_lost` if another host has taken the log. */
export class RedoLog {
  readonly number: number;
  /** The header as of its last successful write. */
  header!: Header;
  /** The number of the next entry. */
  next = 0;
  readonly #store: LogStore;
  readonly #keys: LogRegisters;
  readonly #epoch: number;
  #headerVersion = 0;
  readonly #versions: number[] = [];
  /** By index, the entry that a slot holds, and the write that empties a slot. */
  readonly #used = new Map<number, number>();
  readonly #clearing = new Map<number, Promise<void>>();

  constructor(store: LogStore, number: number, epoch: number) {
    this.#store = store;
    this.#keys = new LogRegisters(store.registers, store.type, number);
    this.number = number;
    this.#epoch = epoch;
  }

  get stamp(): string {
    return stampOf(this.number, this.header.batch);
  }

  get voided(): string[] {
    return this.header.voided.map((batch) => stampOf(this.number, batch));
  }

  get freeSlots(): number {
    return this.header.from + SLOTS - this.next;
  }

  /** Fences the former owners, and resolves to the rows that they may not have applied. */
  async open(): Promise<Map<string, string | null>> {
    const store = this.#store;
    await store.persist(() => this.#takeHeader());
    await store.persist(() => this.#seal());
    const changes = await store.persist(() => this.#keys.readChanges(this.header.from, this.next));
    if (changes === null) throw this.#fenced();
    // A host that was paused may have learned the versions of the slots after a later host had sealed them.
    await this.announce(this.header.from, false);
    return changes;
  }

  /** Appends must not overlap. */
  async append(entry: string): Promise<void> {
    assert(this.freeSlots > 0);
    const index = this.next % SLOTS;
    const clearing = this.#clearing.get(index);
    this.#used.set(index, this.next);
    if (clearing !== undefined) await clearing;
    await this.#writeSlot(index, entry);
    this.next += 1;
  }

  /** Confirms the previous batch, and begins the next one. Announcements must not overlap. */
  async announce(from: number, isApplying: boolean): Promise<void> {
    const header = { ...this.header, from, isApplying, batch: this.header.batch + 1 };
    this.#headerVersion = await this.#swap(this.#keys.header, this.#headerVersion, bytesOf(header));
    this.header = header;
  }

  /** Removes the entries that the header has passed, except one that an append is overwriting. */
  async clear(): Promise<void> {
    for (const [index, entry] of this.#used) {
      if (entry >= this.header.from) continue;
      this.#used.delete(index);
      this.#clearing.set(
        index,
        this.#writeSlot(index, emptySlot(this.#epoch)).then(() => void this.#clearing.delete(index)),
      );
    }
    await Promise.all(this.#clearing.values());
  }

  async #takeHeader(): Promise<void> {
    const { registers } = this.#store;
    for (let current = await registers.read(this.#keys.header); ;) {
      const { epoch, from, batch, isApplying, voided } = headerIn(current);
      if (epoch > this.#epoch) throw this.#fenced();
      this.header = {
        epoch: this.#epoch,
        from,
        batch,
        isApplying: false,
        voided: isApplying ? [...voided, batch] : voided,
      };
      const swapped = await registers.swap(this.#keys.header, current.version, bytesOf(this.header));
      current = swapped.current;
      if (swapped.isWritten) return void (this.#headerVersion = current.version);
    }
  }

  /** Changes the version of the slot that the former owner would write next. */
  async #seal(): Promise<void> {
    for (let isSealed = false; !isSealed;) {
      const slots = await this.#keys.listSlots();
      this.next = endOfLog(slots, this.header.from);
      for (let index = 0; index < SLOTS; index++) {
        this.#versions[index] = slots[index]?.version ?? 0;
        if (entryIn(slots[index]) > 0) this.#used.set(index, entryIn(slots[index]));
      }
      // The former owner would first have to write the header.
      if (this.freeSlots === 0) return;
      const index = this.next % SLOTS;
      if (entryIn(slots[index]) > this.next) throw this.#fenced();
      const slot = this.#keys.slotOf(index);
      const sealed = await this.#store.registers.swap(slot, this.#versions[index] as number, emptySlot(this.#epoch));
      [isSealed, this.#versions[index]] = [sealed.isWritten, sealed.current.version];
    }
  }

  async #writeSlot(index: number, bytes: string): Promise<void> {
    this.#versions[index] = await this.#swap(this.#keys.slotOf(index), this.#versions[index] as number, bytes);
  }

  /** No other host writes the same bytes, so finding them proves that an attempt with an unknown outcome succeeded. */
  async #swap(key: RegisterKey, version: number, bytes: string): Promise<number> {
    const { current } = await this.#store.persist(() => this.#store.registers.swap(key, version, bytes));
    if (current.bytes !== bytes) throw this.#fenced();
    return current.version;
  }

  #fenced(): Error {
    return shardError('shards_taken', 'not-applied', { type: this.#store.type });
  }
}
