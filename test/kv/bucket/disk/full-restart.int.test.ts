/** Programs whose store is on their disks, which are killed and stopped all together. */
import assert from 'node:assert/strict';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { frameOf } from '../../../../kv/storage/batches.ts';
import { mountDisk, mountDrive, mountThinDrive, skipWithoutDrives, skipWithoutMounts } from '../../../kit/machine.ts';
import { isSoak, unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';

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
  const rounds = isSoak ? 6 : 2;
  for (let round = 0; round < rounds; round++) {
    all.push(...(await putUntilKilled(await startAll(cluster), `${round}`, 150 + 40 * round)));
  }
  assert.deepEqual(await lostOf(all, await startAll(cluster)), []);
});

async function lostOf(keys: readonly string[], nodes: readonly NodeProgram[]): Promise<string[]> {
  const found = await Promise.all(keys.map(async (key, i) => nodes[i % nodes.length]?.ask('get', key)));
  return keys.filter((key, i) => !isDeepStrictEqual(found[i], { ok: true, value: key }));
}

test(
  'a real drive loses power under all members: what was acknowledged is there',
  { skip: skipWithoutDrives() },
  async (t) => {
    const drive = mountDrive('128m');
    const options = { storage: 'disk', threads: 2 };
    const cluster = await ClusterProgram.create(options, {}, drive.folder);
    t.after(() => cluster.end().finally(() => drive.remove()));
    const logs = NAMES.map((number) => join(cluster.folder, `${number}`, 'buckets', '$log'));
    const all: string[] = [];
    let nodes = await startAll(cluster);
    for (let round = 0; round < 2; round++) {
      all.push(...(await putUntilKilled(nodes, `${round}`, 200)));
      drive.losePower();
      const shared = readFileSync(longest(logs[0] as string, 'shared-'), 'latin1');
      assert.match(shared, /PaxosKV/);
      if (round === 1) break;
      nodes = await startAll(cluster);
      assert.deepEqual(await lostOf(all, nodes), []);
    }
    // the control: these values are nowhere else, which a member notices if its mark has reached the drive
    for (const log of logs) rmSync(log, { recursive: true });
    await startAll(cluster).then(
      async (again) => assert.notDeepEqual(await lostOf(all, again), []),
      (error: NodeJS.ErrnoException) => assert.equal(error.code, 'state_damaged'),
    );
  },
);

test(
  'syncs fail on a real drive, the node restarts, then its machine: all is there',
  { skip: skipWithoutDrives() },
  async (t) => {
    const drive = mountThinDrive();
    const cluster = await ClusterProgram.create({ clusterSize: 1, storage: 'disk' }, {}, drive.folder);
    t.after(() => cluster.end().finally(() => drive.remove()));
    const start = async (): Promise<NodeProgram> => {
      const started = await cluster.start(1);
      await started.ask('wholeReady', PATIENCE_MS);
      return started;
    };
    let node = await start();
    assert.ok(await isOk(node, 'put', 'before', 'before'));
    drive.exhaust();
    assert.equal(await isOk(node, 'put', 'large', 'x'.repeat(100_000), { timeoutMs: 1000 }), false);
    await node.kill();
    drive.giveRoom();
    node = await start();
    assert.ok(await isOk(node, 'put', 'after', 'after'));
    await node.stop();
    drive.mountAgain();
    assert.deepEqual(await lostOf(['before', 'after'], [await start()]), []);
  },
);

test('all members are stopped in order: what is on disks is there, what was in memory is not', async (t) => {
  const cluster = await clusterOf(t, { buckets: [{ bucket: 'memory', ephemeral: true }] });
  let nodes = await startAll(cluster);
  for (const bucket of ['PaxosKV', 'memory'])
    assert.deepEqual(await nodes[0]?.ask('put', 'k', 1, { bucket }), { ok: true, value: 1 });
  for (const node of nodes) await node.stop();
  nodes = await startAll(cluster);
  assert.deepEqual(await nodes[1]?.ask('get', 'k', { bucket: 'PaxosKV' }), { ok: true, value: 1 });
  assert.equal(await isOk(nodes[1], 'get', 'k', { bucket: 'memory' }), false);
  assert.doesNotMatch(nodes.map(({ stderr }) => stderr).join(''), /bucket PaxosKV begins anew|given up|in memory at/);
});

test('a member that was started without its disk is named on both sides', async (t) => {
  const cluster = await clusterOf(t);
  const nodes = await Promise.all([cluster.start(1), cluster.start(2, { storage: 'memory' })]);
  const line = /bucket PaxosKV is on disk at n1@\S+ and in memory at n2@.*: keep it on disk at n2@\S+ too/;
  await until(() => nodes.every(({ stderr }) => line.test(stderr)), 'the difference to be named', PATIENCE_MS);
});

