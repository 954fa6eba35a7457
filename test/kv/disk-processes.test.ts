/** Programs whose store is on their disks, which are killed and stopped all together. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { mountDisk, skipWithoutMounts } from '../kit/machine.ts';
import { isThorough, unlessThorough } from '../kit/thorough.ts';
import { until } from '../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from './kit/cluster-program.ts';

const PATIENCE_MS = 60_000;
const NAMES = [1, 2, 3];

async function clusterOf(test: TestContext, options: object = {}): Promise<ClusterProgram> {
  const cluster = await ClusterProgram.create({ clusterSize: 3, storage: 'disk', ...options });
  test.after(() => cluster.end());
  return cluster;
}

async function startAll(cluster: ClusterProgram): Promise<NodeProgram[]> {
  const nodes = await Promise.all(NAMES.map((number) => cluster.start(number)));
  await Promise.all(nodes.map((node) => node.ask('wholeReady', PATIENCE_MS)));
  return nodes;
}

/** Did the store do it? */
async function isOk(node: NodeProgram | undefined, ...command: Parameters<NodeProgram['ask']>): Promise<boolean> {
  const result = (await node?.ask(...command)) as { readonly ok: boolean } | undefined;
  return result?.ok === true;
}

/** Puts keys through all nodes until they are gone; those that were acknowledged. */
async function putUntilKilled(nodes: readonly NodeProgram[], prefix: string, killAfter: number): Promise<string[]> {
  const acknowledged: string[] = [];
  const kill = (): Promise<void[]> => Promise.all(nodes.map((node) => node.kill()));
  let killed: Promise<void[]> | undefined;
  const put = async (node: NodeProgram, name: string): Promise<void> => {
    for (let i = 0; killed === undefined; i++) {
      const key = `${prefix}-${name}-${i}`;
      if (!(await isOk(node, 'put', key, key).catch(() => false))) continue;
      acknowledged.push(key);
      if (acknowledged.length === killAfter) killed = kill();
    }
  };
  await Promise.all(nodes.flatMap((node, n) => ['a', 'b', 'c', 'd'].map((one) => put(node, `${n}${one}`))));
  await (killed as Promise<void[]> | undefined);
  return acknowledged;
}

test('all members are killed at once, again and again: what was acknowledged is there', async (t) => {
  const cluster = await clusterOf(t);
  const all: string[] = [];
  const rounds = isThorough ? 6 : 2;
  for (let round = 0; round < rounds; round++) {
    all.push(...(await putUntilKilled(await startAll(cluster), `${round}`, 150 + 40 * round)));
  }
  const nodes = await startAll(cluster);
  for (const [n, node] of nodes.entries()) {
    const some = all.filter((_, i) => i % nodes.length === n);
    const found = await Promise.all(some.map((key) => node.ask('get', key)));
    assert.deepEqual(
      found,
      some.map((key) => ({ ok: true, value: key })),
    );
  }
});

test('all members are stopped in order: what is on disks is there, what was in memory is not', async (t) => {
  const cluster = await clusterOf(t, { buckets: [{ bucket: 'memory', storage: 'memory' }] });
  let nodes = await startAll(cluster);
  for (const bucket of ['PaxosKV', 'memory'])
    assert.deepEqual(await nodes[0]?.ask('put', 'k', 1, { bucket }), { ok: true, value: 1 });
  for (const node of nodes) await node.stop();
  nodes = await startAll(cluster);
  assert.deepEqual(await nodes[1]?.ask('get', 'k', { bucket: 'PaxosKV' }), { ok: true, value: 1 });
  assert.equal(await isOk(nodes[1], 'get', 'k', { bucket: 'memory' }), false);
  assert.doesNotMatch(nodes.map(({ stderr }) => stderr).join(''), /bucket PaxosKV begins anew|given up/);
});

test('a member that was away gets what was written meanwhile, and the rest from its disk', async (t) => {
  const cluster = await clusterOf(t);
  const nodes = await startAll(cluster);
  for (let i = 0; i < 20; i++) await nodes[0]?.ask('put', `k${i}`, i);
  await nodes[2]?.kill();
  for (let i = 20; i < 40; i++) await nodes[0]?.ask('put', `k${i}`, i);
  const back = await cluster.start(3);
  await back.ask('wholeReady', PATIENCE_MS);
  const name = cluster.name(3);
  const holds = async (i: number): Promise<boolean> =>
    /accepted|committed/.test(String(await back.ask('holds', `k${i}`, name)));
  for (const i of [0, 19, 20, 39]) await until(() => holds(i), `k${i} to be at ${name}`, PATIENCE_MS);
});

function longest(folder: string, kind: string): string {
  const paths = readdirSync(folder).map((name) => join(folder, name));
  const [path] = paths.filter((one) => one.includes(kind)).sort((a, b) => statSync(b).size - statSync(a).size);
  assert.ok(path !== undefined);
  return path;
}

function flipBit(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes);
}

