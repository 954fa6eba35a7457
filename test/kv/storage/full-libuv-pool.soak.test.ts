/**
 * Tests that the store keeps working while the application saturates libuv's thread pool, for example with
 * `crypto.pbkdf2`.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createFifo } from '../../kit/fifo.ts';
import { ClusterProgram } from '../kit/cluster-program.ts';

const leaseMs = 3000;

for (const threads of [0, 1]) {
  test(`puts are acknowledged and an idle lock is kept while two of three pools are full, threads: ${threads}`, async (t) => {
    const cluster = await ClusterProgram.create({ threads, leaseMs });
    t.after(() => cluster.end());
    const nodes = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    const [first, second, holder] = nodes;
    for (const node of nodes) await node.ask('wholeReady', 60_000);
    await holder.ask('lock', 'idle');
    const fifo = createFifo(t);
    for (const node of [first, second]) await node.ask('fillPool', fifo.path);

    const leaseEndsAt = performance.now() + leaseMs;
    for (let key = 0; performance.now() < leaseEndsAt; key++)
      assert.deepEqual(await nodes[key % 3]?.ask('put', key, key, { timeoutMs: 10_000 }), { ok: true, value: key });
    // These values are enough for a new log file and a checkpoint.
    for (let i = 0; i < 50; i++) await first.ask('set', 'large', 'x'.repeat(100_000));
    assert.equal(await holder.ask('isLockLost'), false);

    // A membership change saves the hard state of every member.
    await holder.ask('resize', 4);
    for (const node of [first, second]) assert.equal(await node.ask('isPoolFull'), true);
  });
}
