/** Tests real OS processes on real file systems that lose power, fail to sync and fill up. */
import assert from 'node:assert/strict';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { mountDisk, mountDrive, mountThinDrive, skipWithoutDrives, skipWithoutMounts } from '../../kit/privileged.ts';
import { isSoak } from '../../kit/soak.ts';
import { until } from '../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../kit/cluster-program.ts';

const READY_MS = 60_000;

async function startReady(cluster: ClusterProgram, number = 1): Promise<NodeProgram> {
  const node = await cluster.start(number);
  await node.ask('wholeReady', READY_MS);
  return node;
}

function startAll(cluster: ClusterProgram): Promise<NodeProgram[]> {
  return Promise.all([1, 2, 3].map((number) => startReady(cluster, number)));
}

/** Resolves to whether the put was acknowledged. The value of each key is the key itself, unless one is given. */
async function put(node: NodeProgram, key: string, value = key): Promise<boolean> {
  const result = await node.ask('put', key, value, { timeoutMs: 2000 }).catch(() => null);
  return isDeepStrictEqual(result, { ok: true, value });
}

/**
 * Puts keys through all nodes, and kills the nodes after `killAfter` acknowledgments. Returns the acknowledged keys.
 */
async function putUntilKilled(nodes: readonly NodeProgram[], prefix: string, killAfter: number): Promise<string[]> {
  const acknowledged: string[] = [];
  const write = async (node: NodeProgram, name: string): Promise<void> => {
    for (let i = 0; acknowledged.length < killAfter; i++) {
      const key = `${prefix}-${name}-${i}`;
      if ((await put(node, key)) && acknowledged.push(key) === killAfter)
        await Promise.all(nodes.map((one) => one.kill()));
    }
  };
  await Promise.all(nodes.flatMap((node, n) => ['a', 'b', 'c', 'd'].map((one) => write(node, `${n}${one}`))));
  return acknowledged;
}

async function lostOf(keys: readonly string[], nodes: readonly NodeProgram[]): Promise<string[]> {
  const found = await Promise.all(keys.map(async (key, i) => nodes[i % nodes.length]?.ask('get', key)));
  return keys.filter((key, i) => !isDeepStrictEqual(found[i], { ok: true, value: key }));
}

test('acknowledged keys survive when all members are killed at once, repeatedly', async (t) => {
  const cluster = await ClusterProgram.create();
  t.after(() => cluster.end());
  const keys: string[] = [];
  for (let round = 0; round < (isSoak ? 6 : 2); round++)
    keys.push(...(await putUntilKilled(await startAll(cluster), `${round}`, 150 + 40 * round)));
  assert.deepEqual(await lostOf(keys, await startAll(cluster)), []);
});

test('acknowledged keys survive when a real drive loses power', { skip: skipWithoutDrives() }, async (t) => {
  const drive = mountDrive('128m');
  const cluster = await ClusterProgram.create({}, {}, drive.directory);
  t.after(() => cluster.end().finally(() => drive.remove()));
  const keys: string[] = [];
  for (const round of ['first', 'second']) {
    keys.push(...(await putUntilKilled(await startAll(cluster), round, 200)));
    // This is the negative control: a file that was not synced must be lost.
    const unsynced = join(drive.directory, round);
    writeFileSync(unsynced, '');
    drive.losePower();
    assert.equal(existsSync(unsynced), false);
  }
  assert.deepEqual(await lostOf(keys, await startAll(cluster)), []);
});

test('acknowledged keys survive a failed sync, a restart and a reboot', { skip: skipWithoutDrives() }, async (t) => {
  const drive = mountThinDrive();
  const cluster = await ClusterProgram.create({ clusterSize: 1 }, {}, drive.directory);
  t.after(() => cluster.end().finally(() => drive.remove()));
  let node = await startReady(cluster);
  assert.ok(await put(node, 'before'));
  drive.exhaust();
  assert.equal(await put(node, 'large', 'x'.repeat(100_000)), false);
  await node.kill();
  drive.freeSpace();
  node = await startReady(cluster);
  assert.ok(await put(node, 'after'));
  await node.stop();
  drive.mountAgain();
  assert.deepEqual(await lostOf(['before', 'after'], [await startReady(cluster)]), []);
});

test(
  'a member with a full disk reports disk_failed, and votes again when space is freed',
  { skip: skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('2m');
    const cluster = await ClusterProgram.create({ clusterSize: 1 }, {}, disk.directory);
    t.after(() => cluster.end().finally(() => disk.remove()));
    const node = await startReady(cluster);
    const filler = join(disk.directory, 'filler');
    assert.throws(() => writeFileSync(filler, Buffer.alloc(2 ** 22)), { code: 'ENOSPC' });
    const keys: string[] = [];
    for (let i = 0; await put(node, `k${i}`); i++) keys.push(`k${i}`);
    await until(async () => (await node.status()).conditions.some(({ code }) => code === 'disk_failed'));
    rmSync(filler);
    await until(() => put(node, 'after'));
    await node.kill();
    assert.deepEqual(await lostOf([...keys, 'after'], [await startReady(cluster)]), []);
  },
);
