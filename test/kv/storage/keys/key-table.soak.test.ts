/** Tests that a key table behaves like a Map, whether its entries are cached or packed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pageOf } from '../../../../kv/bucket/listing-pages.ts';
import { ALL_KEYS, sortKeyOf } from '../../../../kv/order.ts';
import { ZERO } from '../../../../kv/paxos/ballot.ts';
import { EMPTY, makeCell, TOMBSTONE } from '../../../../kv/paxos/change.ts';
import { isSettled, PlainEntries, type Entries } from '../../../../kv/paxos/entries.ts';
import type { Ballot, Entry, Key } from '../../../../kv/paxos/messages.ts';
import { readEntries } from '../../../../kv/storage/entry-fields.ts';
import { fieldsOf, readAll } from '../../../../kv/storage/fields.ts';
import type { Cursor } from '../../../../kv/storage/keys/block.ts';
import { KeyTable } from '../../../../kv/storage/keys/key-table.ts';
import { hashOf, positionOf, SHARDS, writeEntryAt } from '../../../../kv/storage/keys/shards.ts';
import { textHashOf } from '../../../../kv/storage/keys/text-map.ts';
import { PROBE_KEY } from '../../../../kv/storage/storable.ts';
import { Random } from '../../../../kv/tools/testing/random.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { retainedHeap } from '../../../kit/heap.ts';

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
  // The epoch of a chosen entry is not stored.
  const acceptedEpoch = chosen ? 0 : 1;
  const seen = random.chance(0.1) ? b : null;
  return { promised: b, acceptedAt: b, fast: false, cell, chosen, acceptedEpoch, lowWaterBefore: ZERO, seen };
}

const sorted = (entries: Iterable<readonly [Key, Entry]>): unknown[] =>
  [...entries].sort(([a], [b]) => (a < b ? -1 : 1));

function indexedTable(keys: readonly Key[]): KeyTable {
  const table = new KeyTable();
  for (const key of keys) table.set(key, entryOf(new Random(1), 1));
  Array.from(table.buildIndex());
  return table;
}

const listedKeys = (table: KeyTable): Key[] => Array.from(table.inOrder(''), ([, key]) => key);

test('large keys are listed a few at a time', () => {
  const table = indexedTable(Array.from({ length: 50 }, (_, i) => canonicalKey('x'.repeat(100_000 + i))));
  const { length } = pageOf(table, ALL_KEYS, 1000).entries;
  assert.ok(length > 0 && length < 20, `expected 1 to 19 entries at once, not ${length}`);
});

test('keys with the same shard and hash are each listed in their place, and the probe key is not listed', () => {
  const seen = new Map<number, Key>();
  for (let i = 0; ; i++) {
    const key = canonicalKey((Math.imul(i, 0x9e3779b1) >>> 0).toString(36));
    if (hashOf(key) % SHARDS !== 0) continue;
    const other = seen.get(textHashOf(key));
    seen.set(textHashOf(key), key);
    if (other === undefined) continue;
    const pair = [key, other].sort((a, b) => (sortKeyOf(a) < sortKeyOf(b) ? -1 : 1));
    return assert.deepEqual(listedKeys(indexedTable([PROBE_KEY, key, other])), pair);
  }
});

test('the index matches a sorted Map if the table changes while it is built, and if a build is abandoned', () => {
  const [table, random, model] = [new KeyTable(), new Random(1), new Map<Key, Entry>()];
  const change = (round: number): void => {
    const n = random.below(12_000);
    const key = canonicalKey(n % 2 === 0 ? `k${n}` : ['k', n]);
    const entry = entryOf(random, round);
    if (random.chance(0.4)) return assert.equal(table.delete(key), model.delete(key));
    table.set(key, entry);
    model.set(key, entry);
  };
  let round = 0;
  while (round < 20_000) change(++round);
  while (!table.isIndexed)
    for (const _ of table.buildIndex()) {
      change(++round);
      if (random.chance(0.001)) break;
    }
  for (let checks = 0; checks < 3; checks++) {
    const expected = Array.from(model, ([key, { acceptedAt }]) => [sortKeyOf(key), key, acceptedAt] as const);
    assert.deepEqual(
      Array.from(table.inOrder(''), ([sortKey, key, { acceptedAt }]) => [sortKey, key, acceptedAt]),
      expected.sort(([a], [b]) => (a < b ? -1 : 1)),
    );
    for (let i = 0; i < 3000; i++) change(++round);
  }
});

const unsettledOf = (entries: Entries): unknown[] => sorted({ [Symbol.iterator]: () => entries.unsettled() });

test('a KeyTable matches a Map through random changes, and its snapshots do not change', () => {
  const random = new Random(1);
  const table = new KeyTable();
  const map = new PlainEntries();
  const snapshots: (readonly [Cursor, unknown[]])[] = [];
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
    // Observations are never stored.
    if (round % 14_000 === 0)
      snapshots.push([table.snapshot(), sorted([...map].map(([key, entry]) => [key, { ...entry, seen: null }]))]);
  }
  assert.deepEqual([table.size, table.bytes], [map.size, map.bytes]);
  assert.equal(table.tombstones, [...map.values()].filter(({ cell }) => cell?.live !== true).length);
  assert.ok([...map.values()].some((entry) => !isSettled(entry)));
  assert.deepEqual(unsettledOf(table), unsettledOf(map));
  assert.deepEqual(sorted(table), sorted(map));
  assert.deepEqual([...table.keys()].sort(), [...map.keys()].sort());
  for (const [cursor, expected] of snapshots) {
    const bytes = fieldsOf((writer) => {
      while (cursor.advance()) writeEntryAt(writer, cursor);
    });
    assert.deepEqual(sorted(readAll(bytes, readEntries)), expected);
  }
});

test('keys are listed in the order of their positions, from any position', () => {
  const table = new KeyTable();
  for (let i = 0; i < 2000; i++) table.set(`k${i}`, entryOf(new Random(1), 1));
  const all = [...table.keysFrom(0)];
  assert.deepEqual(
    all.map(([position]) => position),
    [...table.keys()].map(positionOf).sort((a, b) => a - b),
  );
  assert.deepEqual([...table.keysFrom(all[777]?.[0] ?? 0)], all.slice(777));
});

for (const [what, count, value, chosen] of [
  ['many entries that are not settled', 100_000, 100, false],
  ['large values', 100, 500_000, true],
] as const) {
  test(`${what} use almost no heap`, () => {
    const before = retainedHeap();
    const table = new KeyTable();
    for (let i = 0; i < count; i++) {
      const cell = { ...EMPTY, live: true, value: Buffer.alloc(value, i).toString('latin1') };
      table.set(`k${i}`, { ...entryOf(new Random(i), 1), chosen, cell });
    }
    const used = retainedHeap() - before;
    assert.ok(used < 8_000_000 && table.size === count, `the size is above the limit: ${used} bytes`);
  });
}

test('a tombstone that is retained until a deadline is counted, but is not listed as unsettled', () => {
  const [table, entry] = [new KeyTable(), entryOf(new Random(1), 1)];
  const cell = makeCell({ ...TOMBSTONE, bind: { pid: null, node: null, key: null, until: 1 } }, null, entry.promised);
  table.set('key', { ...entry, cell, chosen: true, seen: null });
  assert.deepEqual([table.tombstones, unsettledOf(table)], [1, []]);
});

test('a tombstone is packed at once, unless its proposer was promised the next ballot', () => {
  const acceptedAt: Ballot = { epoch: 1, round: 1, proposer: 1 };
  const staysCached = (promised: Ballot): boolean => {
    const table = new KeyTable();
    const cell = makeCell(TOMBSTONE, null, acceptedAt);
    table.set('lock', { ...entryOf(new Random(1), 1), promised, acceptedAt, cell, chosen: true });
    table.get('other');
    return table.get('lock')?.cell === cell;
  };
  assert.deepEqual([staysCached(acceptedAt), staysCached({ ...acceptedAt, round: 2 })], [false, true]);
});
