/** The table of a member with many keys is a Map, whatever sleeps in it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pageTerm, readSnapshot } from '../../../../kv/bucket/acceptor/snapshots.ts';
import { readEntries, writeEntry } from '../../../../kv/storage/entry-fields.ts';
import { fieldsOf, readAll } from '../../../../kv/storage/fields.ts';
import { Cursor } from '../../../../kv/storage/keys/block.ts';
import { KeyTable } from '../../../../kv/storage/keys/key-table.ts';
import { gatherPart } from '../../../../kv/bucket/listing.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { ReceivedTable, shardAt, SHARDS } from '../../../../kv/storage/keys/shards.ts';
import { termToText } from '../../../../runtime/codec/terms.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { Pid } from '../../../../runtime/term/pid.ts';
import { ZERO } from '../../../../kv/paxos/ballot.ts';
import { EMPTY, makeCell, TOMBSTONE } from '../../../../kv/paxos/change.ts';
import { isSettled, PlainEntries, type Entries, type SealedEntries } from '../../../../kv/paxos/entries.ts';
import type { Ballot, Entry, Key, KeyedEntry } from '../../../../kv/paxos/messages.ts';
import { Random } from '../../../../kv/testing/random.ts';
import { heapKept } from '../../../kit/heap.ts';

function entryOf(random: Random, round: number): Entry {
  const b: Ballot = { epoch: 1, round, proposer: 2 ** 52 + random.below(5) };
  const live = random.chance(0.9);
  const history = live && random.chance(0.8) ? [] : [b];
  const cell = {
    live,
    once: live && random.chance(0.5),
    value: `${round}\u00ff`,
    created: b,
    bind: null,
    history,
    historyCut: ZERO,
  };
  const chosen = random.chance(0.8);
  // of what is known to be chosen the epoch is not kept
  const acceptedEpoch = chosen ? 0 : 1;
  const seen = random.chance(0.1) ? [{ life: b }] : [];
  return { promised: b, acceptedAt: b, fast: false, cell, chosen, acceptedEpoch, floorBefore: ZERO, seen };
}

const sorted = (entries: Iterable<readonly [Key, Entry]>): unknown[] =>
  [...entries].sort(([a], [b]) => (a < b ? -1 : 1));

test('large entries are listed a few at a time', () => {
  const table = new KeyTable();
  for (let i = 0; i < 200; i++) table.set('x'.repeat(100_000 + i), entryOf(new Random(1), 1));
  const { length } = [...table.from(0, 2000)];
  assert.ok(length > 0 && length < 20, `${length} at once`);
});

test('a part is listed in many turns, between which the table goes on, and has each key that stays once', async () => {
  const [table, random] = [new KeyTable(), new Random(1)];
  for (let i = 0; i < 3000; i++) table.set(`stays ${i}`, entryOf(random, 1));
  let turns = 0;
  const yieldTurn = (then: () => void): void => {
    turns += 1;
    for (let i = 0; i < 3000; i++) table.set(`${i % 2 === 0 ? 'stays' : turns} ${i}`, entryOf(random, turns + 1));
    then();
  };
  const { next, entries } = await gatherPart(table.from(0, Infinity), { ...realEnv, yieldTurn });
  const stayed = entries.map(([key]) => key).filter((key) => key.startsWith('stays'));
  assert.deepEqual([next, stayed.length, new Set(stayed).size], [SHARDS, 3000, 3000]);
  assert.ok(turns >= 6, `${turns} turns`);
});

/** As another member has them when all pages have come. */
function sent(entries: SealedEntries): { readonly received: ReceivedTable; readonly pages: number } {
  const copy = { id: 1, state: { epoch: 1, floor: ZERO, clock: 0, entries }, starts: [0, 0] };
  const received = new ReceivedTable();
  for (let pages = 0; ; pages++) {
    const page = readSnapshot(
      pageTerm({ me: { name: 'n1@h', id: 'r', boot: 1 } }, copy, { page: pages, ticket: 't' }),
      0,
    );
    if (page === null) return { received, pages };
    received.add(page.runs, page.count);
  }
}

const unsettledOf = (entries: Entries): unknown[] => sorted({ [Symbol.iterator]: () => entries.unsettled() });

