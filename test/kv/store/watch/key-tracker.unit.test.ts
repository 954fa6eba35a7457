/** Tests which events a watcher derives from the cells that it receives, and which keys a selector matches. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Feed, Learner, type FeedEntry } from '../../../../kv/bucket/learner/learner.ts';
import { createPrefix, selectsOf } from '../../../../kv/selector.ts';
import { encodeKey } from '../../../../kv/key.ts';
import { makeCell, type Draft } from '../../../../kv/paxos/change.ts';
import type { Ballot, Cell } from '../../../../kv/paxos/messages.ts';
import { KeyTracker } from '../../../../kv/store/watch/key-tracker.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { atom } from '../../../../runtime/term/atom.ts';
import { tuple } from '../../../../runtime/term/tuple.ts';

const ballot = (r: number): Ballot => ({ epoch: 1, round: r, proposer: 1 });
const dead: Draft = { live: false, value: null, bind: null };
const live = (value: unknown): Draft => ({ live: true, value, bind: null });

/** Returns the cells of a key that is changed in rounds 1, 2 and so on. The value `undefined` erases the key. */
function cellsOf(...values: unknown[]): Cell[] {
  const cells: Cell[] = [];
  for (const [i, value] of values.entries()) {
    cells.push(makeCell(value === undefined ? dead : live(value), cells.at(-1) ?? null, ballot(i + 1)));
  }
  return cells;
}

function summarize(events: ReturnType<KeyTracker['take']>): unknown[] {
  return events.map((one) =>
    one.kind === 'value' ? one.cell.value : one.kind === 'gap' ? `gap ${one.reason}` : 'erased',
  );
}

function watched(...cells: (Cell | null)[]): unknown[] {
  const tracks = new KeyTracker();
  const [first = null, ...rest] = cells;
  return [...summarize(tracks.first('k', first)), ...rest.flatMap((cell) => summarize(tracks.take('k', cell)))];
}

/** Returns the key and its cell, or null and the reason for a gap. */
const flat = (one: FeedEntry): unknown[] => (one.kind === 'gap' ? [null, one.reason] : [one.key, one.cell]);

describe('a watcher', () => {
  const [a, b, c, gone, again, last] = cellsOf('a', 'b', 'c', undefined, 'again', 'last') as [
    Cell,
    Cell,
    Cell,
    Cell,
    Cell,
    Cell,
  ];

  it('reports every change once and in order, even if cells arrive late or twice', () => {
    assert.deepEqual(watched(a, b, a, b, c, b, gone, c, again, gone), ['a', 'b', 'c', 'erased', 'again']);
  });

  it('reports only real gaps, however many proposers have written the key before', () => {
    let before: Cell | null = null;
    for (let proposer = 1; proposer < 40; proposer++) {
      const write = (n: number, over: Cell | null): Cell =>
        makeCell(live(n), over, { ...ballot(3 * proposer + n), proposer });
      const first = write(1, before);
      const second = write(2, first);
      assert.deepEqual(watched(first, second), [1, 2]);
      assert.deepEqual(watched(before, second).slice(-2), ['gap missed', 2]);
      before = second;
    }
  });

  it('reports nothing for a missing key', () => {
    assert.deepEqual(watched(null), []);
    assert.deepEqual(watched(gone), []);
    assert.deepEqual(watched(null, null, a), ['a']);
  });

  it('reports a gap if the history shows a change that it did not receive', () => {
    assert.deepEqual(watched(a, c), ['a', 'gap missed', 'c']);
    assert.deepEqual(watched(null, b), ['gap missed', 'b']);
    assert.deepEqual(watched(c, again), ['c', 'gap missed', 'again'], 'a missed erasure is a gap');
    assert.deepEqual(watched(b, gone), ['b', 'gap missed', 'erased']);
    assert.deepEqual(watched(gone, last), ['gap missed', 'last']);
  });

  it('reports a gap if a live key is suddenly unknown, or is recreated without a history', () => {
    const fresh = makeCell(live('fresh'), null, ballot(9));
    assert.deepEqual(watched(a, null), ['a', 'gap forgotten', 'erased']);
    assert.deepEqual(watched(a, fresh), ['a', 'gap missed', 'fresh']);
    assert.deepEqual(watched(c, gone, null, fresh), ['c', 'erased', 'fresh'], 'a reported erasure causes no gap');
  });

  it('does not report a second gap for the first change that it finds after a gap', () => {
    const tracks = new KeyTracker();
    tracks.first('k', a);
    tracks.markGap();
    assert.deepEqual(summarize(tracks.take('k', c)), ['c']);
    tracks.markGap();
    assert.deepEqual(summarize(tracks.take('k', c)), [], 'a cell is not reported twice');
    assert.deepEqual(summarize(tracks.take('k', again)), ['gap missed', 'again']);
  });
});

