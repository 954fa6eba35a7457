/** Locks make progress, and their callers learn in time when they do not, in simulated time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { once, withLock, withLocks } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

const forever = (): Promise<never> => new Promise(() => undefined);
const ignore = (): void => undefined;

test('a steady stream of requests does not keep a holder with an expired lease in the queue', () =>
  simulate({ latencyMs: [2, 5] }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await n1.run(() => new Promise((resolve) => void withLock('key', () => (resolve(null), forever())).catch(ignore)));
    cluster.crash(n1);
    await cluster.restart(n1);
    await cluster.advance(1000);
    // After its restart, the node knows nothing about the holder's lease.
    await cluster.stop(n2);
    await cluster.restart(n2);
    let grants = 0;
    await n2.run(async () => {
      for (let i = 0; i < 100; i++, await sleep(5)) withLock('key', { timeoutMs: 500 }, () => grants++).catch(ignore);
    });
    assert.ok(grants > 0);
  }));

test('a lock keeps changing hands between two nodes whose link is cut', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    cluster.cut(n1, n2);
    await cluster.advance(6000);
    const untilMs = cluster.now.getTime() + 10_000;
    let grants = 0;
    const contend = async (): Promise<void> => {
      while (Date.now() < untilMs) await withLock('key', () => (grants++, sleep(10)));
    };
    await Promise.all([n1.run(contend), n2.run(contend)]);
    assert.ok(grants > 40, `the number of grants is below the minimum: ${grants}`);
  }));

test('withLocks rejects at its timeout even if it cannot release the locks that it has', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await n2.run(() => new Promise((resolve) => void withLock('b', () => (resolve(null), forever())).catch(ignore)));
    const startedMs = cluster.now.getTime();
    const both = n1.run(() => assert.rejects(withLocks(['a', 'b'], { timeoutMs: 500 }, ignore), { code: 'timeout' }));
    await cluster.advance(300);
    cluster.cut(n1);
    await both;
    assert.ok(cluster.now.getTime() - startedMs < 600);
  }));

test('a function passed to once() that never settles causes one warning', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const codes: string[] = [];
    n1.quorate.on('log', (level, _text, { code }) => level === 'warn' && codes.push(code));
    await n1.run(() => void once('migration', forever).catch(ignore));
    await cluster.advance(120_000);
    assert.deepEqual(codes, ['once_stuck']);
  }));
