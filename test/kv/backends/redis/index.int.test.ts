/** The index of the keys is built from data that has none: that of version 0.1.0, and that of a deleted index. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { bucketPrefix } from '../../../../kv/backends/buckets/stored-cell.ts';
import { toRegisterKey } from '../../../../kv/backends/register-order.ts';
import { listRegisters, type RegisterKey, type Registers } from '../../../../kv/backends/registers.ts';
import { kv, startQuorate } from '../../../../kv/index.ts';
import { ALL_KEYS } from '../../../../kv/order.ts';
import { PROBE_KEY } from '../../../../kv/storage/storable.ts';
import { repositoryRoot } from '../../../../scripts/repository.ts';
import { OPTIONS } from '../../../compatibility/application.ts';
import { loadRedisFiles } from '../../../compatibility/redis-files.ts';
import { openInstance, skipWithoutRedis, startServers, urlsOf, type Client } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { keyOf, range } from '../contract/store.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const skip = skipWithoutRedis();
const FIXTURE = join(repositoryRoot, 'test', 'compatibility', 'fixtures', '0.1.0', 'redis');
const HASH = 'quorate:default';
const INDEX = `${HASH}:$index`;
const NAMESPACE = { namespace: 'default' };
const LONG_TIMEOUT = { timeoutMs: 60_000 };
/** Where an entry says whether it has a value (encoding.ts). */
const LIVE_AT = 129;

async function listKeys(registers: Registers): Promise<RegisterKey[]> {
  const keys = [];
  for await (const { key } of listRegisters(registers, ALL_KEYS, LONG_TIMEOUT)) keys.push(key);
  return keys;
}

function untilIndexed(admins: readonly Client[], keyCount: number): Promise<void> {
  const isIndexed = async (admin: Client): Promise<boolean> =>
    (await admin.zCard(INDEX)) === keyCount + 1 && (await admin.zRange(INDEX, -1, -1))[0]?.endsWith('built') === true;
  return until(async () => (await Promise.all(admins.map(isIndexed))).every(Boolean), 'the indexes');
}

test(
  'the data of version 0.1.0 gets an index on every server, and is listed whole',
  { skip: unlessSoak || skip },
  async (t) => {
    const servers = await loadRedisFiles(t, FIXTURE);
    const admins = await Promise.all(servers.map((server) => server.connect()));
    const [first] = admins as [Client];
    const entries = Object.entries(await first.hGetAll(HASH)).filter(([field]) => field.startsWith('k'));
    const live = entries.filter(([, entry]) => entry[LIVE_AT] === '1').map(([field]) => field.slice(1));
    assert.ok(live.length > 15 && (await first.exists(INDEX)) === 0);
    // Version 0.1.0 read a key that is not a term to see whether a bucket is ready, which could leave a promise behind.
    const probe = `k${toRegisterKey(bucketPrefix('jobs'), PROBE_KEY)}`;
    for (const admin of admins) await admin.hSet(HASH, probe, '0'.repeat(LIVE_AT));

    const { backend } = await openInstance(t, urlsOf(servers), NAMESPACE);
    assert.deepEqual((await listKeys(backend)).toSorted(), live.toSorted());
    await untilIndexed(admins, live.length);
    await first.flushAll();
    await untilIndexed(admins, live.length);

    const quorate = await startQuorate({ ...OPTIONS, logger: false, redis: urlsOf(servers) });
    t.after(() => quorate.stop());
    const keys: unknown[] = [];
    await quorate.node.run(async () => {
      for await (const { key } of kv.list()) keys.push(key);
    });
    // The other keys of the bucket were deleted, or have expired.
    assert.deepEqual(keys, ['fenced', 'overwritten', 'plain', ['write-once', 1]]);
  },
);

test(
  'a start waits for missing indexes, and reports that it makes progress',
  { skip: unlessSoak || skip },
  async (t) => {
    const servers = await startServers(t);
    const admins = await Promise.all(servers.map((server) => server.connect()));
    // One step of a build covers about 1,000 keys.
    const keys = range(2500).map((i) => keyOf(i));
    const { backend: writer } = await openInstance(t, urlsOf(servers), NAMESPACE);
    await Promise.all(keys.map((key) => writer.change(key, () => 'value', LONG_TIMEOUT)));
    writer.close();
    for (const admin of admins) await admin.del(INDEX);

    const { backend, reported } = await openInstance(t, urlsOf(servers), NAMESPACE);
    const sizes = await Promise.all(admins.map((admin) => admin.zCard(INDEX)));
    assert.ok(sizes.filter((size) => size > keys.length / 2).length >= 2, `the indexes have ${sizes.join()} members`);
    assert.ok(reported.startSteps > 0);
    assert.deepEqual(await listKeys(backend), keys);
  },
);
