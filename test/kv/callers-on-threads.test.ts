/** Operations whose proposer is on another thread, moves there, or stands still. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startQuorate } from '../../kv/index.ts';
import { freePort } from '../kit/ports.ts';

const RACING = new URL('../fixtures/racing.js', import.meta.url).href;
const CHANGING = new URL('../fixtures/changing.js', import.meta.url).href;
const stateDir = mkdtempSync(join(tmpdir(), 'quorate-'));
const quorate = await startQuorate({
  name: 'a@127.0.0.1',
  cookie: 's',
  epmd: { port: await freePort() },
  logger: false,
  clusterSize: 1,
  bootstrap: 'new',
  stateDir,
  threads: 3,
  buckets: [{ bucket: 'PaxosKV', partitions: 4, storage: 'disk' }],
});
after(() => quorate.stop().then(() => rmSync(stateDir, { recursive: true })));
await quorate.ready();
const { node, kv } = quorate;
await kv.put('key', 1);

test('the largest number is a time like any other', { timeout: 30_000 }, async () => {
  assert.deepEqual(await kv.put('key', 2, { timeoutMs: Number.MAX_VALUE }), { ok: true, value: 1 });
});

test('a list waits for the busy thread of a partition', async () => {
  await node.spawn(RACING, 'holdFor', [6000], { thread: 2 });
  assert.deepEqual(await kv.keys({ timeoutMs: 60_000 }), ['key']);
});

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
