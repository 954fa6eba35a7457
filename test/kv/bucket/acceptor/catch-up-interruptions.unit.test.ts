/** A member with a disk fetches what it has missed, whatever comes in between. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WAITING_BYTES_MAX } from '../../../../kv/bucket/disk/troubles.ts';
import { localBucket } from '../../../../kv/bucket/local.ts';
import type { Table } from '../../../../kv/bucket/table.ts';
import { Register } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/testing/index.ts';

const KEYS = Array.from({ length: 50 }, (_, i) => i);
const OPTIONS = { storage: 'disk', latencyMs: [50, 60], locks: false } as const;

const tableOf = (cluster: TestCluster): Table =>
  localBucket(cluster.node('n3').quorate.node.scheduler, 'PaxosKV')?.table ?? assert.fail();
const heldBy = (cluster: TestCluster): number =>
  [...(tableOf(cluster).core?.keys ?? [])].filter(([, { cell }]) => cell?.live === true).length;
const fill = (cluster: TestCluster): Promise<unknown> =>
  cluster.node('n1').run(() => Promise.all(KEYS.map((key) => Register.set(key, 'value'))));

test('what it has dropped while it was swamped', (t) =>
  simulate(OPTIONS, async (cluster) => {
    const swamped = t.mock.getter(tableOf(cluster).disk ?? assert.fail(), 'waitingBytes', () => WAITING_BYTES_MAX + 1);
    await fill(cluster);
    await cluster.advance(1000);
    assert.equal(heldBy(cluster), 0);
    swamped.mock.restore();
    await cluster.until(() => heldBy(cluster) === KEYS.length);
  }));

test('what was left when it lost the quorum', () =>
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
