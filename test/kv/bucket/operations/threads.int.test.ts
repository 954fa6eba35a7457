/** Operations whose proposer is on another thread, which may be blocked. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { PaxosKV, startQuorate, withLock } from '../../../../kv/index.ts';
import { holdFor } from '../../../fixtures/racing.ts';
import { freePort } from '../../../kit/ports.ts';
import { boundTo, startCaller } from '../../kit/bind-to-node.ts';

const RACING = new URL('../../../fixtures/racing.js', import.meta.url).href;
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
const { node } = quorate;
const store = boundTo(await startCaller(node), PaxosKV);
await store.put('key', 1);

test('Number.MAX_VALUE is a valid timeout', { timeout: 30_000 }, async () => {
  assert.deepEqual(await store.put('key', 2, { timeoutMs: Number.MAX_VALUE }), { ok: true, value: 1 });
});

test('a listing waits for a blocked system thread', async () => {
  await node.spawn(RACING, 'holdFor', [6000], { thread: node.systemThread });
  const scanned = async (): Promise<unknown> => (await Readable.from(store.scan()).toArray()) as unknown;
  assert.deepEqual(await Promise.all([store.keys({ timeoutMs: 60_000 }), scanned()]), [['key'], ['key']]);
});

test('a caller that blocks its thread past the timeout still gets a result that arrived in time', () =>
  node.run(async (self) => {
    const put = store.put('while busy', 1, { timeoutMs: 2000 });
    const locked = withLock('free', { timeoutMs: 2000 }, () => 'held');
    await setImmediate();
    holdFor(self, 3500);
    assert.deepEqual(await Promise.all([put, locked]), [{ ok: true, value: 1 }, 'held']);
  }));

test('a node reports that it is live while it stops, and not afterward', async () => {
  const stopped = quorate.stop();
  assert.equal(quorate.health().live, true);
  await stopped;
  assert.equal(quorate.health().live, false);
});
