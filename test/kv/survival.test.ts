/** The line of the log that says what the values of a node survive. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Bucket, PaxosKV, redis, startQuorate, waitForBucket } from '../../kv/index.ts';
import type { TreeOptions } from '../../kv/node/cluster-tree.ts';
import { nodeBuckets, type QuorateOptions } from '../../kv/node/quorate-options.ts';
import { survivalLine } from '../../kv/node/survival.ts';
import { checkClusterOptions } from '../../kv/cluster/options.ts';
import { LOCK_TIMES } from '../../kv/locks/times.ts';
import { freePort } from '../kit/ports.ts';
import { settled, withInside } from './kit/cluster-inside.ts';

type Given = Pick<QuorateOptions, 'storage' | 'buckets' | 'locks' | 'stateDir'>;

function lineOf({ storage, buckets = [], locks, stateDir }: Given, clusterSize = 3, node = 'n1'): string {
  const { own, foreign } = nodeBuckets(['Paxtor', ...buckets], storage);
  const options = checkClusterOptions('n1@127.0.0.1', { stateDir, bootstrap: 'new' } as never);
  const tree: TreeOptions = { options, buckets: own, locks: locks === false ? null : LOCK_TIMES };
  return survivalLine(tree, foreign, { clusterSize, members: ['n1'], node });
}

test('buckets that are all kept in one way need no names', () => {
  assert.equal(
    lineOf({ buckets: ['jobs'] }),
    "values are kept in memory while 2 of 3 members run; storage: 'disk' keeps them also while all members are stopped",
  );
  assert.equal(lineOf({ storage: 'disk' }), 'values are kept on disk, also while all members are stopped');
});

test('a cluster of one promises nothing that takes others, and no disk without a folder', () => {
  const line = 'values are kept in memory until this node ends';
  assert.equal(lineOf({}, 1), `${line}; storage: 'disk' keeps them also while this node is stopped`);
  assert.equal(lineOf({ stateDir: null }, 1), line);
  assert.equal(lineOf({ storage: 'disk' }, 1), 'values are kept on disk, also while this node is stopped');
});

test('several ways are still one line', () => {
  const client = { sendCommand: () => Promise.resolve(null) };
  const buckets = [
    { bucket: 'jobs', storage: 'disk' },
    { bucket: 'sessions', storage: redis([client, client, client]) },
  ] as const;
  const others =
    'on disk, also while all members are stopped (jobs); in Redis servers, also while all nodes are stopped (sessions)';
  assert.equal(
    lineOf({ buckets }),
    `values are kept in memory while 2 of 3 members run (PaxosKV, locks and schedules); ${others}`,
  );
  assert.equal(
    lineOf({ buckets, locks: false }),
    `values are kept in memory while 2 of 3 members run (PaxosKV); ${others}`,
  );
});

test('each node says it once, when it knows its cluster', async () => {
  await withInside(async (cluster) => {
    const first = await cluster.start(1);
    const lines = (): readonly string[] => cluster.log.filter((line) => line.includes('values are kept')).toSorted();
    assert.deepEqual(lines(), [], 'it does not know yet of how many members');
    const others = await cluster.startSettled(2, 3);
    await settled(first, ...others);
    await others[0]?.stop();
    await settled(first, await cluster.start(2));
    assert.deepEqual(
      lines().map((line) => line.slice(0, 2)),
      ['1:', '2:', '2:', '3:'],
    );
  });
});

test('a client names the only member, and says that it goes by its own options', () => {
  assert.match(
    lineOf({}, 1, 'n2'),
    /^if the members have this node's storage, .* in memory until n1 ends; .* while n1 is stopped$/,
  );
});

test('it holds for a bucket that is started later, unless that names another storage', async (t) => {
  const stateDir = mkdtempSync(join(tmpdir(), 'quorate-survival-'));
  t.after(() => rmSync(stateDir, { recursive: true }));
  const options = {
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    epmd: { port: await freePort() },
    clusterSize: 1,
    stateDir,
  };
  const found: unknown[] = [];
  for (const life of [1, 2]) {
    const quorate = await startQuorate({ ...options, storage: 'disk', logger: false, implicitSelf: life === 1 });
    try {
      for (const late of [
        { bucket: 'a' },
        { bucket: 'b', partitions: 2 },
        { bucket: 'c', storage: 'memory' },
      ] as const) {
        await Bucket.startLink(late);
        await waitForBucket(late.bucket);
        const answer = await PaxosKV.put('key', life, { bucket: late.bucket });
        found.push(answer.ok && answer.value);
      }
    } finally {
      await quorate.stop();
    }
  }
  assert.deepEqual(found.slice(3), [1, 1, 2]);
});
