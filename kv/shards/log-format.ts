/** The registers of a redo log: a header, and a ring of slots. Entry n is in slot n modulo `SLOTS`. */
import {
  registerKey,
  termIn,
  type ListedRegister,
  type RegisterKey,
  type Registers,
  type RegisterState,
} from '../backends/registers.ts';
import { rangeOfPrefix } from '../order.ts';
import { field, fieldsIn, numberAt, sortable, SORTABLE_BYTES } from './bytes.ts';
import { beyond, type Row } from './pages.ts';
import { Table } from './table.ts';

export const LOGS = '$log';
export const SLOTS = 256;

/** Only an entry with a single row is larger. */
const ENTRY_BYTES = 768 * 1024;
/** An entry begins with its number, the epoch of its writer, and whether it is the last one of its commit. */
const MARK_AT: number = 2 * SORTABLE_BYTES;
const [LAST, CONTINUED] = ['.', '+'];

export interface Header {
  /** The epoch of the map in which the log was last taken. */
  readonly epoch: number;
  /** The rows of all earlier entries have been applied. */
  readonly from: number;
  readonly batch: number;
  /** Whether the rows of `batch` may be on their way. */
  readonly isApplying: boolean;
  /** The batches that were on their way when the log was taken. */
  readonly voided: readonly number[];
}

export function headerIn(state: Pick<RegisterState, 'bytes'>): Header {
  return (termIn(state) as Header | null) ?? { epoch: 0, from: 1, batch: 0, isApplying: false, voided: [] };
}

/** The entries of one commit, which begins with entry `first`. */
export function encodeCommit(first: number, epoch: number, changes: readonly Row<string | null>[]): string[] {
  const bodies: string[] = [];
  let body = '';
  for (const [key, value] of changes) {
    const row = field(key) + field(value);
    if (body !== '' && body.length + row.length > ENTRY_BYTES) body = (bodies.push(body), '');
    body += row;
  }
  bodies.push(body);
  return bodies.map(
    (one, i) => sortable(first + i) + sortable(epoch) + (i === bodies.length - 1 ? LAST : CONTINUED) + one,
  );
}

/** A slot without an entry. The owners of a log never write the same bytes. */
export function emptySlot(epoch: number): string {
  return sortable(0) + sortable(epoch);
}

/** The number of the entry in a slot, or 0. */
export function entryIn(slot: Pick<RegisterState, 'bytes'> | undefined): number {
  return slot?.bytes == null ? 0 : numberAt(slot.bytes, 0);
}

/** The registers of one log. All operations reject with a `StoreError`. */
export class LogRegisters {
  readonly header: RegisterKey;
  readonly #table: Table;
  readonly #prefix: string;

  constructor(registers: Registers, type: string, log: number) {
    this.header = registerKey(type, LOGS, type, log);
    this.#table = new Table(registers, LOGS, type);
    this.#prefix = sortable(log);
  }

  slotOf(entry: number): RegisterKey {
    return this.#table.registerOf(this.#prefix + sortable(entry % SLOTS));
  }

  /** The slots that exist, by their index. Their bytes have only the number of the entry. */
  async listSlots(): Promise<(ListedRegister | undefined)[]> {
    const slots: ListedRegister[] = [];
    const query = { range: rangeOfPrefix(this.#prefix), limit: SLOTS + 1, valueBytes: SORTABLE_BYTES };
    for (;;) {
      const { rows, last } = await this.#table.page(query);
      for (const [key, slot] of rows) slots[numberAt(key, SORTABLE_BYTES)] = slot;
      if (last === null) return slots;
      query.range = beyond(query, last);
    }
  }

  /** The latest change of each row in the whole commits from `from` to `next`. Null if a slot has been used again. */
  async readChanges(from: number, next: number): Promise<Map<string, string | null> | null> {
    const reads = Array.from({ length: next - from }, (_, i) => this.#table.registers.read(this.slotOf(from + i)));
    const slots = await Promise.all(reads);
    if (slots.some((slot, i) => entryIn(slot) !== from + i)) return null;
    const entries = slots.map(({ bytes }) => bytes as string);
    const changes = new Map<string, string | null>();
    for (const entry of entries.slice(0, entries.findLastIndex((one) => one[MARK_AT] === LAST) + 1)) {
      const fields = fieldsIn(entry, MARK_AT + 1);
      for (let i = 0; i < fields.length; i += 2) changes.set(fields[i] as string, fields[i + 1] as string | null);
    }
    return changes;
  }

  /**
   * Reads the unapplied rows without disturbing the owner. The header must have the same `from` before and after the
   * listing. With only the first read, a slot that is emptied or used again looks like the end of the log. With only
   * the second:
   *
   * 1. Entry n changes a row, and the listing ends with it.
   * 2. Entry n + 1 changes the row again, so the header passes entry n although the row has not been written.
   * 3. The reader skips entry n, and takes an older value from the row's register.
   */
  async readUnapplied(): Promise<Map<string, string | null>> {
    const readFrom = async (): Promise<number> => headerIn(await this.#table.registers.read(this.header)).from;
    for (let from = await readFrom(); ;) {
      const [before, slots] = [from, await this.listSlots()];
      if ((from = await readFrom()) !== before) continue;
      const changes = await this.readChanges(from, endOfLog(slots, from));
      if (changes !== null) return changes;
    }
  }
}

/** The number of the first entry that does not exist. */
export function endOfLog(slots: readonly (ListedRegister | undefined)[], from: number): number {
  let next = from;
  while (entryIn(slots[next % SLOTS]) === next) next += 1;
  return next;
}
