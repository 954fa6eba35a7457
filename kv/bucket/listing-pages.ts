/**
 * A member's side of a key listing: it produces pages of its entries with at most the first bytes of their values.
 * See list-keys.ts for the caller's side.
 */
import { boundBefore, splitRange, type DirectedRange, type SortKey } from '../order.ts';
import { sameBallot } from '../paxos/ballot.ts';
import type { Cell, Config, Holding, KeyedEntry } from '../paxos/messages.ts';
import { knownChosen, quorumSize, type Choice } from '../paxos/quorum.ts';
import { readEntries, writeEntry } from '../storage/entry-fields.ts';
import { fieldsOf, malformed, readAll, readText, writeText } from '../storage/fields.ts';
import type { KeyTable } from '../storage/keys/key-table.ts';
import { assertEntry } from '../storage/storable.ts';

/** The most entries in a page. A member produces a page in one step, which takes a few milliseconds. */
export const PAGE_ENTRIES_MAX = 1000;
/** A page ends once its keys have this size. */
const PAGE_KEY_BYTES = 1024 * 1024;

/** The reply of a member that is still building the index of its table. */
export const INDEXING = 'indexing';

/** All of a member's entries in the first part of a range that is split at `next` (see `splitRange`). */
export interface KeysPage {
  readonly next: SortKey;
  readonly entries: readonly KeyedEntry[];
}

/** The first entries of a range in its direction. The table must be indexed. */
export function pageOf(table: KeyTable, { from, to, isReverse }: DirectedRange, limit: number): KeysPage {
  const entries: KeyedEntry[] = [];
  let bytes = 0;
  for (const [sortKey, key, entry] of table.inOrder(isReverse ? to : from, isReverse)) {
    if (sortKey < from || sortKey >= to) break;
    if (entries.length >= Math.min(limit, PAGE_ENTRIES_MAX) || bytes >= PAGE_KEY_BYTES)
      return { next: boundBefore(sortKey, isReverse), entries };
    entries.push([key, entry]);
    bytes += key.length;
  }
  return { next: isReverse ? from : to, entries };
}

/** Encodes a page with the first `valueBytes` of each value, and without the entries that hold only a promise. */
export function writeKeysPage({ next, entries }: KeysPage, valueBytes = 0): Uint8Array {
  return fieldsOf((writer) => {
    writeText(writer, next);
    for (const [key, entry] of entries) {
      const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = entry;
      if (cell === null) continue;
      writeEntry(writer, key, {
        promised,
        acceptedAt,
        fast,
        cell: headOf(cell, valueBytes),
        chosen,
        acceptedEpoch,
        lowWaterBefore,
      });
    }
  });
}

/**
 * Whether the members' entries leave it open if the key exists. There are three cases:
 *
 * - The newest acceptance is not known to be chosen, so it may never be.
 * - A chosen value is held by fewer than a quorum. It may have been deleted before the listing began, and purged by the
 *   members that answered later (see `paxos/read.ts`). That is ruled out if a second request (`isRetry`) sees it again.
 * - The newest acceptance is a tombstone that no member reports as chosen. Counting acceptances is not enough here,
 *   because members list entries that they have not synced yet.
 */
export function isDisputed(newest: Choice, held: readonly Holding[], config: Config, isRetry: boolean): boolean {
  if (!newest.cell.live && !held.some((one) => one.chosen && sameBallot(one.acceptedAt, newest.acceptedAt)))
    return true;
  const alike = held.filter(({ cell }) => (cell?.live === true) === newest.cell.live).length;
  if (alike === held.length && !newest.fast) return false;
  return !knownChosen(newest, held, config) || (!isRetry && alike < quorumSize(config.size));
}

/**
 * Whether a read could have returned the newest cell (PROTOCOL.md, 4), so that its version and its value can be used.
 * For the reasons given at `isDisputed`, that takes both a chosen hint and a quorum that holds the cell.
 */
export function isReadable(newest: Choice, held: readonly Holding[], config: Config): boolean {
  const holders = held.filter(
    ({ fast, acceptedAt }) => fast === newest.fast && sameBallot(acceptedAt, newest.acceptedAt),
  );
  return holders.length >= quorumSize(config.size) && holders.some(({ chosen }) => chosen);
}

/**
 * A cell without its lifetime and older history, and with only the first bytes of its value. The fields are listed
 * because spreads are slow on Node 20.
 */
export function headOf({ live, once, value, created, history, historyCut, fencing }: Cell, valueBytes = 0): Cell {
  const cut = valueBytes > 0 && typeof value === 'string' ? value.slice(0, valueBytes) : null;
  const head = { live, once, value: cut, created, bind: null, history: history.slice(0, 1), historyCut };
  return fencing === undefined ? head : { ...head, fencing };
}

/** Decodes a page of the range. @throws `bad_frame` if the page is malformed or does not end within the range */
export function readKeysPage(bytes: unknown, range: DirectedRange): KeysPage {
  const page = readAll(bytes, (reader) => ({ next: readText(reader), entries: readEntries(reader) }));
  const [listed, rest] = splitRange(range, page.next);
  if (listed.from >= listed.to || rest.from > rest.to)
    throw malformed('the key listing cursor did not advance within its range');
  for (const entry of page.entries) assertEntry(entry);
  return page;
}
