/** Operations whose proposer is on another thread, which may be blocked. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { BucketSupervisor } from '../../../kv/bucket/bucket.ts';
import { collectCells } from '../../../kv/bucket/collect-keys.ts';
import { Paxtor, startQuorate, waitForBucket } from '../../../kv/index.ts';
import { UNREADY_MS } from '../../../kv/node/store-keeper.ts';
import { holdFor } from '../../fixtures/racing.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const dataDir = mkdtempSync(join(tmpdir(), 'quorate-'));
const quorate = await startQuorate({
  name: 'a@127.0.0.1',
  cookie: 's',
  epmd: { port: await freePort() },
  logger: false,
  clusterSize: 1,
  bootstrap: 'new',
  dataDir,
  threads: 3,
  storage: 'disk',
});
after(() => quorate.stop().then(() => rmSync(dataDir, { recursive: true })));
await quorate.ready();
const { node, kv } = quorate;
await kv.put('key', 1);

test('the largest number is a time like any other', { timeout: 30_000 }, async () => {
  assert.deepEqual(await kv.put('key', 2, { timeoutMs: Number.MAX_VALUE }), { ok: true, value: 1 });
});

test('a listing waits for a blocked system thread', async () => {
  await node.spawn(RACING, 'holdFor', [6000], { thread: node.systemThread });
  const scanned = async (): Promise<unknown> => (await Readable.from(kv.scan()).toArray()) as unknown;
  assert.deepEqual(await Promise.all([kv.keys({ timeoutMs: 60_000 }), scanned()]), [['key'], ['key']]);
});

test('metrics omit a bucket whose thread is blocked, and its listing times out', async (t) => {
  const path = join(dataDir, 'thread');
  const goOn = (): void => writeFileSync(`${path}.go`, '');
  t.after(goOn);
  await node.run(async (self) => self.unlink(await BucketSupervisor.startLink({ bucket: 'own' }, { self, thread: 2 })));
  await waitForBucket('own');
  const measured = async (): Promise<string[]> => (await quorate.metrics()).buckets.map(({ bucket }) => bucket).sort();
  await until(async () => (await measured()).includes('own'));
  await node.spawn(RACING, 'holdThread', [path], { thread: 2 });
  await until(() => node.silentMs(2) >= UNREADY_MS);
  const sinceMs = performance.now();
  assert.deepEqual(await measured(), ['PaxosKV', 'Paxtor']);
  assert.ok(performance.now() - sinceMs < 4900, 'the figures waited for the timeout of a call');
  const listed = collectCells(node.scheduler, 'own', null, { stallsMsMax: 0 });
  await assert.rejects(listed, { code: 'timeout' });
});

test('a caller who was busy for longer than his limit has the outcome that came meanwhile', () =>
  node.run(async (self) => {
    const put = kv.put('while busy', 1, { timeoutMs: 2000 });
    const locked = Paxtor.withLock('free', { timeoutMs: 2000 }, () => 'held');
    await setImmediate();
    holdFor(self, 3500);
    assert.deepEqual(await Promise.all([put, locked]), [{ ok: true, value: 1 }, 'held']);
  }));

test('a node is live while it stops, and not afterwards', async () => {
  const stopped = quorate.stop();
  assert.equal(quorate.health().live, true);
  await stopped;
  assert.equal(quorate.health().live, false);
});
