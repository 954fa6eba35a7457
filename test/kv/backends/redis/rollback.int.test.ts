/** Real servers that go back in time: they restart from old files, or get old data while they run. */
import assert from 'node:assert/strict';
import { setMaxListeners } from 'node:events';
import { test, type TestContext } from 'node:test';
import { openInstance, skipWithoutRedis, startServers, urlsOf } from '../../../kit/redis-servers.ts';
import type { Instance, RedisServerProgram } from '../../../kit/redis-servers.ts';
import { until } from '../../../kit/wait.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { keyOf } from '../contract/store.ts';

const skip = skipWithoutRedis();
const HASH = 'quorate:test';
const LONG_TIMEOUT = { timeoutMs: 60_000 };
const fieldOf = (name: string): string => `k${keyOf(name)}`;

type Three = [RedisServerProgram, RedisServerProgram, RedisServerProgram];

async function write({ backend }: Instance, value: string | null, key = 'key'): Promise<number> {
  return (await backend.change(keyOf(key), () => value, LONG_TIMEOUT)).current.version;
}

async function read({ backend }: Instance, key = 'key'): Promise<string | null> {
  return (await backend.read(keyOf(key), LONG_TIMEOUT)).bytes;
}

/** Writes `old`, and backs up each server once it has all writes. */
async function startStore(t: TestContext) {
  const servers = (await startServers(t)) as Three;
  const admins = await Promise.all(servers.map((server) => server.connect()));
  const running = await openInstance(t, urlsOf(servers));
  const untilAll = (field: string, holds: (value: string) => boolean): Promise<void> =>
    until(async () => (await Promise.all(admins.map((one) => one.hGet(HASH, field)))).every((v) => holds(v ?? '')));
  // A write needs only a majority, so the last server may miss those that are made before it has joined.
  await until(async () => {
    await write(running, 'old');
    return (await Promise.all(admins.map((one) => one.hGet(HASH, fieldOf('key'))))).every((entry) =>
      entry?.includes('old'),
    );
  });
  await write(running, 'old', 'deleted');
  await untilAll(fieldOf('deleted'), (entry) => entry[128] === '1');
  return { servers, admins, running, untilAll, backups: servers.map((server) => server.backUp()) };
}

/** Restarts the servers, each from the backup at its index, if there is one. */
async function restart(servers: readonly RedisServerProgram[], backups: readonly (() => void)[]): Promise<void> {
  await Promise.all(servers.map((server) => server.kill()));
  for (const restore of backups) restore();
  await Promise.all(servers.map((server) => server.begin()));
}

test('a new instance replaces one stale server, even if all servers have restarted', { skip }, async (t) => {
  const { servers, running, untilAll, backups } = await startStore(t);
  await write(running, 'new');
  await write(running, null, 'deleted');
  await untilAll(fieldOf('deleted'), (entry) => entry === '');
  running.backend.close();
  await restart(servers, backups.slice(0, 1));
  const later = await openInstance(t, urlsOf(servers));
  await untilAll('epoch', (epoch) => Number(epoch) === 2);
  await untilAll(fieldOf('key'), (entry) => entry.includes('new'));
  assert.deepEqual([await read(later), await read(later, 'deleted')], ['new', null]);
  assert.deepEqual([later.reported.dataLosses, later.reported.recoveries.length > 0], [0, true]);
});

test('a stale majority gets what the other server has, and a new instance reports it', { skip }, async (t) => {
  const { servers, running, untilAll, backups } = await startStore(t);
  await write(running, 'new');
  await untilAll(fieldOf('key'), (entry) => entry.includes('new') && entry[128] === '1');
  await write(running, 'more', 'other');
  await untilAll(fieldOf('other'), (entry) => entry[128] === '1');
  running.backend.close();
  await restart(servers.slice(0, 2), backups.slice(0, 2));
  const later = await openInstance(t, urlsOf(servers));
  await until(() => later.backend.outage === null);
  await servers[2].kill();
  assert.equal(await read(later), 'new');
  assert.equal(later.reported.dataLosses, 1);
  assert.ok(later.reported.warnings.some((warning) => warning.includes(servers[0].url)));
});

test('all running instances report it when all servers go back, also to an older epoch', { skip }, async (t) => {
  const { servers, admins, running, untilAll, backups } = await startStore(t);
  const other = await openInstance(t, urlsOf(servers), { client: 'ioredis' });
  for (const [i, admin] of admins.slice(1).entries()) {
    await admin.flushAll();
    await until(async () => Number(await admin.hGet(HASH, 'synced')) === i + 2);
  }
  await untilAll('epoch', (epoch) => Number(epoch) === 3);
  await write(running, 'new');
  const lost = await write(other, 'newer');
  await restart(servers, backups);
  for (const instance of [running, other]) {
    assert.equal(await read(instance), 'old');
    assert.equal(instance.reported.dataLosses, 1);
  }
  assert.ok((await write(running, 'after')) > lost);
  assert.equal(await read(other), 'after');
});

test('a new instance that cannot know of a loss reports the recovery and uses higher versions', { skip }, async (t) => {
  const { servers, running, backups } = await startStore(t);
  const lost = await write(running, 'new');
  assert.deepEqual(running.reported.recoveries, []);
  running.backend.close();
  await restart(servers, backups);
  const later = await openInstance(t, urlsOf(servers));
  assert.ok((await write(later, 'after')) > lost);
  assert.notDeepEqual(later.reported.recoveries, []);
});

test('a running server that is given old data is replaced', { skip }, async (t) => {
  const { admins, running, untilAll } = await startStore(t);
  const [admin] = admins as [(typeof admins)[number]];
  await admin.copy(HASH, 'backup');
  await write(running, 'new');
  await untilAll(fieldOf('key'), (entry) => entry.includes('new') && entry[128] === '1');
  await admin.rename('backup', HASH);
  await untilAll(fieldOf('key'), (entry) => entry.includes('new'));
  assert.deepEqual([await read(running), running.reported.dataLosses], ['new', 0]);
});

test(
  'copies of the servers do not lead to the originals, but other names for them do',
  { skip: unlessSoak || skip },
  async (t) => {
    // Each start of a server adds a listener.
    setMaxListeners(20, t.signal);
    const { servers, running } = await startStore(t);
    const copies = await startServers(t);
    await restart(
      copies,
      servers.map((server, i) => server.backUp(copies[i])),
    );
    const staging = await openInstance(t, urlsOf(copies));
    await assert.rejects(
      staging.backend.change(keyOf('key'), () => 'staging', { timeoutMs: 100 }),
      { code: 'no_quorum', message: /copy of the store/ },
    );

    running.backend.close();
    await restart(servers, []);
    const aliases = urlsOf(servers).map((url) => url.replace('127.0.0.1', 'localhost'));
    assert.equal(await read(await openInstance(t, aliases)), 'old');
  },
);
