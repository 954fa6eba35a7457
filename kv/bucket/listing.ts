/** What a member says of its keys to whoever lists them: everything but the values. */
import type { Env } from '../../runtime/env.ts';
import type { Cell, KeyedEntry } from '../paxos/messages.ts';
import { readEntries, writeEntry } from './entry-fields.ts';
import { fieldsOf, readAll, readCount, writeCount } from './fields.ts';
import { selectsOf, type Selector } from './selector.ts';

/** Whole shards, and which comes after them. */
export interface KeysPart {
  readonly next: number;
  readonly entries: readonly KeyedEntry[];
}

/** Of the selected keys (null: of all) the cells, of their lifetimes the queues of locks, and the newest change. */
export function writePart({ next, entries }: KeysPart, selector: Selector | null): Uint8Array {
  const selects = selector === null ? null : selectsOf(selector);
  return fieldsOf((writer) => {
    writeCount(writer, next);
    for (const [key, entry] of entries) {
      const { promised, acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = entry;
      if (cell === null || selects?.(key) === false) continue;
      writeEntry(writer, key, { promised, acceptedAt, fast, cell: headOf(cell), chosen, acceptedEpoch, floorBefore });
    }
  });
}

/** A part of a large table is thousands of entries: so many of them are looked at in one turn. */
export const ENTRIES_A_TURN = 500;

/** What `KeyTable.from` gives, in as many turns as it takes. */
export async function gatherPart(walk: Iterator<KeyedEntry, number>, env: Env): Promise<KeysPart> {
  const entries: KeyedEntry[] = [];
  for (let step = walk.next(); ; step = walk.next()) {
    if (step.done === true) return { next: step.value, entries };
    if (entries.push(step.value) % ENTRIES_A_TURN === 0) await new Promise<void>((resolve) => env.yieldTurn(resolve));
  }
}

/** Spelt out, as above: on Node 20 the spreads took longer than all the rest. */
function headOf({ live, once, created, bind, history, historyCut, guard }: Cell): Cell {
  const queue = bind?.tickets === undefined ? null : bind;
  const head = { live, once, value: null, created, bind: queue, history: history.slice(0, 1), historyCut };
  return guard === undefined ? head : { ...head, guard };
}

/** Throws `bad_frame`. */
export function readPart(bytes: unknown): KeysPart {
  return readAll(bytes, (reader) => ({ next: readCount(reader), entries: readEntries(reader) }));
}
