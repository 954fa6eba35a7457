/** Buckets that outlive the store's own tree, or have to wait for it, or for file handles. */
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { AcceptorDisk } from '../../../kv/bucket/disk/acceptor-disk.ts';
import { ClusterServer } from '../../../kv/membership/cluster-server.ts';
import { Bucket, startQuorate, waitForBucket, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { runWithFewHandles } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';
import { reasonCodes } from '../../kit/log.ts';

const ALONE = { name: 'a@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, clusterSize: 1 } as const;
const bucket = 'B';

async function start(t: TestContext, options: QuorateOptions = {}): Promise<[Quorate, locks: () => string[], string]> {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-held-'));
  const quorate = await startQuorate({ ...ALONE, dataDir, logger: false, ...options });
  t.after(() => quorate.stop().then(() => rmSync(dataDir, { recursive: true })));
  await quorate.ready();
  return [quorate, () => readdirSync(dataDir).filter((name) => name.startsWith('lock-')), dataDir];
}

test('a bucket of the application outlives the system thread, and so does the lock', async (t) => {
  const [quorate, locks] = await start(t);
  await Bucket.startLink({ bucket });
  await waitForBucket(bucket);
  await quorate.kv.put('key', 'first', { bucket });
  const before = locks();
  quorate.node.killThread(1);
  await until(() => !quorate.health().live);
  await quorate.ready();
  await waitForBucket(bucket, { timeoutMs: 15_000 });
  assert.deepEqual(await quorate.kv.put('key', 'second', { bucket }), { ok: true, value: 'first' });
  assert.deepEqual(locks(), before);
});

test('a stop gives the folder up when the files of such a bucket are closed', async (t) => {
  const [quorate, locks] = await start(t);
  await Bucket.startLink({ bucket });
  const close = Reflect.get(AcceptorDisk.prototype, 'close');
  let held = 0;
  t.mock.method(AcceptorDisk.prototype, 'close', async function (this: AcceptorDisk) {
    await close.call(this);
    held = locks().length;
  });
  await quorate.stop();
  assert.deepEqual([held, locks()], [1, []]);
});

test('the system thread dies while the folder is away: no value is given up, and none begun elsewhere', async (t) => {
  const lines: string[] = [];
  const buckets = [{ bucket }] as const;
  const [quorate, , dataDir] = await start(t, { threads: 2, buckets, logger: (_, text) => lines.push(text) });
  const keys = [1, 2, 3, 4, 5, 6, 7, 8];
  const putAll = (value: string) => Promise.all(keys.map((key) => quorate.kv.put(key, value, { bucket })));
  const first = await putAll('first');
  renameSync(dataDir, `${dataDir}-away`);
  quorate.node.killThread(1);
  await until(() => lines.some((line) => /cannot (read the boot record|start bucket B): .* is gone/.test(line)));
  renameSync(`${dataDir}-away`, dataDir);
  await quorate.ready({ timeoutMs: 20_000 });
  assert.deepEqual(await putAll('second'), first);
  await quorate.stop();
  assert.ok(!reasonCodes(quorate).includes('bucket_restarting'));
});

test('a folder that goes away when its files have been read is not taken for one without files', async (t) => {
  const [quorate, , dataDir] = await start(t, { threads: 0 });
  const options = { bucket } as const;
  const first = await Bucket.startLink(options);
  await quorate.kv.put('key', 'first', { bucket, noQuorum: 'retry' });
  await Supervisor.stop(first);
  const call = ClusterServer.call.bind(ClusterServer) as (...args: unknown[]) => unknown;
  const asked = t.mock.method(ClusterServer, 'call', (...args: unknown[]) => {
    if ((args[1] as { kind: string }).kind === 'isOwn') renameSync(dataDir, `${dataDir}-away`);
    return call(...args);
  });
  const outcome = await Bucket.startLink(options).then(String, String);
  asked.mock.restore();
  renameSync(`${dataDir}-away`, dataDir);
  assert.match(outcome, /is gone/);
  await Bucket.startLink(options);
  assert.deepEqual(await quorate.kv.put('key', 'second', { bucket, noQuorum: 'retry' }), { ok: true, value: 'first' });
});

const SHORT_OF_HANDLES = `
  import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
  import { startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
  import { Exit } from '${new URL('../../../runtime/index.js', import.meta.url).href}';
  const dataDir = mkdtempSync('${join(tmpdir(), 'quorate-held-')}');
  let logger;
  const said = new Promise((resolve) => (logger = (_, text, { code }) => code === 'child_start_failed' && text.includes('EMFILE') && resolve()));
  const buckets = [{ bucket: 'B' }];
  const quorate = await startQuorate({ ...${JSON.stringify(ALONE)}, dataDir, threads: 2, buckets, logger });
  await quorate.ready();
  await quorate.kv.put('key', 'kept');
  const handles = [];
  const takeAll = () => { try { for (;;) handles.push(openSync('/dev/null')); } catch {} };
  const taking = setInterval(takeAll, 1);
  takeAll();
  await quorate.node.run((self) => self.exit(self.whereis('B.Acceptor'), Exit.kill));
  await said;
  const { live } = quorate.health();
  clearInterval(taking);
  handles.forEach((handle) => closeSync(handle));
  await quorate.ready({ timeoutMs: 20_000 });
  console.log(live, (await quorate.kv.get('key')).value);
  await quorate.stop();
  rmSync(dataDir, { recursive: true });
`;

test('a bucket that cannot restart for want of file handles ends no other', async (t) => {
  assert.equal(await runWithFewHandles(t, SHORT_OF_HANDLES), 'true kept\n');
});

test('while the folder is away nothing is written in its place, where no start would find it, nor destroyed', async (t) => {
  const lines: string[] = [];
  const options = { threads: 0, storage: 'disk', logger: (_: string, text: string) => lines.push(text) } as const;
  const [first, , dataDir] = await start(t, options);
  await first.stop();
  // the log of the node begins a file with the second write
  const quorate = await startQuorate({ ...ALONE, ...options, dataDir });
  try {
    await quorate.ready();
    renameSync(dataDir, `${dataDir}-away`);
    for (const key of [1, 2, 3]) await quorate.kv.put(key, 1, { timeoutMs: 500 });
    await until(() => lines.some((line) => /PaxosKV: .* is gone.*does not vote/.test(line)));
    await assert.rejects(Bucket.destroy(bucket), { code: 'state_unusable' });
    assert.equal(existsSync(dataDir), false);
  } finally {
    rmSync(dataDir, { recursive: true, force: true });
    renameSync(`${dataDir}-away`, dataDir);
    await quorate.stop();
  }
});
