/** The rows of an actor and their tree of pages, compared with a sorted map under random changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Serial } from '../../../kv/actors/addresses.ts';
import { actorError } from '../../../kv/actors/error-messages.ts';
import type { Pages } from '../../../kv/actors/rows/pages.ts';
import { Rows, type Spill } from '../../../kv/actors/rows/rows.ts';
import type { ReadPage } from '../../../kv/shards/pages.ts';
import type { Subtree, TreePage } from '../../../kv/actors/rows/tree.ts';
import { streamOf } from '../../../kv/tools/testing/random.ts';

const ALL = { from: '', to: '~' };

class MemoryPages {
  readonly stored = new Map<string, TreePage>();
  #serials = 0;

  /** Every other page is in memory, and the rest take a few turns. */
  readonly read: ReadPage = (id) => (id[1] % 2 === 0 && this.stored.get(String(id))) || this.#load(id);
  readonly nextId = (): Serial => [1, ++this.#serials];

  apply(spill: Spill): void {
    for (const [id, page] of spill.created) this.stored.set(String(id), page);
    spill.commit();
    for (const id of spill.replaced) assert.ok(this.stored.delete(String(id)));
  }

  idsBelow([id, height]: Subtree): string[] {
    const children = height === 0 ? [] : (this.stored.get(String(id))?.[1] as Serial[]);
    return [String(id), ...children.flatMap((child) => this.idsBelow([child, height - 1]))];
  }

  async #load(id: Serial): Promise<TreePage> {
    await Promise.resolve();
    const page = this.stored.get(String(id));
    if (page === undefined) throw actorError('actor_page_missing', 'not-applied', { actor: 'subject' });
    return page;
  }
}

/** Resolves to the greatest height of the tree. With `isLossy`, the model misses one change. */
async function compare(seed: number, isLossy = false): Promise<number> {
  const chance = streamOf(seed, 'rows');
  const below = (limit: number): number => Math.floor(chance.precise() * limit);
  // Long keys make the tree deep with few rows.
  const keyOf = (number: number): string =>
    String(number)
      .padStart(4, '0')
      .padEnd(seed % 2 === 0 ? 700 : 4, '.');
  const [pages, model] = [new MemoryPages(), new Map<string, string>()];
  const sorted = (map: Map<string, string | null>): unknown[][] =>
    [...map].filter(([, value]) => value !== null).sort(([a], [b]) => (a < b ? -1 : 1));
  let rows = new Rows(pages as unknown as Pages);
  let [heightMax, added] = [0, 300];

  const change = (deletionsPerTen: number): void => {
    const first = below(added);
    for (let number = first, left = below(25); left > 0; left--, number = (number + below(3)) % added) {
      // Few values, so that a change often restores the value that is being spilled.
      const value = below(10) < deletionsPerTen ? null : 'v'.repeat([0, 1, 300, 5000][below(4)] as number);
      rows.set(keyOf(number), value);
      if (value === null) model.delete(keyOf(number));
      else model.set(keyOf(number), value);
    }
    if (below(3) > 0) return;
    rows.add(keyOf(added), 'added');
    model.set(keyOf(added++), 'added');
  };
  const check = async (): Promise<void> => {
    const [key, range] = [keyOf(below(added)), { from: keyOf(below(added)), to: keyOf(below(2 * added)) }];
    const [limit, isReverse] = [1 + below(60), below(2) === 0];
    const overlay = new Map([null, 'overlaid'].map((value) => [keyOf(below(added)), value]));
    const inRange = sorted(new Map([...model, ...overlay])).filter(
      ([one]) => String(one) >= range.from && String(one) < range.to,
    );
    const expected = [model.get(key) ?? null, (isReverse ? inRange.reverse() : inRange).slice(0, limit)];
    assert.deepEqual(await Promise.all([rows.get(key), rows.list(range, limit, isReverse, overlay)]), expected);
  };

  for (let round = 0; round < 60; round++) {
    const deletionsPerTen = round < 30 ? 2 : 9;
    change(deletionsPerTen);
    const spilling = rows.spill(pages.nextId);
    change(deletionsPerTen);
    await check();
    const spill = await spilling;
    change(deletionsPerTen);
    // These reads begin in the tree whose pages the spill deletes.
    const overlapping = check();
    pages.apply(spill);
    await overlapping;
    assert.deepEqual(rows.root === null ? [] : pages.idsBelow(rows.root).sort(), [...pages.stored.keys()].sort());
    heightMax = Math.max(heightMax, rows.root?.[1] ?? 0);
    if (below(4) === 0) rows = rows.copy();
    if (isLossy && round === 59) rows.set(keyOf(added), 'unknown to the model');
  }
  assert.deepEqual(await rows.list(ALL, Infinity), sorted(model));
  for (const key of model.keys()) rows.set(key, null);
  pages.apply(await rows.spill(pages.nextId));
  assert.deepEqual([rows.toStored(), rows.bytes, pages.stored.size], [undefined, 0, 0]);
  return heightMax;
}

test('rows agree with a sorted map, also while they spill, and the tree uses exactly the pages that exist', async () => {
  const heights = [];
  for (let seed = 1; seed <= 4; seed++) heights.push(await compare(seed));
  assert.ok(Math.max(...heights) >= 3);
});

test('negative control: a row that the sorted map lacks fails the comparison', () =>
  assert.rejects(compare(1, true), { code: 'ERR_ASSERTION' }));
