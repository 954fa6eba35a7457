/** A table as it was at some moment: where it lies, and where it has arrived. Both know its shards. */
import type { TermWriter } from '../../../runtime/internal.ts';
import type { SealedEntries } from '../../paxos/entries.ts';
import { hashText } from '../../paxos/hash.ts';
import type { Key, KeyedEntry } from '../../paxos/messages.ts';
import { readEntry, unpackEntry, writeEntry } from '../entry-fields.ts';
import { FieldReader, writeCount } from '../fields.ts';
import { Cursor, type Frozen } from './block.ts';

export const SHARDS = 256;

/** The same at every member, and small enough to be no object. */
export function hashOf(key: Key): number {
  return hashText(key) & (2 ** 30 - 1);
}

/** In which of the small Maps a key lies, at every member: whoever asks for all keys goes from one to the next. */
export function shardAt(key: Key): number {
  return hashOf(key) % SHARDS;
}

export function* entriesIn(blocks: readonly Frozen[]): Generator<KeyedEntry> {
  for (const cursor = new Cursor(blocks); cursor.advance();)
    yield [cursor.block.key(cursor.at), cursor.block.value(cursor.at, unpackEntry)];
}

/** It shares its memory with the table that goes on. */
export class Snapshot implements SealedEntries {
  readonly length: number;
  readonly #shards: readonly (readonly Frozen[])[];
  /** At the entry that was written last: the next one mostly follows it. */
  #cursor: Cursor | null = null;
  #at = -1;

  constructor(length: number, shards: readonly (readonly Frozen[])[]) {
    this.length = length;
    this.#shards = shards;
  }

  *parts(): Generator<Iterable<KeyedEntry>> {
    for (const blocks of this.#shards) yield blocks.length === 0 ? NONE : entriesIn(blocks);
  }

  [Symbol.iterator](): Iterator<KeyedEntry> {
    return entriesIn(this.#shards.flat());
  }

  cursor(): Cursor {
    return new Cursor(this.#shards.flat());
  }

  /** As `writeEntry` would write the entry of that number, mostly without waking it. */
  write(writer: TermWriter, number: number): void {
    if (this.#cursor === null || number < this.#at) [this.#cursor, this.#at] = [this.cursor(), -1];
    for (; this.#at < number; this.#at++) this.#cursor.advance();
    const { block, at } = this.#cursor;
    // it may have observations
    if (block.isMarked(at)) return writeEntry(writer, block.key(at), block.value(at, unpackEntry));
    writeCount(writer, block.valueStart(at) - block.keyStart(at));
    writer.bytes(block.bytes.subarray(block.keyStart(at), block.valueEnd(at)));
  }
}

/** The entry of that number, for a snapshot or a disk. Quick for one after the other. */
export function writeEntryAt(writer: TermWriter, entries: SealedEntries, number: number): void {
  if (entries instanceof Snapshot) entries.write(writer, number);
  else writeEntry(writer, ...((entries as readonly KeyedEntry[])[number] as KeyedEntry));
}

/** Entries of one shard that follow each other, as `writeEntry` has them. */
export interface Run {
  readonly shard: number;
  readonly bytes: Uint8Array;
}

const NONE: readonly KeyedEntry[] = [];

/** Another member's, as the bytes in which it came. It is gone through once: what was given is dropped. */
export class ReceivedTable implements SealedEntries {
  length = 0;
  readonly #shards: Map<number, Uint8Array[]> = new Map();

  /** They have been read once, and hold so many entries. */
  add(runs: readonly Run[], count: number): void {
    this.length += count;
    for (const { shard, bytes } of runs) {
      const known = this.#shards.get(shard);
      if (known === undefined) this.#shards.set(shard, [bytes]);
      else known.push(bytes);
    }
  }

  *parts(): Generator<Iterable<KeyedEntry>> {
    for (let shard = 0; shard < SHARDS; shard++) {
      const runs = this.#shards.get(shard);
      this.#shards.delete(shard);
      yield runs === undefined ? NONE : entriesOf(runs);
    }
  }

  *[Symbol.iterator](): Iterator<KeyedEntry> {
    for (const part of this.parts()) yield* part;
  }
}

function* entriesOf(runs: readonly Uint8Array[]): Generator<KeyedEntry> {
  for (const bytes of runs) for (const reader = FieldReader.again(bytes); !reader.isAtEnd;) yield readEntry(reader);
}
