/** Tests that a member with disk storage fetches the writes that it missed, even if it is interrupted. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv } from '../../../../kv/index.ts';
import { storageAt } from '../../../../kv/storage/replica.ts';
import type { Storage } from '../../../../kv/storage/storage.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';

const KEYS = Array.from({ length: 50 }, (_, i) => i);
const OPTIONS = { storage: 'disk', latencyMs: [50, 60], locks: false } as const;

const storageOf = (cluster: TestCluster): Storage =>
  storageAt(cluster.node('n3').quorate.node.scheduler) ?? assert.fail();
const heldBy = (cluster: TestCluster): number =>
  [...(storageOf(cluster).tables.get('PaxosKV')?.acceptor.keys ?? [])].filter(([, { cell }]) => cell?.live).length;
const fill = (cluster: TestCluster): Promise<unknown> =>
  cluster.node('n1').run(() => Promise.all(KEYS.map((key) => kv.set(key, 'value'))));

test('a member fetches the writes that it dropped while its disk was overloaded', (t) =>
  simulate(OPTIONS, async (cluster) => {
    const overloaded = t.mock.getter(storageOf(cluster), 'isOverloaded', () => true);
    await fill(cluster);
    await cluster.advance(1000);
    assert.equal(heldBy(cluster), 0);
    overloaded.mock.restore();
    await cluster.until(() => heldBy(cluster) === KEYS.length);
  }));

test('a member resumes catching up after it has lost and regained the quorum', () =>
  simulate(OPTIONS, async (cluster) => {
    cluster.crash('n3');
    await fill(cluster);
    await cluster.advance(5000);
    await cluster.restart('n3');
    await cluster.until(() => heldBy(cluster) > 0);
    cluster.cut('n3');
    await cluster.advance(60_000);
    assert.ok(heldBy(cluster) < KEYS.length);
    cluster.heal();
    await cluster.until(() => heldBy(cluster) === KEYS.length);
  }));