test('a client that was started without a disk is named on both sides, and one with a disk gets the seat', async (t) => {
  const cluster = await clusterOf(t, { clusterSize: 1, founders: ['n1@127.0.0.1'] });
  const member = await cluster.start(1);
  await member.ask('wholeReady', PATIENCE_MS);
  assert.ok(await isOk(member, 'put', 'k', 1));
  const client = await cluster.start(2, { storage: 'memory' });
  const line = /bucket PaxosKV is on disk at n1@\S+ and in memory at n2@.* once a seat has gone there/;
  await until(
    () => [member, client].every(({ stderr }) => line.test(stderr)),
    'the difference to be named',
    PATIENCE_MS,
  );
  const heir = await cluster.start(3);
  await heir.ask('wholeReady', PATIENCE_MS);
  await member.stop();
  await Promise.all([client.kill(), heir.kill()]);
  const back = await cluster.start(3);
  await back.ask('wholeReady', PATIENCE_MS);
  assert.deepEqual(await back.ask('get', 'k'), { ok: true, value: 1 });
});

test('a client that runs all buckets gets the seat before one that has a disk and lacks one', async (t) => {
  const cluster = await clusterOf(t, { clusterSize: 1, founders: ['n1@127.0.0.1'] });
  const member = await cluster.start(1, { buckets: ['jobs'] });
  const [lacking, heir] = [await cluster.start(2), await cluster.start(3, { buckets: ['jobs'], storage: 'memory' })];
  for (const node of [member, lacking, heir]) await node.ask('wholeReady', PATIENCE_MS);
  assert.ok(await isOk(member, 'put', 'k', 1, { bucket: 'jobs' }));
  await member.stop();
  assert.deepEqual(await heir.ask('get', 'k', { bucket: 'jobs' }), { ok: true, value: 1 });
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
  const dataDir = join(cluster.folder, '1');
  const folder = join(dataDir, 'buckets', 'PaxosKV');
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
  copy(dataDir, backup);
  const damages: readonly (readonly [() => void, RegExp])[] = [
    [
      () => flipBit(longest(folder, 'log-'), 10),
      /PaxosKV\/log-\d+ is damaged.*put a backup of .*PaxosKV back .*, or remove/,
    ],
    [() => flipBit(longest(folder, 'checkpoint-'), 20), /PaxosKV\/checkpoint-\d+ is damaged/],
    [() => rmSync(longest(folder, 'checkpoint-')), /has no checkpoint any more/],
    [() => rmSync(join(dataDir, 'record.json')), /has values, but no boot record: put the former record.json back/],
  ];
  for (const [damage, message] of damages) {
    damage();
    await assert.rejects(cluster.start(1), { code: 'state_damaged', message });
    copy(backup, dataDir);
    node = await ready();
    assert.deepEqual(await node.ask('missing', 'k', 50), { missing: 0, example: null });
    await node.kill();
    copy(backup, dataDir);
  }
  flipBit(longest(folder, 'log-'), 10);
  rmSync(folder, { recursive: true });
  node = await ready();
  assert.equal(await isOk(node, 'get', 'k1'), false);
});

const damages: readonly (readonly [what: string, folder: string, file: string, at: number, said: RegExp | null])[] = [
  ['own log', 'PaxosKV', 'log-', 10, /log-\d+ is damaged: what this node kept is given up/],
  ['shared log', '$log', 'shared-', 100, /the log of this node was damaged.*what this node kept is given up/],
  ['own log, where the shared one has the same,', 'PaxosKV', 'log-', 1000, null],
];
for (const [what, folder, file, at, said] of damages) {
  test(`a member whose ${what} is damaged ${said ? 'says so, and takes over what the others have' : 'mends it'}`, async (t) => {
    const cluster = await clusterOf(t);
    let nodes = await startAll(cluster);
    for (let i = 0; i < 50; i++) await nodes[0]?.ask('put', `k${i}`, i);
    const place = join(cluster.folder, '1', 'buckets', folder);
    await until(() => statSync(longest(place, file)).size > 2000);
    await Promise.all(nodes.map((node) => node.kill()));
    flipBit(longest(place, file), at);
    nodes = await startAll(cluster);
    if (said === null) assert.doesNotMatch(nodes[0]?.stderr ?? '', /damaged/);
    else assert.match(nodes[0]?.stderr ?? '', said);
    assert.deepEqual(await nodes[0]?.ask('missing', 'k', 50), { missing: 0, example: null });
  });
}