describe('a learner', () => {
  const cells = cellsOf('a', 'b', 'c', 'd') as [Cell, Cell, Cell, Cell];
  const fed = (learned: Learner, credit = 100): unknown[][] => {
    const lists: unknown[][] = [];
    learned.add(new Feed({ kind: 'key', key: 'k' }, credit, (list) => lists.push(list.flatMap(flat))));
    return lists;
  };
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  const accept = (cell: Cell, r: number) =>
    ({ kind: 'accept', epoch: 1, key: 'k', ballot: ballot(r), cell, next: null }) as const;

  it('feeds the ancestors of a chosen cell that it saw offered, and identifies them by the history', async () => {
    const learned = new Learner(realEnv);
    const lists = fed(learned);
    const unchosen = makeCell(live('never chosen'), cells[0], { epoch: 1, round: 2, proposer: 9 });
    learned.onChosen('k', cells[0]);
    learned.onProposed(accept(unchosen, 2));
    learned.onProposed(accept(cells[1], 2));
    learned.onProposed(accept(cells[3], 4));
    learned.onChosen('k', cells[3]);
    learned.onChosen('k', cells[3]);
    learned.onPurged('k');
    await turn();
    assert.deepEqual(lists, [['k', cells[0], 'k', cells[1], 'k', cells[3], 'k', null]]);
  });

  it('finds all offered ancestors even if the history is full of former writers', async () => {
    const all: Cell[] = [];
    for (let round = 1; round <= 24; round++)
      all.push(makeCell(live(round), all.at(-1) ?? null, { ...ballot(round), proposer: Math.min(round, 20) }));
    const learned = new Learner(realEnv);
    const lists = fed(learned);
    for (const [i, cell] of all.slice(20).entries()) learned.onProposed(accept(cell, 21 + i));
    learned.onChosen('k', all[23] as Cell);
    await turn();
    assert.deepEqual(lists, [all.slice(20).flatMap((cell) => ['k', cell])]);
  });

  it('does no work for the watchers of other keys', async (t) => {
    const learned = new Learner(realEnv);
    const other = new Feed({ kind: 'key', key: 'other' }, 1, () => undefined);
    const used = [t.mock.method(other, 'selects'), t.mock.method(other, 'flush')];
    learned.add(other);
    const lists = fed(learned);
    learned.onChosen('k', cells[0]);
    await turn();
    assert.deepEqual([lists.length, ...used.map(({ mock }) => mock.callCount())], [1, 0, 0]);
  });

  it('reports an overflow gap to a slow watcher once that watcher has capacity again', async () => {
    const learned = new Learner(realEnv);
    const lists: unknown[][] = [];
    const feed = new Feed({ kind: 'key', key: 'k' }, 2, (list) => lists.push(list.flatMap(flat)));
    learned.add(feed);
    for (const cell of cells) learned.onChosen('k', cell);
    await turn();
    assert.deepEqual(lists, [['k', cells[0], 'k', cells[1]]]);
    learned.flushSoon(feed).acknowledge(2);
    await turn();
    assert.deepEqual(lists[1], [null, 'overflow']);
  });
});

