/** Compares a collection with a sorted map, while its rows are in the log, in their registers, or in both. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RowListOptions } from '../../../kv/index.ts';
import { streamOf } from '../../../kv/tools/testing/random.ts';
import { unlessSoak } from '../../kit/soak.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { keysUpTo, onOneNode } from './kit.ts';
import { APPLIED_MS } from './registers.ts';
import { Table } from './table.ts';

type Change = readonly [key: string, value: number | null];
type Query = RowListOptions<string> & { readonly prefix?: string | undefined };

/** The long keys agree in more bytes than the store orders. */
const LONG = 'm'.repeat(990);
const KEYS = ['', LONG, 'z'].flatMap((stem) => keysUpTo(12).map((end) => stem + end));

/** The functions that let the waiting read-only methods continue, oldest first. */
const paused: (() => void)[] = [];

class Compared extends Table {
  async change(changes: readonly Change[], query: Query, key: string): Promise<unknown> {
    for (const [one, value] of changes) this[value === null ? 'delete' : 'set'](one, value);
    return [await this.list(query), await this.get(key)];
  }

  async readLater(query: Query, key: string): Promise<unknown> {
    await new Promise<void>((resume) => paused.push(resume));
    return [await this.list(query), await this.get(key)];
  }
}

function expected(model: ReadonlyMap<string, number>, query: Query, key: string): unknown {
  const { prefix = '', after = '', before = '~', reverse, limit } = query;
  const keys = [...model.keys()].filter((one) => one.startsWith(prefix) && one > after && one < before).sort();
  if (reverse === true) keys.reverse();
  return [keys.slice(0, limit).map((one) => ({ key: one, value: model.get(one) })), model.get(key)];
}

/** With `isFaulty`, the map misses the deletions. */
function compare(seed: number, isFaulty = false): Promise<void> {
  const chance = streamOf(seed, 'rows');
  const below = (limit: number): number => Math.floor(chance.precise() * limit);
  const anyKey = (): string => KEYS[below(KEYS.length)] as string;
  const anyQuery = (): Query => ({
    prefix: [undefined, undefined, LONG, `${LONG}k1`, 'z'][below(5)],
    after: below(3) === 0 ? anyKey() : undefined,
    before: below(3) === 0 ? anyKey() : undefined,
    reverse: below(2) === 0,
    limit: [undefined, 1, 2, 7][below(4)],
  });
  return onOneNode(Compared, { readOnly: ['readLater'], idleMs: 3000 }, async (subjects) => {
    const [stub, model] = [subjects.get('a', { timeoutMs: 300_000 }), new Map<string, number>()];
    const reads: (readonly [Promise<unknown>, unknown])[] = [];
    const finishRead = async (): Promise<void> => {
      const [read, snapshot] = reads.shift() ?? [];
      paused.shift()?.();
      assert.deepEqual(await read, snapshot, `a snapshot of seed ${seed}`);
    };
    paused.length = 0;
    for (let step = 1; step <= 60; step++) {
      const changes = Array.from({ length: below(8) }, (): Change => [anyKey(), below(3) === 0 ? null : step]);
      const [query, key] = [anyQuery(), anyKey()];
      for (const [one, value] of changes)
        if (value !== null) model.set(one, value);
        else if (!isFaulty) model.delete(one);
      assert.deepEqual(await stub.change(changes, query, key), expected(model, query, key), `seed ${seed}`);
      if (below(3) === 0) {
        const read = stub.readLater(query, key);
        read.catch(() => undefined);
        reads.push([read, expected(model, query, key)]);
        await sleep(10);
      }
      if (reads.length > 3 || below(4) === 0) await finishRead();
      if (step % 40 === 0) await (model.clear(), stub.remove());
      if (step % 12 === 0) await sleep(APPLIED_MS);
    }
    while (reads.length > 0) await finishRead();
  });
}

test('rows and their snapshots agree with a sorted map, before and after they have been applied', () => compare(1));

test('rows agree with a sorted map for many seeds', { skip: unlessSoak }, async () => {
  for (let seed = 2; seed <= 40; seed++) await compare(seed);
});

test('negative control: a row that the sorted map has kept fails the comparison', () =>
  assert.rejects(compare(1, true), { code: 'ERR_ASSERTION' }));
