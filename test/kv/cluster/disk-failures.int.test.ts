/**
 * Three nodes that cannot save their boot records for a while: no value is lost, nobody dies, and they vote on when
 * they can again.
 */
import assert from 'node:assert/strict';
import { writeFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { mountDisk, mountDrive, skipWithoutDrives, skipWithoutMounts } from '../../kit/machine.ts';
import { until } from '../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../kit/cluster-program.ts';
import { unlessSoak } from '../../kit/soak.ts';

const PATIENCE_MS = 60_000;

interface Trouble {
  readonly begin: (nodes: readonly NodeProgram[]) => unknown;
  readonly end: (nodes: readonly NodeProgram[]) => unknown;
  /** What the status says of it. */
  readonly words: RegExp;
}

async function goThrough(test: TestContext, cluster: ClusterProgram, trouble: Trouble): Promise<void> {
  test.after(() => cluster.end());
  const nodes = await Promise.all([1, 2, 3].map((number) => cluster.start(number)));
  await Promise.all(nodes.map((node) => node.ask('ready', PATIENCE_MS)));
  for (const key of ['a', 'b', 'c']) assert.deepEqual(await nodes[0]?.ask('put', key, key), { ok: true, value: key });
  const isCalm = async (): Promise<boolean> => {
    const all = await Promise.all(nodes.map((node) => node.status()));
    return all.every(({ waits, members }) => waits.length === 0 && members.length === 3);
  };
  await until(isCalm, 'three members with nothing to wait for', PATIENCE_MS);

  await trouble.begin(nodes);
  const grown = Promise.all(nodes.map((node) => node.ask('resize', 4)));
  grown.catch(() => undefined);
  const tells = async (node: NodeProgram): Promise<boolean> =>
    (await node.status()).waits.some((text) => trouble.words.test(text));
  await until(async () => (await Promise.all(nodes.map(tells))).every(Boolean), 'all to say why', PATIENCE_MS);
  for (const node of nodes) {
    assert.match(node.stderr, trouble.words, 'the log says it too');
    assert.deepEqual(await node.ask('get', 'b'), { ok: true, value: 'b' });
    assert.equal((await node.status()).clusterSize, 3, 'a vote that cannot be saved is not given');
  }
  assert.deepEqual(await nodes[1]?.ask('put', 'meanwhile', 1), { ok: true, value: 1 });

  await trouble.end(nodes);
  await grown;
  await until(isCalm, 'three members with nothing to wait for again', PATIENCE_MS);
  for (const node of nodes) {
    assert.equal((await node.status()).clusterSize, 4);
    assert.deepEqual(((await node.ask('keys')) as string[]).sort(), ['a', 'b', 'c', 'meanwhile']);
  }
}

test('a full disk', { skip: unlessSoak || skipWithoutMounts() }, async (t) => {
  const disk = mountDisk('256k');
  t.after(() => disk.remove());
  const filler = join(disk.folder, 'filler');
  const cluster = await ClusterProgram.create({ storage: 'memory' }, {}, disk.folder);
  await goThrough(t, cluster, {
    begin: () => assert.throws(() => writeFileSync(filler, Buffer.alloc(512 * 1024)), { code: 'ENOSPC' }),
    end: () => rmSync(filler),
    words: /cannot save the boot record \S+record\.json \(ENOSPC.*free some space/,
  });
});

test('a disk that can only be read', { skip: unlessSoak || skipWithoutMounts() }, async (t) => {
  const disk = mountDisk('1m');
  t.after(() => disk.remove());
  const cluster = await ClusterProgram.create({ storage: 'memory' }, {}, disk.folder);
  await goThrough(t, cluster, {
    begin: () => disk.remount('ro'),
    end: () => disk.remount('rw'),
    words: /cannot save the boot record \S+record\.json \(EROFS.*mount it for writing/,
  });
});

test('no file handles', { skip: unlessSoak || process.platform !== 'linux' }, async (t) => {
  const limited = { execPath: 'prlimit', execArgv: ['--nofile=300', process.execPath] };
  const cluster = await ClusterProgram.create({ storage: 'memory' }, limited);
  await goThrough(t, cluster, {
    begin: (nodes) => Promise.all(nodes.map((node) => node.ask('openAll'))),
    end: (nodes) => Promise.all(nodes.map((node) => node.ask('closeAll'))),
    words: /cannot save the boot record \S+record\.json \(EMFILE.*ulimit -n/,
  });
});

test(
  'a node without file handles says that it cannot dial the one that is away',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const cluster = await ClusterProgram.create(
      {},
      { execPath: 'prlimit', execArgv: ['--nofile=300', process.execPath] },
    );
    t.after(() => cluster.end());
    const [first, second] = await Promise.all([cluster.start(1), cluster.start(2)]);
    await first.ask('ready', PATIENCE_MS);
    await second.kill();
    const words = /n2@\S+ cannot be dialled: this process has too many files open/;
    await until(async () => (await first.ask('openAll'), words.test(first.stderr)), 'the log to say so', PATIENCE_MS);
    assert.match((await first.status()).waits.join(), words);
  },
);

for (const storage of ['memory', 'disk'] as const) {
  const skip = unlessSoak || skipWithoutDrives();

  test(`a member whose disk hangs says so, and votes on when it answers; values: ${storage}`, { skip }, async (t) => {
    const drive = mountDrive('64m');
    t.after(() => drive.remove());
    const cluster = await ClusterProgram.create({ storage });
    t.after(() => cluster.end());
    const hanging = { dataDir: join(drive.folder, '1') };
    const [first, second, third] = await Promise.all([cluster.start(1, hanging), cluster.start(2), cluster.start(3)]);
    await Promise.all([first, second, third].map((node) => node.ask('wholeReady', PATIENCE_MS)));
    drive.freeze();
    assert.deepEqual(await second.ask('put', 'key', 1), { ok: true, value: 1 });
    const says = (node: NodeProgram, words: RegExp): Promise<void> => {
      const isSaid = async (): Promise<boolean> =>
        words.test((await node.status().catch(() => null))?.waits.join() ?? 'no answer');
      return until(isSaid, String(words), PATIENCE_MS);
    };
    if (storage === 'disk')
      await says(second, /n1@\S+ cannot write to the disk there.* none of n[23]@\S+ and n[23]@\S+ may be lost/);
    else {
      // its seat changes hands, which the others write into their boot records
      await third.kill();
      await (await cluster.start(3)).ask('wholeReady', PATIENCE_MS);
    }
    const words = new RegExp(`${drive.folder}.* \\(the disk has not answered for 10 s\\)`);
    await says(first, words);
    assert.match(first.stderr, words);
    await second.ask('wholeReady', PATIENCE_MS); // as if it were down
    drive.thaw();
    await says(first, /^$/);
    await second.kill();
    assert.deepEqual(await first.ask('get', 'key'), { ok: true, value: 1 });
  });
}

test(
  'on a disk that hangs a stop ends, a client gets the seat, and a start says why not',
  { skip: unlessSoak || skipWithoutDrives() },
  async (t) => {
    const drive = mountDrive('64m');
    t.after(() => drive.remove());
    const cluster = await ClusterProgram.create({ storage: 'disk' });
    t.after(() => cluster.end());
    const hanging = { dataDir: join(drive.folder, '1') };
    const [first, ...others] = await Promise.all([cluster.start(1, hanging), cluster.start(2), cluster.start(3)]);
    await Promise.all([first, ...others].map((node) => node.ask('wholeReady', PATIENCE_MS)));
    const client = await cluster.start(4, { join: ['n2@127.0.0.1'] });
    await client.ask('ready', PATIENCE_MS);
    drive.freeze();
    await client.ask('put', 'key', 1);
    const refused = assert.rejects(cluster.start(5, { dataDir: join(drive.folder, '5') }), {
      code: 'state_unusable',
      message: /the disk has not answered/,
    });
    const stopped = first.stop();
    const isSeated = async (): Promise<boolean> => (await client.status()).members.includes('n4@127.0.0.1');
    // without the mends it is some 65 s
    await until(isSeated, 'the client to have the seat', 45_000);
    await until(() => first.stderr.includes('not answer'), 'the log to say why', PATIENCE_MS);
    drive.thaw();
    await Promise.all([refused, stopped]);
  },
);

test('a start on a full disk names it', { skip: unlessSoak || skipWithoutMounts() }, async (t) => {
  const disk = mountDisk('1m');
  t.after(() => disk.remove());
  const cluster = await ClusterProgram.create({ clusterSize: 1, storage: 'memory' }, {}, disk.folder);
  t.after(() => cluster.end());
  await (await cluster.start(1)).stop();
  assert.throws(() => writeFileSync(join(disk.folder, 'filler'), Buffer.alloc(2 ** 21)), { code: 'ENOSPC' });
  const message = /cannot save the boot record .*ENOSPC.*free some space there .*inodes\); start again then$/;
  await assert.rejects(cluster.start(1), { code: 'state_unusable', message });
});

test('a disk without inodes is not said to lack 0 KB', { skip: skipWithoutMounts() }, async (t) => {
  const disk = mountDisk('1m,nr_inodes=64');
  t.after(() => disk.remove());
  const cluster = await ClusterProgram.create({ clusterSize: 1, storage: 'memory' }, {}, disk.folder);
  t.after(() => cluster.end());
  const node = await cluster.start(1);
  await node.ask('startBucket', 'kept', { ephemeral: false });
  await node.ask('ready', PATIENCE_MS, 'kept');
  await node.ask('stopBucket', 'kept');
  assert.throws(() => {
    for (let i = 0; ; i++) writeFileSync(join(disk.folder, `filler ${i}`), '');
  }, /ENOSPC/);
  await node.ask('startBucket', 'kept', { ephemeral: false });
  await until(() => node.stderr.includes('ENOSPC'));
  assert.match(node.stderr, /it needs room for another file there/);
});
