/** Files that are whole, and cannot be read just then: that costs a start, and no value. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmodSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram, type ProgramFile } from '../../kit/cluster-program.ts';

const PATIENCE_MS = 60_000;
const ALONE = { clusterSize: 1, founders: ['n1@127.0.0.1'] };
/** Root reads everything, unless it gives that up. */
const MERE_USER: ProgramFile =
  process.getuid?.() === 0
    ? { execPath: 'setpriv', execArgv: ['--bounding-set=-dac_override,-dac_read_search', process.execPath] }
    : {};

async function startAll(cluster: ClusterProgram, numbers: readonly number[]): Promise<NodeProgram[]> {
  const nodes = await Promise.all(numbers.map((number) => cluster.start(number)));
  await Promise.all(nodes.map((node) => node.ask('wholeReady', PATIENCE_MS)));
  return nodes;
}

/** The first whose path below the data directory begins so. */
function find(dataDir: string, start: string): string {
  const folder = join(dataDir, dirname(start));
  const names = readdirSync(folder).sort();
  return join(folder, names.find((name) => name.startsWith(basename(start))) ?? assert.fail(start));
}

async function assertRefused(cluster: ClusterProgram, number: number, path: string, mode = 0): Promise<void> {
  const before = statSync(path).mode;
  chmodSync(path, mode);
  try {
    const message = new RegExp(`EACCES.*${path}.*let this user`);
    await assert.rejects(cluster.start(number), { code: 'state_unusable', message });
  } finally {
    chmodSync(path, before);
  }
}

test('no member may read its files: none starts, and later all is there', async (t) => {
  const numbers = [1, 2, 3];
  const cluster = await ClusterProgram.create({ storage: 'disk', threads: 0 }, MERE_USER);
  t.after(() => cluster.end());
  const nodes = await startAll(cluster, numbers);
  for (let i = 0; i < 20; i++) await nodes[0]?.ask('put', `k${i}`, i);
  await Promise.all(nodes.map((node) => node.kill()));
  for (const start of ['buckets', 'buckets/PaxosKV/checkpoint-', 'buckets/PaxosKV/log-'])
    await Promise.all(numbers.map((n) => assertRefused(cluster, n, find(join(cluster.folder, `${n}`), start))));
  const [node] = await startAll(cluster, numbers);
  assert.deepEqual(await node?.ask('missing', 'k', 20), { missing: 0, example: null });
});

test('a node that is alone is not told that they are damaged, nor to remove them', async (t) => {
  const cluster = await ClusterProgram.create({ ...ALONE, storage: 'disk' }, MERE_USER);
  t.after(() => cluster.end());
  const dataDir = join(cluster.folder, '1');
  const [first] = await startAll(cluster, [1]);
  await first?.ask('put', 'k', 1);
  await first?.kill();
  for (const start of ['record.json', 'buckets/PaxosKV/log-']) await assertRefused(cluster, 1, find(dataDir, start));
  // what was left half written cannot be removed
  writeFileSync(join(dataDir, 'buckets/PaxosKV/checkpoint-9.new'), '');
  await assertRefused(cluster, 1, find(dataDir, 'buckets/PaxosKV'), 0o500);
  const [node] = await startAll(cluster, [1]);
  assert.deepEqual(await node?.ask('get', 'k'), { ok: true, value: 1 });
});

test('a bucket that is started without a free file handle says so, and has its values afterwards', async (t) => {
  // Only the bucket under test may have files open.
  const cluster = await ClusterProgram.create(
    { ...ALONE, storage: 'memory' },
    {
      execPath: 'sh',
      execArgv: ['-c', 'ulimit -n 256 && exec "$0" "$@"', process.execPath],
    },
  );
  t.after(() => cluster.end());
  const node = await cluster.start(1);
  const bucket = 'kept';
  const start = async (): Promise<void> => {
    await node.ask('startBucket', bucket, { ephemeral: false });
    await node.ask('ready', PATIENCE_MS, bucket);
  };
  await start();
  await node.ask('put', 'k', 1, { bucket });
  await node.ask('stopBucket', bucket);
  // the log of the node closes its file when a bucket starts
  await start();
  await node.ask('stopBucket', bucket);
  // a file that is closed late would leave a handle free
  await until(() => !spawnSync('ls', ['-l', `/proc/${node.pid}/fd`]).stdout.includes('/buckets/'));
  await node.ask('openAll');
  await assert.rejects(node.ask('startBucket', bucket, { ephemeral: false }), {
    message: /EMFILE.*see ulimit -n; nothing is given up/,
  });
  await node.ask('closeAll');
  await start();
  assert.deepEqual(await node.ask('get', 'k', { bucket }), { ok: true, value: 1 });
});

test('a folder in which no checkpoint can be made is named before its logs have filled the disk', async (t) => {
  const cluster = await ClusterProgram.create({ ...ALONE, storage: 'disk' }, MERE_USER);
  const folder = join(cluster.folder, '1', 'buckets/PaxosKV');
  t.after(() => (chmodSync(folder, 0o700), cluster.end()));
  const [node] = (await startAll(cluster, [1])) as [NodeProgram];
  chmodSync(folder, 0o500);
  for (let i = 0; i < 20; i++) await node.ask('set', 'k', `${i}`.repeat(200_000));
  await until(() => /cannot write a checkpoint to .*EACCES.*let this user write there; until then/.test(node.stderr));
  assert.equal(node.stderr.match(/cannot write a checkpoint/g)?.length, 1);
});