describe('a prefix', () => {
  const matches = (prefix: unknown, key: unknown): boolean => {
    const [selector, encoded] = [createPrefix(prefix, 'prefix'), encodeKey(key)];
    assert.ok(selector.ok && encoded.ok);
    return selectsOf(selector.value)(encoded.value);
  };
  const long = tuple(...Array.from({ length: 300 }, (_, i) => i));

  it('matches keys of the same type that start with it', () => {
    for (const [prefix, key] of [
      ['', ''],
      ['us', 'user'],
      ['ä', 'ärger'],
      [tuple(), tuple(1)],
      [tuple('a', { x: 1 }), tuple('a', { x: 1 }, 2)],
      [tuple(0, 1), long],
      [[], []],
      [[], [1]],
      [['a'], ['a', 'b']],
      [['a'], ['a']],
      [tuple(atom('a')), tuple(atom('a'))],
    ]) {
      assert.ok(matches(prefix, key), JSON.stringify([prefix, key]));
    }
  });

  it('does not match other keys', () => {
    for (const [prefix, key] of [
      ['user', 'us'],
      ['a', tuple('a')],
      ['1', 1],
      [tuple(), [1]],
      [tuple(), new Date(0)],
      [tuple('a'), tuple('ab')],
      [tuple(1, 2), tuple(1)],
      [[], tuple()],
      [['a'], ['b', 'a']],
      [['a', 'b'], ['a']],
    ]) {
      assert.ok(!matches(prefix, key), JSON.stringify([prefix, key]));
    }
  });

  it('must be a string, an array or a tuple', () => {
    for (const bad of [7, null, { a: 1 }, new Map(), new Date(0), new Set(), atom('a'), undefined]) {
      const refused = createPrefix(bad, 'prefix');
      assert.equal(!refused.ok && refused.path, 'prefix');
    }
  });
});

it('a read that is older than the last event means that the bucket restarted empty, but an older feed entry is ignored', () => {
  const [first, second] = cellsOf('a', 'b') as [Cell, Cell];
  const tracks = new KeyTracker();
  tracks.first('k', second);
  assert.deepEqual(summarize(tracks.take('k', first)), []);
  assert.deepEqual(summarize(tracks.read('k', first)), ['gap forgotten', 'erased', 'a']);
  assert.deepEqual(summarize(tracks.read('k', first)), []);
});

describe('a listing of a prefix', () => {
  const [one, two, ended] = cellsOf(1, 2, undefined) as [Cell, Cell, Cell];

  it('reveals a key that was created and erased unnoticed, but not a key that was erased before the watch', () => {
    const tracks = new KeyTracker();
    const cells = new Map([['old', ended]]);
    assert.deepEqual(tracks.changedKeys(cells, false), []);
    cells.set('k', ended);
    assert.deepEqual([tracks.changedKeys(cells, true), tracks.changedKeys(cells, true)], [[], ['k']]);
    assert.deepEqual(summarize(tracks.read('k', ended)), ['gap missed', 'erased']);
    assert.deepEqual(tracks.changedKeys(cells, true), []);
  });

  it('continues with a new incarnation that it read before the feed reported the end of the previous one', () => {
    assert.deepEqual(watched(one, null, two, ended).slice(-2), [2, 'erased']);
  });

  it('is not undone by older entries from the feed', () => {
    const tracks = new KeyTracker();
    tracks.first('k', one);
    assert.deepEqual(tracks.changedKeys(new Map(), false), ['k']);
    assert.deepEqual(summarize(tracks.read('k', null)), ['gap forgotten', 'erased']);
    assert.deepEqual(tracks.changedKeys(new Map(), false), []);
    assert.deepEqual([tracks.take('k', two), tracks.take('k', ended)], [[], []]);
    assert.deepEqual(summarize(tracks.take('k', makeCell(live(3), null, ballot(9)))), [3]);
  });
});
