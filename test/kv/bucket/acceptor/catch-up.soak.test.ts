/**
 * Tests that a member with disk storage fetches the writes that it missed without overloading the other members, and
 * that the cluster does not rely on a node whose disk is full.
 */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { localBucket, type BucketContext } from '../../../../kv/bucket/context.ts';
import { kv } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { GenServer } from '../../../../supervisors/index.ts';
import { mountDisk, skipWithoutMounts } from '../../../kit/privileged.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';

const TIMEOUT_MS = 60_000;

/**
 * Restarts a member that missed `count` values of the given size, and returns its peak number of concurrent fetches.
 */
async function peakConcurrentFetches(count: number, bytes: number): Promise<number> {
  let most = 0;
  await simulate({ storage: 'disk' }, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    cluster.crash(n3);
    await n1.run(() => Promise.all(Array.from({ length: count }, (_, i) => kv.set(i, 'x'.repeat(bytes)))));
    await cluster.restart(n3);
    const { proposer, acceptor } = localBucket(n3.quorate.node.scheduler, 'PaxosKV') as BucketContext;
    await cluster.until(() => {
      most = Math.max(most, proposer?.core.running.size ?? 0);
      return acceptor?.core.keys.size === count;
    });
  });
  return most;
}

test('a member that catches up fetches few large values at a time, but many small ones', async () => {
  const [large, small] = [await peakConcurrentFetches(30, 400_000), await peakConcurrentFetches(1500, 10)];
  assert.ok(
    large > 0 && large <= 2 && small > 20,
    `concurrent fetches: ${large} for large values (expected 1 or 2), ${small} for small values (expected over 20)`,
  );
});

test('a member that catches up asks again after it has received a malformed key listing', (t) =>
  simulate({ storage: 'disk', seed: 1 }, async (cluster) => {
    const [n1, , n3] = cluster.nodes;
    cluster.crash(n3);
    await n1.run(() => kv.set('key', 1));
    let listings = 0;
    const call = GenServer.call.bind(GenServer) as (...args: unknown[]) => Promise<unknown>;
    t.mock.method(GenServer, 'call', async (to: unknown, request: { kind?: string }, ...rest: unknown[]) => {
      const answer = await call(to, request, ...rest);
      return request.kind === 'page' && answer instanceof Uint8Array && ++listings <= 2
        ? answer.subarray(0, -1)
        : answer;
    });
    await cluster.restart(n3);
    await cluster.until(() => localBucket(n3.quorate.node.scheduler, 'PaxosKV')?.acceptor?.core.keys.size === 1);
    assert.ok(listings > 2);
    assert.doesNotMatch(cluster.story.join(), /bad_frame|Malformed message/);
  }));

interface ClusterWithFullDisk {
  readonly cluster: ClusterProgram;
  readonly first: NodeProgram;
  readonly full: NodeProgram;
  readonly free: () => void;
}

/** Starts three members. The disk of the third member is full, so it reports `disk_failed` and misses `key`. */
async function startWithFullDisk(t: TestContext): Promise<ClusterWithFullDisk> {
  const disk = mountDisk('8m');
  t.after(() => disk.remove());
  const cluster = await ClusterProgram.create({ storage: 'disk' });
  t.after(() => cluster.end());
  const dataDir = join(disk.directory, '3');
  const nodes = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3, { dataDir })]);
  await Promise.all(nodes.map((node) => node.ask('wholeReady', TIMEOUT_MS)));
  const [first, , full] = nodes;
  const filler = join(disk.directory, 'filler');
  assert.throws(() => writeFileSync(filler, Buffer.alloc(2 ** 23)), { code: 'ENOSPC' });
  await first.ask('put', 'large', 'x'.repeat(900_000));
  const hasFailed = async (): Promise<boolean> =>
    (await first.status()).conditions.some(({ code }) => code === 'disk_failed');
  await until(hasFailed, 'the disk to fail', TIMEOUT_MS);
  await first.ask('put', 'key', 1);
  return { cluster, first, full, free: () => rmSync(filler) };
}

test(
  'a member fetches the writes that it missed while its disk was full, once space is freed',
  { skip: skipWithoutMounts() },
  async (t) => {
    const { cluster, full, free } = await startWithFullDisk(t);
    free();
    const holds = async (): Promise<boolean> =>
      /accepted|committed/.test(String(await full.ask('holds', 'key', cluster.name(3))));
    await until(holds, 'the member to fetch the key', TIMEOUT_MS);
  },
);

test('a running member whose disk is full can be replaced', { skip: skipWithoutMounts() }, async (t) => {
  const { cluster, first, free } = await startWithFullDisk(t);
  const client = await cluster.start(4, { peers: [cluster.name(1)] });
  await client.ask('ready', TIMEOUT_MS);
  await first.ask('replace', cluster.name(3), cluster.name(4));
  assert.deepEqual(
    [...(await first.status()).members].sort(),
    [1, 2, 4].map((number) => cluster.name(number)),
  );
  free();
});

test(
  'a member that stops keeps its vote when the only non-voting node cannot write',
  { skip: skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('1m');
    t.after(() => disk.remove());
    const cluster = await ClusterProgram.create({ storage: 'disk' });
    t.after(() => cluster.end());
    const members = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
    await Promise.all(members.map((node) => node.ask('wholeReady', TIMEOUT_MS)));
    const client = await cluster.start(4, { peers: [cluster.name(1)], dataDir: join(disk.directory, '4') });
    await client.ask('ready', TIMEOUT_MS);
    await client.ask('put', 'key', 1);
    assert.throws(() => writeFileSync(join(disk.directory, 'filler'), Buffer.alloc(2 ** 20)), { code: 'ENOSPC' });
    await members[0].stop();
    const back = await cluster.start(1);
    await back.ask('wholeReady', TIMEOUT_MS);
    assert.deepEqual(
      [...(await back.status()).members].sort(),
      [1, 2, 3].map((number) => cluster.name(number)),
    );
    assert.match(client.stderr, /disk_failed/);
  },
);
