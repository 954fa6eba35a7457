/** Which storage the buckets of a node get. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Bucket, PaxosKV, redis, startQuorate, waitForBucket } from '../../../kv/index.ts';
import { bucketsByStorage } from '../../../kv/node/quorate-options.ts';
import { freePort } from '../../kit/ports.ts';

test('node_started lists the buckets by their storage', () => {
  const client = { sendCommand: () => Promise.resolve(null) };
  const buckets = [
    { bucket: 'cache' },
    { bucket: 'jobs', storage: 'disk' },
    { bucket: 'sessions', storage: redis([client, client, client]) },
  ] as const;
  assert.deepEqual(bucketsByStorage(buckets), { memory: ['cache'], disk: ['jobs'], redis: ['sessions'] });
});

test('it holds for a bucket that is started later, unless that names another storage', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-survival-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const options = {
    name: 'n1@127.0.0.1',
    cookie: 'secret',
    epmd: { port: await freePort() },
    clusterSize: 1,
    dataDir,
  };
  const found: unknown[] = [];
  for (const life of [1, 2]) {
    const quorate = await startQuorate({ ...options, storage: 'disk', logger: false, implicitSelf: life === 1 });
    try {
      for (const late of [{ bucket: 'a' }, { bucket: 'c', storage: 'memory' }] as const) {
        await Bucket.startLink(late);
        await waitForBucket(late.bucket);
        const answer = await PaxosKV.put('key', life, { bucket: late.bucket });
        found.push(answer.ok && answer.value);
      }
    } finally {
      await quorate.stop();
    }
  }
  assert.deepEqual(found.slice(2), [1, 2]);
});