test(
  'a member whose disk is full does not vote until there is room, and the others go on',
  { skip: unlessSoak || skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('1m');
    t.after(() => disk.remove());
    const filler = join(disk.folder, 'filler');
    const cluster = await clusterOf(t);
    const nodes = await Promise.all([
      cluster.start(1, { dataDir: join(disk.folder, '1') }),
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
    await until(says(/its values in .* can be written again/), 'the member to vote again', PATIENCE_MS);
    await nodes[2]?.kill();
    await until(
      () => isOk(nodes[0], 'put', 'after', 1),
      'two members to suffice, with the one that was full',
      PATIENCE_MS,
    );
  },
);

test(
  'a node whose log cannot be settled on a full disk starts, and has all values when there is room',
  { skip: skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('4m');
    const cluster = await ClusterProgram.create(
      { clusterSize: 1, founders: ['n1@127.0.0.1'], storage: 'disk' },
      {},
      disk.folder,
    );
    t.after(() => cluster.end().finally(() => disk.remove()));
    let node = await cluster.start(1);
    await node.ask('wholeReady', PATIENCE_MS);
    await node.ask('load', 'k', 2000, 10);
    await node.kill();
    const buckets = join(cluster.folder, '1', 'buckets');
    truncateSync(longest(join(buckets, 'PaxosKV'), 'log-'), 1000);
    const filler = join(disk.folder, 'filler');
    assert.throws(() => writeFileSync(filler, Buffer.alloc(2 ** 22)), { code: 'ENOSPC' });
    node = await cluster.start(1);
    assert.ok(readdirSync(join(buckets, '$log')).includes('shared-1'));
    rmSync(filler);
    await node.ask('wholeReady', PATIENCE_MS);
    await until(() => isOk(node, 'put', 'after', 1), 'the node to vote', PATIENCE_MS);
    assert.deepEqual(await node.ask('missing', 'k', 2000), { missing: 0, example: null });
    await node.stop();
    assert.deepEqual(readdirSync(join(buckets, '$log')), []);
  },
);

test(
  'a value that looks like batches and is torn by a full disk is no damage',
  { skip: skipWithoutMounts() },
  async (t) => {
    const disk = mountDisk('3m');
    const options = { clusterSize: 1, founders: ['n1@127.0.0.1'], storage: 'disk' };
    const cluster = await ClusterProgram.create(options, {}, disk.folder);
    t.after(() => cluster.end().finally(() => disk.remove()));
    let node = await cluster.start(1);
    await node.ask('wholeReady', PATIENCE_MS);
    await node.ask('put', 'precious', 42);
    const batches = [1, 2, 3].flatMap((n) =>
      ['log', 'shared'].map((kind) => frameOf(`${kind}-${n}`, 2 ** 31, Buffer.alloc(0))),
    );
    const value = Buffer.concat(batches, 900_000).toString('base64');
    for (let i = 0; (await node.ask('putBytes', i, value)) === true;) i++;
    await until(() => node.stderr.includes('ENOSPC'), 'the disk to be full', PATIENCE_MS);
    await node.kill();
    disk.remount('size=100m');
    node = await cluster.start(1);
    await node.ask('wholeReady', PATIENCE_MS);
    assert.deepEqual(await node.ask('get', 'precious'), { ok: true, value: 42 });
  },
);

test('a bucket on disks is destroyed, and is empty when it is started again', async (t) => {
  const cluster = await ClusterProgram.create({ clusterSize: 1, founders: ['n1@127.0.0.1'] });
  t.after(() => cluster.end());
  const node = await cluster.start(1);
  const bucket = 'kept';
  const start = async (): Promise<void> => {
    await node.ask('startBucket', bucket);
    await node.ask('ready', PATIENCE_MS, bucket);
  };
  await start();
  await node.ask('put', 'k', 1, { bucket });
  await assert.rejects(node.ask('destroyBucket', bucket), { code: 'bucket_runs' });
  await node.ask('stopBucket', bucket);
  await assert.rejects(node.ask('startBucket', bucket, { ephemeral: true }), {
    message: /keeps its values on this node's disk/,
  });
  await start();
  assert.deepEqual(await node.ask('get', 'k', { bucket }), { ok: true, value: 1 });
  await node.ask('stopBucket', bucket);
  await node.ask('destroyBucket', bucket);
  await start();
  assert.equal(await isOk(node, 'get', 'k', { bucket }), false);
});
