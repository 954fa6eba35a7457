/** Locks with very many holders or waiters. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor, withLock, type StoreError } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { holding, never, TIMES } from '../../kit/lock-requests.ts';

test('2,000 shared holders are admitted, and their crash delays the next holder by only one lease', () =>
  simulate({ latencyMs: [1, 2] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    let holders = 0;
    const read = (): Promise<never> => ((holders += 1), never());
    await n1.run(() => {
      for (let i = 0; i < 2000; i++) withLock('lock', { mode: 'shared' }, read).catch(String);
    });
    await cluster.until(() => holders === 2000, { withinMs: 2000 });
    cluster.crash(n1);
    await n2.run(() => withLock('lock', { timeoutMs: 1.2 * TIMES.leaseMs }, () => undefined));
  }));

test('20,000 waiters time out together without delaying the holder or the next request', () =>
  simulate({ latencyMs: [1, 2] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const first = await holding(n2, 'lock');
    const wait = (): Promise<string> => withLock('lock', { timeoutMs: 1000 }, never).catch((e: StoreError) => e.code);
    const codes = await n1.run(async () => new Set(await Promise.all(Array.from({ length: 20_000 }, wait))));
    assert.deepEqual([...codes, first.hold?.state], ['timeout', 'held']);
    await n2.run(first.finish);
    await n1.run(() => withLock('lock', { timeoutMs: 200 }, () => undefined));
    assert.deepEqual(await n2.run(() => Paxtor.query()), []);
  }));
