/** Tests members of a running cluster whose disks fail or whose files are damaged. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Quorate } from '../../../kv/index.ts';
import type { FaultyDisk } from '../../../kv/tools/testing/faulty-disk.ts';
import { reasonCodes } from '../../kit/log.ts';
import { until } from '../../kit/wait.ts';
import { settled, withCluster, type InProcessCluster } from '../kit/in-process-cluster.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const KEYS = Array.from({ length: 20 }, (_, i) => i);
const RETRY = { noQuorum: 'retry', timeoutMs: 60_000 } as const;

type Three = [Quorate, Quorate, Quorate];

async function putAll({ node }: Quorate): Promise<void> {
  for (const key of KEYS) assert.deepEqual(await paxosKvOf({ node }).put(key, key, RETRY), { ok: true, value: key });
}

async function assertHasAll({ node }: Quorate): Promise<void> {
  for (const key of KEYS) assert.deepEqual(await paxosKvOf({ node }).get(key, RETRY), { ok: true, value: key });
}

const untilReports = (node: Quorate, code: string): Promise<void> =>
  until(
    () => node.status?.conditions.some((condition) => condition.code === code) === true,
    () => `${code} in ${JSON.stringify(node.status)}`,
  );

const FAULTS: Record<string, (disk: FaultyDisk, isOn: boolean) => unknown> = {
  'is full': (disk, isOn) => (disk.freeBytes = isOn ? 0 : Infinity),
  'fails to sync': (disk, isOn) => (disk.failure = isOn ? 1 : 0),
};

for (const [what, setFault] of Object.entries(FAULTS)) {
  test(`a member whose disk ${what} stops voting, reports disk_failed and recovers in the same epoch`, () =>
    withCluster(async (cluster) => {
      const [n1, n2, n3] = (await cluster.startSettled(1, 2, 3)) as Three;
      const epoch = n1.status?.configuration?.epoch;
      setFault(cluster.disk('/n1/buckets'), true);
      await putAll(n1);
      for (const node of [n1, n2]) await untilReports(node, 'disk_failed');
      assert.ok(reasonCodes(n1).includes('disk_failed'));
      await cluster.crash(n3);
      assert.equal((await paxosKvOf(n2).put('refused', 1, { timeoutMs: 500 })).ok, false);

      setFault(cluster.disk('/n1/buckets'), false);
      assert.deepEqual(await paxosKvOf(n2).put('after', 1, RETRY), { ok: true, value: 1 });
      await assertHasAll(n1);
      assert.ok(cluster.logged.has('disk_recovered'));
      assert.equal(n1.status?.configuration?.epoch, epoch);
    }));
}

function corruptLog(cluster: InProcessCluster, number: number): FaultyDisk {
  const disk = cluster.disk(`/n${number}/buckets`);
  disk.flipBit('1.wal-1', 30);
  return disk;
}

test('a damaged member forms no quorum with a stale one, and keeps its files until its transfer is complete', () =>
  withCluster(async (cluster) => {
    const [n1, n2, n3] = (await cluster.startSettled(1, 2, 3)) as Three;
    await cluster.crash(n3);
    await putAll(n1);
    for (const node of [n1, n2]) await cluster.crash(node);
    const disk = corruptLog(cluster, 1);
    const oldFiles = (): string[] => disk.names().filter((name) => name.startsWith('1.'));
    const before = oldFiles();

    const [damaged, stale] = await Promise.all([cluster.start(1), cluster.start(3)]);
    await untilReports(stale, 'data_damaged');
    const answer = await paxosKvOf(stale).get(0, { timeoutMs: 500 });
    assert.ok(!answer.ok && answer.error !== 'not_found', JSON.stringify(answer));

    // The new files fit, but the keys do not, so the transfer starts and cannot finish.
    disk.freeBytes = disk.bytes + 600;
    const source = await cluster.start(2);
    await until(() => cluster.logged.has('disk_failed'));
    assert.ok(disk.names().includes('2.manifest'));
    assert.deepEqual(oldFiles(), before);

    disk.freeBytes = Infinity;
    await settled(damaged, source, stale);
    await until(() => oldFiles().length === 0);
    await cluster.crash(source);
    await assertHasAll(stale);
  }));

test('the only member refuses to start with damaged files, and has all keys when they are restored', () =>
  withCluster(async (cluster) => {
    const start = (): Promise<Quorate> => cluster.start(1, { clusterSize: 1 });
    const node = await start();
    await putAll(node);
    await node.stop();
    corruptLog(cluster, 1);
    await assert.rejects(start(), { code: 'state_damaged' });
    // Flipping the bit again repairs the file.
    corruptLog(cluster, 1);
    await assertHasAll(await start());
  }));
