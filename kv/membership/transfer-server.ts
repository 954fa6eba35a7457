/**
 * The source's side of a state transfer (PROTOCOL.md, 7.3 and 7.9). It answers from the live tables and keeps no copy.
 * Its only state is the set of changed keys for each node that is copying before its step.
 */
import type { Pid, Self } from '../../runtime/index.ts';
import { TermWriter } from '../../runtime/internal.ts';
import { ZERO } from '../paxos/ballot.ts';
import type { Ballot, Key } from '../paxos/messages.ts';
import type { Progress } from '../paxos/transfer.ts';
import { isCount, isBoolean, isString, listOf, orNull, union, type Shape } from '../servers/shape.ts';
import { writeEntry } from '../storage/entry-fields.ts';
import { writeBallot, writeCount } from '../storage/fields.ts';
import type { Positioned } from '../storage/keys/shards.ts';
import type { Replica } from '../storage/replica.ts';
import type { Changes, Storage } from '../storage/storage.ts';
import type { Table } from '../storage/table.ts';

/** Larger pages would delay the votes that share the thread and the connection with them. */
const PAGE_BYTES = 256 * 1024;

/** The identity and epochs that the client expects of the source. The source serves only if they all hold. */
export interface Expectation extends Progress {
  readonly epoch: number;
}

export type TransferQuery =
  /** Lists the buckets. With `track`, changed keys are recorded from now on. */
  | { readonly kind: 'tables'; readonly track: boolean }
  /** Reads the entries from a position on. If `keys` is given, only those are read, and the position is an index. */
  | { readonly kind: 'page'; readonly bucket: string; readonly from: number; readonly keys: readonly Key[] | null }
  /** The next part of the changed keys. An empty answer ends the list, and the next query starts a new one. */
  | { readonly kind: 'changes' };

export const isTransferQuery: Shape = union({
  tables: { track: isBoolean },
  page: { bucket: isString, from: isCount, keys: orNull(listOf(isString)) },
  changes: {},
});

export interface Page {
  /** The low-water mark, followed by a position and an entry for each key. */
  readonly bytes: Uint8Array;
  /** The page has every key below this position; null if there are no more. */
  readonly next: number | null;
}

export type ChangedKeys = readonly { readonly bucket: string; readonly key: Key }[];

export type TransferAnswer = readonly string[] | Page | ChangedKeys;

interface Tracker {
  readonly storage: Storage;
  readonly changes: Changes;
  /** The list that is being fetched. */
  pending: Iterator<ChangedKeys[number]> | null;
}

export class TransferServer {
  readonly #self: Self;
  readonly #replica: Replica;
  /** The trackers, by the key of the client's pid. */
  readonly #trackers: Map<string, Tracker> = new Map();
  readonly #writer: TermWriter = new TermWriter(2 * PAGE_BYTES);

  constructor(self: Self, replica: Replica) {
    this.#self = self;
    this.#replica = replica;
  }

  /**
   * Answers a query of a state transfer. Returns null if this node's state is not what the client expects of its
   * source.
   */
  answer(client: Pid, expected: Expectation, query: TransferQuery): TransferAnswer | null {
    const { storage, saved } = this.#replica;
    // Tables that have just been recovered may still include a destroyed one, until they adopt the configuration.
    if (storage?.epoch !== expected.epoch || saved.id !== expected.id || saved.syncedEpoch < expected.syncedEpoch)
      return null;
    if (query.kind === 'page') return this.#page(storage.tables.get(query.bucket), query);
    if (query.kind === 'changes') return this.#changes(storage, client);
    if (query.track && !this.#trackers.has(client.key)) {
      const changes: Changes = new Map();
      storage.trackers.add(changes);
      this.#trackers.set(client.key, { storage, changes, pending: null });
      this.#self.monitor(client);
    }
    return [...storage.tables.keys()];
  }

  onDown({ key }: Pid): void {
    const tracker = this.#trackers.get(key);
    tracker?.storage.trackers.delete(tracker.changes);
    this.#trackers.delete(key);
  }

  #page(table: Table | undefined, { from, keys }: TransferQuery & { kind: 'page' }): Page {
    if (table === undefined) return writePage(this.#writer, ZERO, [], PAGE_BYTES);
    const { keys: stored, lowWater } = table.acceptor;
    function* entries(): Generator<Positioned> {
      for (const [position, key] of keys?.entries() ?? stored.keysFrom(from))
        yield [position, key, () => stored.peek(key)];
    }
    return writePage(this.#writer, lowWater, entries(), PAGE_BYTES);
  }

  #changes(storage: Storage, client: Pid): ChangedKeys | null {
    const tracker = this.#trackers.get(client.key);
    // A tracker from before a recovery of the tables may have missed changes.
    if (tracker?.storage !== storage) return null;
    if (tracker.pending === null) {
      tracker.pending = keysIn([...tracker.changes]);
      tracker.changes.clear();
    }
    const part: ChangedKeys[number][] = [];
    for (let bytes = 0; bytes < PAGE_BYTES;) {
      const next = tracker.pending.next();
      if (next.done === true) break;
      part.push(next.value);
      bytes += next.value.bucket.length + next.value.key.length;
    }
    if (part.length === 0) tracker.pending = null;
    return part;
  }
}

/** The page ends at the first new position after `bytesMax`. */
export function writePage(writer: TermWriter, lowWater: Ballot, entries: Iterable<Positioned>, bytesMax: number): Page {
  writeBallot(writer, lowWater);
  let last = -1;
  for (const [position, key, read] of entries) {
    if (position > last && last >= 0 && writer.position >= bytesMax) return { bytes: writer.take(), next: position };
    const entry = read();
    if (entry === undefined) continue;
    writeCount(writer, (last = position));
    writeEntry(writer, key, entry);
  }
  return { bytes: writer.take(), next: null };
}

function* keysIn(changes: readonly [string, Map<Key, true>][]): Generator<ChangedKeys[number]> {
  for (const [bucket, keys] of changes) for (const key of keys.keys()) yield { bucket, key };
}
