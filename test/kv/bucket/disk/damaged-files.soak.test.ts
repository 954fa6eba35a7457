/** Files that somebody removes, mixes up or damages: no member votes with less than it has promised. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { checkClusterOptions } from '../../../../kv/membership/options.ts';
import { removeRecord } from '../../../../kv/cluster/record/record-file.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';

const PATIENCE_MS = 60_000;
const KEYS = 40;
const ALONE = { clusterSize: 1, founders: ['n1@127.0.0.1'] };
const NONE_MISSING = { missing: 0, example: null };

async function clusterOf(t: TestContext, options: object = {}): Promise<ClusterProgram> {
  const cluster = await ClusterProgram.create({ storage: 'disk', threads: 0, ...options });
  t.after(() => cluster.end());
  return cluster;
}

async function startReady(cluster: ClusterProgram, ...numbers: number[]): Promise<NodeProgram[]> {
  const nodes = await Promise.all(numbers.map((number) => cluster.start(number)));
  await Promise.all(nodes.map((node) => node.ask('wholeReady', PATIENCE_MS)));
  return nodes;
}

async function fill(node: NodeProgram | undefined): Promise<void> {
  for (let i = 0; i < KEYS; i++) assert.deepEqual(await node?.ask('put', `k${i}`, i), { ok: true, value: i });
}

function filesOf(folder: string, kind: string): string[] {
  const paths = readdirSync(folder).flatMap((name) => (name.startsWith(kind) ? [join(folder, name)] : []));
  return paths.sort((a, b) => statSync(b).size - statSync(a).size);
}

test('a member with a damaged log is no quorum with one that has missed the values', async (t) => {
  const cluster = await clusterOf(t);
  const nodes = await startReady(cluster, 1, 2, 3);
  await nodes[2]?.kill();
  await fill(nodes[0]);
  for (const node of nodes.slice(0, 2)) await node.stop();
  const [log = ''] = filesOf(join(cluster.folder, '1/buckets/PaxosKV'), 'log-');
  const bytes = readFileSync(log);
  writeFileSync(log, bytes.fill(0xff, 30, 34));
  const behind = await cluster.start(3);
  const starting = cluster.start(1);
  await assert.rejects(behind.ask('ready', 4000, 'PaxosKV'), { code: 'timeout' });
  const [damaged] = await Promise.all([starting, cluster.start(2)]);
  await damaged.ask('wholeReady', PATIENCE_MS);
  assert.deepEqual(await damaged.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('a member does not start without its record, or with another', async (t) => {
  const cluster = await clusterOf(t);
  let nodes = await startReady(cluster, 1, 2, 3);
  await fill(nodes[0]);
  await Promise.all(nodes.map((node) => node.kill()));
  const [dataDir, backup] = [join(cluster.folder, '1'), join(cluster.folder, 'backup')];
  const record = join(dataDir, 'record.json');
  renameSync(dataDir, backup);
  cpSync(join(backup, 'buckets'), join(dataDir, 'buckets'), { recursive: true });
  await assert.rejects(cluster.start(1), { code: 'state_damaged', message: /has values, but no boot record/ });
  assert.equal(await removeRecord(dataDir), true);
  // another life, whose boots have the same numbers
  await (await cluster.start(1)).kill();
  cpSync(join(backup, 'record.json'), record);
  await assert.rejects(cluster.start(1), { code: 'state_damaged', message: /is of another boot record/ });
  rmSync(join(dataDir, 'buckets'), { recursive: true });
  renameSync(join(backup, 'buckets'), join(dataDir, 'buckets'));
  nodes = await startReady(cluster, 1, 2);
  assert.deepEqual(await nodes[0]?.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('a node that is alone does not start with the folder of another bucket, be that empty', async (t) => {
  const cluster = await clusterOf(t, { ...ALONE, buckets: ['other'] });
  const [node] = await startReady(cluster, 1);
  await fill(node);
  await node?.stop();
  const folderOf = (bucket: string): string => join(cluster.folder, '1/buckets', bucket);
  renameSync(folderOf('PaxosKV'), join(cluster.folder, 'away'));
  cpSync(folderOf('other'), folderOf('PaxosKV'), { recursive: true });
  await assert.rejects(cluster.start(1), { code: 'state_damaged', message: /not what this node kept there/ });
});

test('a record and a checkpoint that are removed under a running node are written again', async (t) => {
  const cluster = await clusterOf(t, ALONE);
  const [node] = (await startReady(cluster, 1)) as [NodeProgram];
  await fill(node);
  const folder = join(cluster.folder, '1/buckets/PaxosKV');
  for (const path of [join(cluster.folder, '1/record.json'), ...filesOf(folder, 'checkpoint-')]) rmSync(path);
  await node.ask('put', 'one more', 1);
  await until(() => /has no checkpoint any more: all values are written anew/.test(node.stderr));
  await node.ask('put', 'and another', 1);
  await node.stop();
  const [again] = await startReady(cluster, 1);
  assert.deepEqual(await again?.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('a node whose folder is moved away says so, and goes on when it is back', async (t) => {
  const cluster = await clusterOf(t, ALONE);
  const [node] = (await startReady(cluster, 1)) as [NodeProgram];
  const [dataDir, away] = [join(cluster.folder, '1'), join(cluster.folder, 'away')];
  await fill(node);
  renameSync(dataDir, away);
  await node.ask('put', 'one more', 1);
  await until(() => /PaxosKV: .*is gone.*bring it back.*does not vote/.test(node.stderr));
  renameSync(away, dataDir);
  await until(() => /PaxosKV: its values in .* can be written again/.test(node.stderr));
  await node.kill();
  const [again] = await startReady(cluster, 1);
  assert.deepEqual(await again?.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('a relative dataDir stays where it was at the start', () => {
  assert.equal(checkClusterOptions('n1@h', { dataDir: 'state' }).dataDir, join(process.cwd(), 'state'));
});

for (const numbers of [[1], [1, 2, 3]])
  test(`a backup that comes after the bucket began empty is not deleted, and counts with its record: ${numbers.length}`, async (t) => {
    const cluster = await clusterOf(t, numbers.length === 1 ? ALONE : {});
    const run = async (work: (node: NodeProgram) => Promise<unknown>): Promise<void> => {
      const nodes = await startReady(cluster, ...numbers);
      await work(nodes[0] as NodeProgram);
      await Promise.all(nodes.map((node) => node.stop()));
    };
    const copy = (from: string, to: string): void => {
      rmSync(join(cluster.folder, to), { recursive: true, force: true });
      cpSync(join(cluster.folder, from), join(cluster.folder, to), { recursive: true });
    };
    await run(fill);
    for (const n of numbers) {
      copy(`${n}`, `backup${n}`);
      rmSync(join(cluster.folder, `${n}/buckets/PaxosKV`), { recursive: true });
    }
    await run((node) => node.ask('put', 'since', 1));
    copy('backup1/buckets/PaxosKV', '1/buckets/PaxosKV');
    await assert.rejects(cluster.start(1), { code: 'state_damaged', message: /from before this node ran without it/ });
    for (const n of numbers) copy(`backup${n}`, `${n}`);
    await run(async (node) => assert.deepEqual(await node.ask('missing', 'k', KEYS), NONE_MISSING));
  });

test('nor is one deleted that a member lacked while there was no quorum', async (t) => {
  const cluster = await clusterOf(t);
  const nodes = await startReady(cluster, 1, 2, 3);
  await fill(nodes[0]);
  await Promise.all(nodes.map((node) => node.stop()));
  const [folder, backup] = [join(cluster.folder, '1/buckets/PaxosKV'), join(cluster.folder, 'backup')];
  renameSync(folder, backup);
  await (await cluster.start(1)).stop();
  rmSync(folder, { recursive: true });
  renameSync(backup, folder);
  await assert.rejects(cluster.start(1), { code: 'state_damaged', message: /before this node ran without it/ });
  rmSync(folder, { recursive: true });
  const [again] = await startReady(cluster, 1, 2, 3);
  assert.deepEqual(await again?.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('after a faulty copy of all members none deletes what it has, and one is left to take over from the others', async (t) => {
  const cluster = await clusterOf(t);
  const nodes = await startReady(cluster, 1, 2, 3);
  await fill(nodes[0]);
  await Promise.all(nodes.map((node) => node.stop()));
  const folderOf = (n: number): string => join(cluster.folder, `${n}/buckets/PaxosKV`);
  const paths = [1, 2, 3].map((n) => filesOf(folderOf(n), 'checkpoint-')[0] ?? assert.fail());
  const originals = paths.map((path) => [path, readFileSync(path)] as const);
  for (const [path, bytes] of originals) writeFileSync(path, bytes.subarray(0, -1));
  const refusal = { code: 'state_damaged', message: /its folder is kept: .* when the bucket runs on n\d@\S+, n\d@/ };
  await Promise.all([1, 2, 3].map((n) => assert.rejects(cluster.start(n), refusal)));
  for (const [path, bytes] of originals.slice(0, 2)) writeFileSync(path, bytes);
  const [again] = await startReady(cluster, 3, 2, 1);
  assert.deepEqual(await again?.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('two members with damage in different buckets do not wait for each other, however they list them', async (t) => {
  const cluster = await clusterOf(t, { buckets: ['b1', 'b2'] });
  await Promise.all((await startReady(cluster, 1, 2, 3)).map((node) => node.stop()));
  for (const n of [1, 2])
    for (const path of filesOf(join(cluster.folder, `${n}/buckets/b${n}`), 'checkpoint-')) writeFileSync(path, 'x');
  const nodes = await Promise.all([cluster.start(1), cluster.start(2, { buckets: ['b2', 'b1'] }), cluster.start(3)]);
  await Promise.all(nodes.map((node) => node.ask('wholeReady', PATIENCE_MS)));
});

test('a link to a volume that is not there yet is no empty folder', async (t) => {
  const cluster = await clusterOf(t, ALONE);
  const [first] = await startReady(cluster, 1);
  await fill(first);
  await first?.kill();
  const [away, volume] = [join(cluster.folder, 'away'), join(cluster.folder, 'volume')];
  renameSync(join(cluster.folder, '1', 'buckets'), away);
  symlinkSync(volume, join(cluster.folder, '1', 'buckets'));
  await assert.rejects(cluster.start(1), { code: 'state_unusable', message: /buckets is a link to \S+volume/ });
  await assert.rejects(removeRecord(join(cluster.folder, '1')), {
    code: 'state_unusable',
    message: /or remove the link/,
  });
  renameSync(away, volume);
  const [again] = await startReady(cluster, 1);
  assert.deepEqual(await again?.ask('missing', 'k', KEYS), NONE_MISSING);
});
