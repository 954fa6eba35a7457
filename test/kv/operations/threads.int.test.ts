/** Operations whose proposer is on another thread, moves there, or stands still. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { collectCells } from '../../../kv/bucket/collect-keys.ts';
import { Paxtor, startQuorate } from '../../../kv/index.ts';
import { holdFor } from '../../fixtures/racing.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const CHANGING = new URL('../../fixtures/changing.js', import.meta.url).href;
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
  buckets: [{ bucket: 'PaxosKV', partitions: 4, storage: 'disk' }],
});
after(() => quorate.stop().then(() => rmSync(dataDir, { recursive: true })));
await quorate.ready();
const { node, kv } = quorate;
await kv.put('key', 1);

test('the largest number is a time like any other', { timeout: 30_000 }, async () => {
  assert.deepEqual(await kv.put('key', 2, { timeoutMs: Number.MAX_VALUE }), { ok: true, value: 1 });
});

test('a list waits for the busy thread of a partition', async () => {
  await node.spawn(RACING, 'holdFor', [6000], { thread: 2 });
  const scanned = async (): Promise<unknown> => (await Readable.from(kv.scan()).toArray()) as unknown;
  assert.deepEqual(await Promise.all([kv.keys({ timeoutMs: 60_000 }), scanned()]), [['key'], ['key']]);
});

test('a node with a partition that stands still is not ready, says why, and has figures of the others', async (t) => {
  const path = join(dataDir, 'thread');
  const goOn = (): void => writeFileSync(`${path}.go`, '');
  t.after(goOn);
  await node.spawn(RACING, 'holdThread', [path], { thread: 2 });
  await until(() => !quorate.health().ready);
  assert.deepEqual(
    quorate.health().waits.map((reason) => reason.code === 'bucket_thread_blocked' && [reason.bucket, reason.thread]),
    [['PaxosKV', 2]],
  );
  const sinceMs = performance.now();
  assert.ok((await quorate.metrics()).buckets.some(({ bucket }) => bucket === 'PaxosKV'));
  assert.ok(performance.now() - sinceMs < 4900, 'the figures waited for the timeout of a call');
  const listed = collectCells(node.scheduler, 'PaxosKV', null, { stallsMsMax: 0 });
  await assert.rejects(listed, { code: 'timeout', message: /of bucket PaxosKV/ });
  goOn();
  await until(() => quorate.health().ready);
});

test('a caller who was busy for longer than his limit has the outcome that came meanwhile', () =>
  node.run(async (self) => {
    const put = kv.put('while busy', 1, { timeoutMs: 2000 });
    const locked = Paxtor.withLock('free', { timeoutMs: 2000 }, () => 'held');
    await setImmediate();
    holdFor(self, 3500);
    assert.deepEqual(await Promise.all([put, locked]), [{ ok: true, value: 1 }, 'held']);
  }));

test('changes follow their partition to another thread', () =>
  node.run(async (self) => {
    const pids = await Promise.all(
      [1, 2].map((thread) => self.spawn(CHANGING, 'keepChanging', [self.pid], { thread, link: true })),
    );
    for (const _ of pids) await self.receive();
    await new Promise<void>((resolve) => node.on('thread', (_, what) => what === 'lost' || resolve()).killThread(3));
    for (const pid of pids) self.send(pid, 'stop');
    for (const _ of pids) assert.equal(await self.receive({ timeoutMs: 30_000 }), 'ended');
  }));

test('a node is live while it stops, and not afterwards', async () => {
  const stopped = quorate.stop();
  assert.equal(quorate.health().live, true);
  await stopped;
  assert.equal(quorate.health().live, false);
});
