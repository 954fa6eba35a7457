/** How keys are distributed over the shards of a table, which is the same on every member. */
import type { TermWriter } from '../../../runtime/internal.ts';
import { hashText } from '../../hash.ts';
import type { Entry, Key, KeyedEntry } from '../../paxos/messages.ts';
import { unpackEntry, writeEntry } from '../entry-fields.ts';
import { writeCount } from '../fields.ts';
import { Cursor, type Frozen } from './block.ts';

export const SHARDS = 256;

/** The hash of a key. It has 30 bits, so that V8 stores it as a small integer. */
export function hashOf(key: Key): number {
  return hashText(key) & (2 ** 30 - 1);
}

/** Positions order the keys by shard, and within a shard by hash. Different keys may share a position. */
export const POSITIONS_PER_SHARD: number = 2 ** 30 / SHARDS;

export function positionOf(key: Key): number {
  const hash = hashOf(key);
  return (hash % SHARDS) * POSITIONS_PER_SHARD + Math.floor(hash / SHARDS);
}

export type Positioned = readonly [position: number, key: Key, read: () => Entry | undefined];

/** The records of one shard from a position on. */
export function inPositionOrder(blocks: readonly Frozen[], start: number): Positioned[] {
  const found: Positioned[] = [];
  for (const cursor = new Cursor(blocks); cursor.advance();) {
    const { block, at } = cursor;
    const key = block.key(at);
    const position = positionOf(key);
    if (position >= start) found.push([position, key, () => block.value(at, unpackEntry)]);
  }
  return found.sort((a, b) => a[0] - b[0]);
}

export function* entriesIn(blocks: readonly Frozen[]): Generator<KeyedEntry> {
  for (const cursor = new Cursor(blocks); cursor.advance();)
    yield [cursor.block.key(cursor.at), cursor.block.value(cursor.at, unpackEntry)];
}

/** Writes the entry at the cursor as `writeEntry` would, usually without decoding it. */
export function writeEntryAt(writer: TermWriter, { block, at }: Cursor): void {
  // A marked entry may have observations, which are never stored.
  if (block.isMarked(at)) return writeEntry(writer, block.key(at), block.value(at, unpackEntry));
  writeCount(writer, block.valueStart(at) - block.keyStart(at));
  writer.bytes(block.bytes.subarray(block.keyStart(at), block.valueEnd(at)));
}