test('it holds what a Map holds, through puts, changes, ends and sleep; what was sealed stays as it was', () => {
  const random = new Random(1);
  const table = new KeyTable();
  const map = new PlainEntries();
  const sealed: (readonly [SealedEntries, SealedEntries])[] = [];
  for (let round = 1; round <= 60_000; round++) {
    const key = canonicalKey(`k${random.below(random.chance(0.5) ? 20_000 : 20)}`);
    const what = random.unit();
    if (what < 0.5) {
      const entry = entryOf(random, round);
      for (const one of [table, map]) one.set(key, { ...entry });
    } else if (what < 0.6) assert.equal(table.delete(key), map.delete(key));
    else if (what < 0.8) {
      const [one, other] = [table.get(key), map.get(key)];
      assert.deepEqual(one, other);
      if (one !== undefined && other !== undefined) {
        one.chosen = other.chosen = true;
        one.acceptedEpoch = other.acceptedEpoch = 0;
        one.cell = other.cell = { ...EMPTY, ...one.cell, value: 'x'.repeat(random.below(100)) };
      }
    } else if (what < 0.9) assert.deepEqual(table.peek(key), map.get(key));
    else assert.equal(table.has(key), map.has(key));
    if (round % 14_000 === 0) sealed.push([table.seal(), map.seal()]);
  }
  assert.deepEqual([table.size, table.bytes], [map.size, map.bytes]);
  assert.equal(table.tombstones, [...map.values()].filter(({ cell }) => cell?.live !== true).length);
  assert.ok([...map.values()].some((entry) => !isSettled(entry)));
  assert.deepEqual(unsettledOf(table), unsettledOf(map));
  assert.deepEqual(sorted(table), sorted(map));
  assert.deepEqual([...table.keys()].sort(), [...map.keys()].sort());
  for (const [one, other] of sealed) {
    // the second time from the first page again; and of one that does not send its keys shard by shard
    for (const { received } of [sent(one), sent(one), sent(other)]) {
      assert.equal(received.length, other.length);
      const parts = Array.from(received.parts(), (part): KeyedEntry[] => [...part]);
      assert.ok(parts.every((part, shard) => part.every(([key]) => shardAt(key) === shard)));
      assert.deepEqual(sorted(parts.flat()), sorted(other));
    }
  }
});

test('pages that end by their bytes take each entry out of the table once', (t) => {
  const table = new KeyTable();
  const cell = { ...EMPTY, live: true, value: 'x'.repeat(2000) };
  for (let i = 0; i < 2000; i++) table.set(canonicalKey(i), { ...entryOf(new Random(1), 1), cell });
  const { mock } = t.mock.method(Cursor.prototype, 'advance');
  assert.ok(sent(table.seal()).pages > 20);
  assert.equal(mock.callCount(), table.size);
});

for (const [what, count, value, chosen] of [
  ['many entries that are not settled', 100_000, 100, false],
  ['large values', 100, 500_000, true],
] as const) {
  test(`${what} take next to nothing of the heap`, () => {
    const before = heapKept();
    const table = new KeyTable();
    for (let i = 0; i < count; i++) {
      const cell = { ...EMPTY, live: true, value: Buffer.alloc(value, i).toString('latin1') };
      table.set(`k${i}`, { ...entryOf(new Random(i), 1), chosen, cell });
    }
    const used = heapKept() - before;
    assert.ok(used < 8_000_000 && table.size === count, `${used} bytes`);
  });
}

test('a page is read the second time as it was the first, and not as if this node had written it', () => {
  const pid = new Pid(nameAtom('n1@h'), 1, 0, 1);
  const entry = entryOf(new Random(1), 1);
  const bind = { pid, node: null, key: null, until: null, life: entry.promised };
  const cell = { ...EMPTY, live: true, bind };
  const plain = Buffer.from(fieldsOf((writer) => writeEntry(writer, 'k', { ...entry, cell }))).toString('latin1');
  const wrapped = plain.replace(termToText(pid), () => `h\x03w\x03$jsw\x05local${termToText(pid)}`);
  const bytes = Buffer.from(wrapped, 'latin1');
  const received = new ReceivedTable();
  received.add([{ shard: 0, bytes }], 1);
  assert.notEqual(wrapped, plain);
  assert.deepEqual([...received], readAll(bytes, readEntries));
});

test('a key that is remembered for a day is counted, and no sweep looks at it', () => {
  const [table, entry] = [new KeyTable(), entryOf(new Random(1), 1)];
  const cell = makeCell({ ...TOMBSTONE, bind: { pid: null, node: null, key: null, until: 1 } }, null, entry.promised);
  table.set('key', { ...entry, cell, chosen: true, seen: [] });
  assert.deepEqual([table.tombstones, unsettledOf(table)], [1, []]);
});
