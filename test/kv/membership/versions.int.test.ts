/** Tests that versions continue above the versions of lost data (PROTOCOL.md, 7.11). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, PaxosKV, type Quorate } from '../../../kv/index.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import { nameOf, namesOf, startReady, startThree, untilVoters } from './cluster-helpers.ts';

/** Creates the key, which must not exist, and returns its version. */
async function create({ node }: Quorate, key: string): Promise<number> {
  const value = Math.random();
  const result = await node.run(() => PaxosKV.put(key, value));
  assert.ok(result.ok && result.value === value && Number.isSafeInteger(result.token));
  return result.token;
}

/** Uses up rounds first, so that a store that counts from the same start again would get a lower version. */
async function createLate(quorate: Quorate, key: string): Promise<number> {
  for (let i = 0; i < 50; i++) await create(quorate, `filler ${i}`);
  return create(quorate, key);
}

test('a cluster that is bootstrapped again continues above the old versions', () =>
  withCluster(async (cluster) => {
    const alone = { clusterSize: 1, storage: 'memory', dataDir: null, bootstrap: 'new' } as const;
    const first = await startReady(cluster, 1, alone);
    const [id, before] = [first.status?.cluster, await createLate(first, 'key')];
    await first.stop();
    const second = await startReady(cluster, 1, alone);
    assert.notEqual(second.status?.cluster, id);
    assert.ok((await create(second, 'key')) > before);
  }));

test('a force reset continues above the versions that only the lost members had', () =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster, { replaceAfterMs: Infinity, leaseMs: 250 });
    cluster.pull(nameOf(1));
    const before = await createLate(b, 'key');
    await Promise.all([b, c].map((node) => cluster.crash(node)));
    await a.node.run(() => Cluster.forceReset({ cluster: a.status?.cluster ?? '', members: namesOf(1) }));
    await untilVoters([a], 1);
    assert.ok((await create(a, 'key')) > before);
  }));

test('a memory cluster that restarts empty continues above the old versions', () =>
  withCluster(async (cluster) => {
    const alone = { clusterSize: 1, storage: 'memory', leaseMs: 250 } as const;
    const first = await startReady(cluster, 1, alone);
    const [id, before] = [first.status?.cluster, await createLate(first, 'key')];
    await first.stop();
    const second = await startReady(cluster, 1, alone);
    assert.equal(second.status?.cluster, id);
    assert.ok((await create(second, 'key')) > before);
  }));
