/** Tests that a member is identified by its data directory, not by its node name. */
import assert from 'node:assert/strict';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { TransferServer } from '../../../kv/membership/transfer-server.ts';
import { realEnv } from '../../../runtime/env.ts';
import { withCluster } from '../kit/in-process-cluster.ts';
import {
  assertKeys,
  assertNoQuorum,
  epochOf,
  nameOf,
  namesOf,
  putKeys,
  startReady,
  startThree,
  untilCondition,
  untilVoters,
} from './cluster-helpers.ts';

test('a directory that is reopened under another node name keeps its vote, without a state transfer', (t) =>
  withCluster(async (cluster) => {
    const [a, b, c] = await startThree(cluster);
    await b.stop();
    await putKeys(a, ['only on n1 and n3']);
    await c.stop();
    await startReady(cluster, 2);
    const { mock } = t.mock.method(TransferServer.prototype, 'answer');
    const renamed = await cluster.start(7, { dataDir: '/n3' });
    await untilVoters([a, renamed], 1, 2, 7);
    await a.stop();
    await assertKeys(renamed, ['key 0', 'only on n1 and n3']);
    assert.equal(mock.callCount(), 0);
  }));

test('a node with an empty directory replaces the member that had its name', () =>
  withCluster(async (cluster) => {
    const [a, , c] = await startThree(cluster, { replaceAfterMs: Infinity });
    await cluster.crash(c);
    cluster.loseDirectory(3);
    const again = await cluster.start(3);
    assert.deepEqual(await again.ready(), { role: 'voter' });
    await a.stop();
    await assertKeys(again);
  }));

test('a cloned directory is refused, even after the original has stopped', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'quorate-clone-'));
  t.after(() => rm(root, { recursive: true, force: true }));
  // Without `directory`, the node uses real files.
  const env = { ...realEnv, directory: undefined as never };
  const original = { env, dataDir: join(root, 'original') };
  const copy = { env, dataDir: join(root, 'copy') };
  await withCluster(async (cluster) => {
    const [a, b] = await Promise.all([startReady(cluster, 1), startReady(cluster, 2)]);
    await (await startReady(cluster, 3, original)).stop();
    await cp(original.dataDir, copy.dataDir, { recursive: true });
    const c = await startReady(cluster, 3, original);
    const epoch = epochOf(c);
    const clone = await cluster.start(4, copy);
    await untilCondition(clone, { code: 'directory_copied', peer: nameOf(4), original: nameOf(3) });
    await putKeys(a);
    await Promise.all([b.stop(), c.stop()]);
    await untilCondition(a, { code: 'no_quorum', nodes: namesOf(2, 3) });
    await assertNoQuorum(a);
    assert.equal(epochOf(a), epoch);
    await clone.stop();
    await assert.rejects(cluster.start(4, copy), { code: 'state_foreign' });
  });
});
