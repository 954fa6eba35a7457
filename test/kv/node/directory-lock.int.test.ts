/** A node locks its data directory until its files are closed, and never recreates a directory that has vanished. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { Storage } from '../../../kv/storage/storage.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { reasonCodes } from '../../kit/log.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';

const ALONE = { name: 'a@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, clusterSize: 1 } as const;

async function start(t: TestContext, options: QuorateOptions): Promise<{ quorate: Quorate; dataDir: string }> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-held-'));
  const quorate = await startQuorate({ ...ALONE, dataDir, logger: false, ...options });
  t.after(() => quorate.stop().then(() => rmSync(dataDir, { recursive: true })));
  await quorate.ready();
  await paxosKvOf(quorate).put('key', 'first');
  return { quorate, dataDir };
}

const locksIn = (dataDir: string): number => readdirSync(dataDir).filter((name) => name.startsWith('lock-')).length;

async function assertRecovers(quorate: Quorate): Promise<void> {
  await quorate.ready({ timeoutMs: 60_000 });
  assert.deepEqual(await paxosKvOf(quorate).put('key', 'second'), { ok: true, value: 'first' });
}

test('a stop unlocks the directory after the files are closed', async (t) => {
  const { quorate, dataDir } = await start(t, { threads: 0 });
  const close = Reflect.get(Storage.prototype, 'close');
  let locksAtClose = 0;
  t.mock.method(Storage.prototype, 'close', async function (this: Storage) {
    await close.call(this);
    locksAtClose = locksIn(dataDir);
  });
  await quorate.stop();
  assert.deepEqual([locksAtClose, locksIn(dataDir)], [1, 0]);
});

test('a restarted system thread locks the directory again and recovers the keys', async (t) => {
  const { quorate, dataDir } = await start(t, {});
  quorate.node.killThread(1);
  await until(() => !quorate.health().live);
  await assertRecovers(quorate);
  assert.equal(locksIn(dataDir), 1);
});

test('a member whose directory is unmounted stops voting, and writes nothing in its place', async (t) => {
  const { quorate, dataDir } = await start(t, { threads: 0 });
  renameSync(dataDir, `${dataDir}-away`);
  for (let key = 0; (await paxosKvOf(quorate).put(key, 1, { timeoutMs: 500 })).ok; key++);
  await until(() => reasonCodes(quorate).includes('disk_failed'));
  assert.equal(existsSync(dataDir), false);
  renameSync(`${dataDir}-away`, dataDir);
  await assertRecovers(quorate);
});