test('a node that is alone gives nothing up: it does not start with damaged values, or without its record', async (t) => {
  const cluster = await ClusterProgram.create({ clusterSize: 1, founders: ['n1@127.0.0.1'], storage: 'disk' });
  t.after(() => cluster.end());
  const stateDir = join(cluster.folder, '1');
  const folder = join(stateDir, 'buckets', 'PaxosKV');
  const backup = join(cluster.folder, 'backup');
  const copy = (from: string, to: string): void => {
    rmSync(join(to, 'buckets'), { recursive: true, force: true });
    for (const name of ['record.json', 'buckets']) cpSync(join(from, name), join(to, name), { recursive: true });
  };
  const ready = async (): Promise<NodeProgram> => {
    const node = await cluster.start(1);
    await node.ask('wholeReady', PATIENCE_MS);
    return node;
  };
  let node = await ready();
  for (let i = 0; i < 50; i++) await node.ask('put', `k${i}`, i);
  await node.kill();
  copy(stateDir, backup);
  const damages: readonly (readonly [() => void, RegExp])[] = [
    [
      () => flipBit(longest(join(folder, '0'), 'log-'), 100),
      /0\/log-\d+ is damaged.*put a backup of .*PaxosKV back, or remove/,
    ],
    [() => flipBit(longest(join(folder, '0'), 'checkpoint-'), 20), /0\/checkpoint-\d+ is damaged/],
    [() => rmSync(longest(join(folder, '0'), 'checkpoint-')), /has no checkpoint any more/],
    [() => rmSync(join(stateDir, 'record.json')), /PaxosKV is of another boot record.*put the former record.json back/],
  ];
  for (const [damage, message] of damages) {
    damage();
    await assert.rejects(cluster.start(1), { code: 'state_damaged', message });
    copy(backup, stateDir);
    node = await ready();
    assert.deepEqual(await node.ask('missing', 'k', 50), { missing: 0, example: null });
    await node.kill();
    copy(backup, stateDir);
  }
  flipBit(longest(join(folder, '0'), 'log-'), 100);
  rmSync(folder, { recursive: true });
  node = await ready();
  assert.equal(await isOk(node, 'get', 'k1'), false);
});

test('a member whose log is damaged says so, and takes over what the others have', async (t) => {
  const cluster = await clusterOf(t);
  let nodes = await startAll(cluster);
  for (let i = 0; i < 50; i++) await nodes[0]?.ask('put', `k${i}`, i);
  await Promise.all(nodes.map((node) => node.kill()));
  flipBit(longest(join(cluster.folder, '1', 'buckets', 'PaxosKV', '0'), 'log-'), 100);
  nodes = await startAll(cluster);
  assert.match(nodes[0]?.stderr ?? '', /log-\d+ is damaged: what this node kept is given up/);
  assert.deepEqual(await nodes[0]?.ask('missing', 'k', 50), { missing: 0, example: null });
});

test(
  'a member whose disk is full does not vote until there is room, and the others go on',
  { skip: unlessThorough || skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('1m');
    t.after(() => disk.remove());
    const filler = join(disk.folder, 'filler');
    const cluster = await clusterOf(t);
    const nodes = await Promise.all([
      cluster.start(1, { stateDir: join(disk.folder, '1') }),
      cluster.start(2),
      cluster.start(3),
    ]);
    await Promise.all(nodes.map((node) => node.ask('wholeReady', PATIENCE_MS)));
    assert.throws(() => writeFileSync(filler, Buffer.alloc(2 ** 21)), { code: 'ENOSPC' });
    await nodes[1]?.ask('load', 'k', 300, 10);
    const says = (pattern: RegExp) => () => pattern.test(nodes[0]?.stderr ?? '');
    await until(says(/cannot write to .*ENOSPC.*does not vote/), 'the full disk to be named', PATIENCE_MS);
    assert.deepEqual(await nodes[0]?.ask('missing', 'k', 300), { missing: 0, example: null });
    rmSync(filler);
    await until(says(/its values can be written again/), 'the member to vote again', PATIENCE_MS);
    await nodes[2]?.kill();
    await until(
      () => isOk(nodes[0], 'put', 'after', 1),
      'two members to suffice, with the one that was full',
      PATIENCE_MS,
    );
  },
);

test('a bucket on disks is destroyed, and is empty when it is started again', async (t) => {
  const cluster = await ClusterProgram.create({ clusterSize: 1, founders: ['n1@127.0.0.1'] });
  t.after(() => cluster.end());
  const node = await cluster.start(1);
  const bucket = 'kept';
  const start = async (): Promise<void> => {
    await node.ask('startBucket', bucket, { storage: 'disk' });
    await node.ask('ready', PATIENCE_MS, bucket);
  };
  await start();
  await node.ask('put', 'k', 1, { bucket });
  await assert.rejects(node.ask('destroyBucket', bucket), { code: 'bucket_runs' });
  await node.ask('stopBucket', bucket);
  await assert.rejects(node.ask('startBucket', bucket), { message: /storage: 'disk' \(--disk\), or give them up/ });
  await start();
  assert.deepEqual(await node.ask('get', 'k', { bucket }), { ok: true, value: 1 });
  await node.ask('stopBucket', bucket);
  await node.ask('destroyBucket', bucket);
  await start();
  assert.equal(await isOk(node, 'get', 'k', { bucket }), false);
});
