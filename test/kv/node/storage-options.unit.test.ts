/** The options that select disk or memory storage for the buckets of a node. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import {
  Bucket,
  Cluster,
  PaxosKV,
  startQuorate,
  waitForBucket,
  type BucketOptions,
  type QuorateOptions,
} from '../../../kv/index.ts';
import { LocalNode } from '../../../runtime/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';

function createDataDir(t: TestContext): string {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-storage-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  return dataDir;
}

async function nodeOptions() {
  return {
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    epmd: { port: await freePort() },
    threads: 0,
    logger: false,
  } as const;
}

async function withNode<T>(options: QuorateOptions, fn: () => Promise<T>): Promise<T> {
  const quorate = await startQuorate({ ...(await nodeOptions()), clusterSize: 1, ...options });
  try {
    return await fn();
  } finally {
    await quorate.stop();
  }
}

/** Starts the bucket twice and puts the number of the start each time. Returns whether the first value survived. */
async function survivesItsSupervisor(options: BucketOptions & { bucket: string }): Promise<boolean> {
  const { bucket } = options;
  const values: unknown[] = [];
  for (const start of [1, 2]) {
    const supervisor = await Bucket.startLink(options);
    await waitForBucket(bucket);
    const answer = await PaxosKV.put('key', start, { bucket });
    assert.ok(answer.ok);
    values.push(answer.value);
    await Supervisor.stop(supervisor);
  }
  return values[1] === 1;
}

test('by default a bucket keeps its keys when it is stopped, unless it is ephemeral', (t) =>
  withNode({ dataDir: createDataDir(t) }, async () => {
    assert.equal(await survivesItsSupervisor({ bucket: 'a' }), true);
    assert.equal(await survivesItsSupervisor({ bucket: 'b', ephemeral: true }), false);
  }));

test("with storage: 'memory' a bucket is ephemeral, unless it sets ephemeral: false", (t) =>
  withNode({ dataDir: createDataDir(t), storage: 'memory' }, async () => {
    assert.equal(await survivesItsSupervisor({ bucket: 'a' }), false);
    assert.equal(await survivesItsSupervisor({ bucket: 'b', ephemeral: false }), true);
  }));

test('a node without a data directory uses memory storage and rejects disk storage', async () => {
  const options = { dataDir: null, bootstrap: 'new' } as const;
  assert.equal(await withNode(options, () => survivesItsSupervisor({ bucket: 'a' })), false);
  await assert.rejects(
    withNode({ ...options, storage: 'disk' }, () => Promise.resolve()),
    { code: 'badarg' },
  );
});

test('buckets beside an embedded Cluster are on disk by default', async (t) => {
  const dataDir = createDataDir(t);
  const node = await LocalNode.start(await nodeOptions());
  try {
    const supervisor = await Supervisor.startLink({ children: [Cluster.childSpec({ clusterSize: 1, dataDir })] });
    assert.equal(await survivesItsSupervisor({ bucket: 'a' }), true);
    await Supervisor.stop(supervisor);
  } finally {
    await node.stop();
  }
});

test('invalid storage options of a bucket are refused', () => {
  for (const options of [{ storage: 'disk' }, { ephemeral: 'yes' }])
    assert.throws(() => Bucket.childSpec({ bucket: 'a', ...options } as BucketOptions), { code: 'badarg' });
});
