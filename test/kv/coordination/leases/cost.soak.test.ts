/** The cost of a node's lease does not depend on how many locks it holds. Time is simulated. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEASE_MS_DEFAULT } from '../../../../kv/coordination/leases/lease.ts';
import { withLock } from '../../../../kv/index.ts';
import { retainedHeap } from '../../../kit/heap.ts';
import { isSoak } from '../../../kit/soak.ts';
import { countOperations, withWorld } from '../../kit/lease-world.ts';

const LOCKS = isSoak ? 100_000 : 3000;

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return Math.round((user + system) / 1000);
}

test('a node with many locks makes one write per renewal, and one write frees them all after its death', (context) =>
  withWorld({}, async (world) => {
    const taken = countOperations(context);
    // The sweep that follows the start of a node reads every lock.
    await world.advance(70_000);
    const [heapBefore, cpuBefore] = [retainedHeap(), cpuMs()];
    let held = 0;
    const keep = (): Promise<never> => ((held += 1), new Promise(() => undefined));
    world.quorate(1).node.spawn(() => Promise.allSettled(Array.from({ length: LOCKS }, (_, i) => withLock(i, keep))));
    await world.until(() => held === LOCKS);
    await world.advance(5000);
    const bytesPerLock = Math.round((retainedHeap() - heapBefore) / LOCKS);
    context.diagnostic(`${LOCKS} locks: ${cpuMs() - cpuBefore} ms of CPU, ${bytesPerLock} bytes each on three nodes`);
    const acquiring = taken();
    assert.equal(acquiring.otherWrites, LOCKS);
    assert.ok(acquiring.reads < 2 * LOCKS, `the number of reads is above the limit: ${acquiring.reads}`);

    await world.advance(4 * LEASE_MS_DEFAULT);
    const { reads, ...writes } = taken();
    assert.deepEqual(writes, { leaseWrites: 20, otherWrites: 0 });
    // Hints may be lost, so a fixed number of locks is polled.
    assert.ok(reads <= 700, `the number of reads is above the limit: ${reads}`);
    assert.ok(!world.logged.has('lease_lost'));

    world.crash(world.site(1), false);
    await world.advance(2 * LEASE_MS_DEFAULT);
    const dying = taken();
    assert.deepEqual([dying.leaseWrites, dying.otherWrites], [1, 0]);
    assert.ok(dying.reads < 50, `the number of reads is above the limit: ${dying.reads}`);
    for (const key of [0, LOCKS / 2, LOCKS - 1])
      assert.ok(await world.on(2, () => withLock(key, { ifAvailable: true }, (hold) => hold !== null)));
  }));
