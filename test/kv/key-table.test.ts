/** The table of a member with many keys is a Map, whatever sleeps in it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyTable, SHARDS } from '../../kv/bucket/memory/key-table.ts';
import { pageTerm } from '../../kv/bucket/acceptor/snapshots.ts';
import { TextMap } from '../../kv/bucket/memory/text-map.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import { EMPTY } from '../../kv/paxos/change.ts';
import { isSettled, PlainEntries, type Entries } from '../../kv/paxos/entries.ts';
import type { Ballot, Entry, Key } from '../../kv/paxos/messages.ts';
import { Random } from '../../kv/testing/random.ts';

function entryOf(random: Random, round: number): Entry {
  const b: Ballot = { epoch: 1, round, proposer: 2 ** 52 + random.below(5) };
  const live = random.chance(0.9);
  const history = live && random.chance(0.8) ? [] : [b];
  const cell = { live, once: live, value: `${round}\u00ff`, created: b, bind: null, history, historyCut: ZERO };
  const chosen = random.chance(0.8);
  // of what is known to be chosen the epoch is not kept
  const acceptedEpoch = chosen ? 0 : 1;
  return { promised: b, acceptedAt: b, fast: false, cell, chosen, acceptedEpoch, floorBefore: ZERO, seen: [] };
}

const sorted = (entries: Iterable<readonly [Key, Entry]>): unknown[] =>
  [...entries].sort(([a], [b]) => (a < b ? -1 : 1));

test('large entries are listed a few at a time', () => {
  const table = new KeyTable();
  for (let i = 0; i < 200; i++) table.set('x'.repeat(100_000 + i), entryOf(new Random(1), 1));
  const { length } = table.from(0, 2000).entries;
  assert.ok(length > 0 && length < 20, `${length} at once`);
  for (const key of Array.from(table.keys())) table.get(key);
  table.rest();
  assert.equal([...table.awake()].length, 0, 'and sleep, however few they are');
});

test('it holds what a Map holds, through puts, changes, ends and sleep; what was sealed stays as it was', () => {
  const random = new Random(1);
  const table = new KeyTable();
  const map = new PlainEntries();
  const sealed: { readonly states: readonly ReturnType<Entries['seal']>[]; readonly at: number }[] = [];
  const both: readonly Entries[] = [table, map];
  for (let round = 1; round <= 60_000; round++) {
    const key = `k${random.below(20_000)}`;
    const what = random.unit();
    if (what < 0.5) {
      const entry = entryOf(random, round);
      for (const one of both) one.set(key, { ...entry });
    } else if (what < 0.6) assert.equal(table.delete(key), map.delete(key));
    else if (what < 0.9) {
      const [one, other] = [table.get(key), map.get(key)];
      assert.deepEqual(one, other);
      if (one !== undefined && other !== undefined) {
        one.chosen = other.chosen = true;
        one.acceptedEpoch = other.acceptedEpoch = 0;
      }
    } else assert.equal(table.has(key), map.has(key));
    table.rest();
    if (round % 15_000 === 0) sealed.push({ states: both.map((one) => one.seal()), at: round });
  }
  assert.deepEqual([table.size, table.bytes], [map.size, map.bytes]);
  assert.deepEqual(sorted(table), sorted(map));
  assert.deepEqual([...table.keys()].sort(), [...map.keys()].sort());
  const unsettled = [...map].filter(([, entry]) => !isSettled(entry)).map(([key]) => key);
  const awake = new Set([...table.awake()].map(([key]) => key));
  assert.ok(awake.size < map.size / 2, `${awake.size} of ${map.size} are awake`);
  for (const key of unsettled) assert.ok(awake.has(key), `${key} may need something, and sleeps`);
  for (const { states, at } of sealed) {
    const [one, other] = states as [ReturnType<Entries['seal']>, ReturnType<Entries['seal']>];
    assert.equal(one.length, other.length);
    assert.deepEqual(sorted(one), sorted(other), `as it was after ${at}`);
    const pages = [one.slice(0, 700), one.slice(700, one.length), one.slice(350, 700)];
    assert.deepEqual(sorted([...(pages[0] ?? []), ...(pages[1] ?? [])]), sorted(other));
    assert.deepEqual(pages[2], pages[0]?.slice(350));
  }
});

test('however many entries cannot sleep, each step looks at few of them, and so does a seal', () => {
  const table = new KeyTable();
  let looks = 0;
  const open: Entry = {
    ...entryOf(new Random(1), 1),
    get chosen() {
      looks += 1;
      return false;
    },
  };
  const steps = 20_000;
  for (let i = 0; i < steps; i++) {
    table.set(`k${i}`, open);
    table.rest();
  }
  assert.ok(looks <= 4 * steps, `${looks} looks in ${steps} steps`);
  looks = 0;
  assert.equal(table.seal().length, steps);
  assert.ok(looks < steps / 10, `${looks} looks for a seal`);
});

test('pages that end by their bytes take each entry out of the table once', (t) => {
  const random = new Random(1);
  const table = new KeyTable();
  for (let round = 1; round <= 2000; round++) {
    const entry = entryOf(random, round);
    table.set(`k${round}`, { ...entry, chosen: true, cell: { ...EMPTY, live: true, value: 'x'.repeat(2000) } });
  }
  const copy = { id: 1, state: { epoch: 1, floor: ZERO, clock: 0, entries: table.seal() }, starts: [0, 0] };
  const walks = t.mock.method(TextMap.prototype, Symbol.iterator);
  let pages = 0;
  while (pageTerm({ me: { name: 'n1@h', id: 'r', boot: 1 } }, copy, pages) !== null) pages += 1;
  assert.ok(pages > 20 && copy.starts.at(-1) === table.size, `${pages} pages`);
  assert.ok(walks.mock.callCount() <= SHARDS, `${walks.mock.callCount()} walks through ${SHARDS} shards`);
});

test('large values go to sleep a few at a time', () => {
  const table = new KeyTable();
  const cell = { ...EMPTY, live: true, value: 'x'.repeat(500_000) };
  for (let i = 0; i < 1100; i++) {
    const entry = { ...entryOf(new Random(1), 1), chosen: false, cell };
    table.set(`k${i}`, entry);
    entry.chosen = true;
  }
  table.rest();
  const asleep = table.size - [...table.awake()].length;
  assert.ok(asleep > 0 && asleep < 10, `${asleep} at once`);
});

test('after a seal the shards are copied a few at a time', (t) => {
  const table = new KeyTable();
  const keys = Array.from({ length: 2000 }, (_, i) => `k${i}`);
  for (const key of keys) table.set(key, entryOf(new Random(1), 1));
  table.rest();
  table.seal();
  const { mock } = t.mock.method(TextMap.prototype, 'copy');
  for (const key of keys) table.get(key);
  table.rest();
  assert.ok(mock.callCount() > 0 && mock.callCount() < SHARDS / 8, `${mock.callCount()} at once`);
});
