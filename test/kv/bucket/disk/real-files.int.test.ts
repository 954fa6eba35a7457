/** What real files do, and simulated ones do not. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { frameOf, readBatches } from '../../../../kv/storage/batches.ts';
import { recover } from '../../../../kv/bucket/disk/recover.ts';
import { lockDirectory } from '../../../../kv/storage/directory-lock.ts';
import { Bucket, PaxosKV, type Quorate } from '../../../../kv/index.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { makeFolder, openFolder, type Folder } from '../../../../runtime/files.ts';
import { io, IoFile } from '../../../../runtime/io/io.ts';
import { Exit } from '../../../../runtime/term/exit-reason.ts';
import type { Pid } from '../../../../runtime/term/pid.ts';
import { Supervisor } from '../../../../supervisors/index.ts';
import { mountDisk, skipWithoutMounts } from '../../../kit/machine.ts';
import { until } from '../../../kit/wait.ts';
import { InsideCluster } from '../../kit/cluster-inside.ts';
import { failAfterRename } from '../../kit/failing-save.ts';
import { reasonMessages } from '../../../kit/log.ts';

test('a real log that has grown ahead of its batches is read to the last of them, and damage in it is seen', async (t) => {
  const place = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  t.after(() => rm(place, { recursive: true }));
  const folder = openFolder(place, Date.now);
  const log = await folder.create('log-1', true);
  for (let i = 0; i < 100; i++) await log.write(frameOf('log-1', i, Buffer.alloc(1000, i)));
  await log.close();
  const read = async (): Promise<unknown> => {
    const file = await folder.open('log-1');
    let batches = 0;
    return [await readBatches('log-1', file, () => void batches++).finally(() => file.close()), batches];
  };
  assert.deepEqual(await read(), ['torn', 100]);
  const path = join(place, 'log-1');
  await writeFile(path, (await readFile(path)).fill(0, 51_000, 60_000));
  assert.deepEqual(await read(), ['damaged', 50]);
});

test('values that look like batches are read as they were, and do not make a torn write seem damage', async (t) => {
  const place = await mkdtemp(join(tmpdir(), 'quorate-log-'));
  t.after(() => rm(place, { recursive: true }));
  const value = Buffer.concat([frameOf('log-1', 7, Buffer.alloc(0)), Buffer.alloc(1000, 1)]);
  const log = Buffer.concat([0, 1].map((number) => frameOf('log-1', number, value)));
  const read = async (bytes: Buffer): Promise<unknown> => {
    await writeFile(join(place, 'log-1'), bytes);
    const file = await openFolder(place, Date.now).open('log-1');
    const contents: Uint8Array[] = [];
    return [await readBatches('log-1', file, (one) => void contents.push(one)).finally(() => file.close()), contents];
  };
  assert.deepEqual(await read(log), ['whole', [value, value]]);
  assert.deepEqual(await read(log.subarray(0, -1)), ['torn', [value]]);
  assert.deepEqual(await read(log.subarray(0, 500)), ['torn', []]);
  assert.deepEqual(await read(log.fill(0, 0, 100)), ['damaged', []]);
});

test(
  'a log is synced by each write, and another file on request and every few megabytes',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const place = await mkdtemp(join(tmpdir(), 'quorate-sync-'));
    t.after(() => rm(place, { recursive: true }));
    // This device accepts every write and fails every sync, which shows when a sync happens.
    await symlink('/dev/null', join(place, 'file'));
    const folder = openFolder(place, Date.now);
    const [log, other] = [await folder.create('file', true), await folder.create('file')];
    const synced = { syscall: 'fdatasync' };
    await assert.rejects(log.write(Buffer.from('vote')), synced);
    await other.write(Buffer.alloc(3 << 20));
    await assert.rejects(other.sync(), synced);
    await assert.rejects(other.write(Buffer.alloc(3 << 20)), synced);
    await Promise.all([log.close(), other.close()]);
  },
);

async function startOnDisk(t: TestContext, more: object = {}): Promise<{ quorate: Quorate; dataDir: string }> {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-removed-'));
  const cluster = new InsideCluster();
  t.after(() => cluster.end().then(() => rm(dataDir, { recursive: true, force: true })));
  const quorate = await cluster.start(1, {
    clusterSize: 1,
    dataDir,
    storage: 'disk',
    recordStorage: undefined as never,
    ...more,
  });
  await quorate.ready();
  await quorate.kv.put('before', 1);
  return { quorate, dataDir };
}

test('the buckets of a node write to its one log, of which a stop leaves nothing', async (t) => {
  const buckets = [{ bucket: 'PaxosKV' }, { bucket: 'other' }];
  const { quorate, dataDir } = await startOnDisk(t, { buckets });
  const log = join(dataDir, 'buckets', '$log');
  const put = async (): Promise<string> => {
    for (const { bucket } of buckets) for (let i = 0; i < 40; i++) await quorate.kv.put(keys++, i, { bucket });
    const files = await Promise.all((await readdir(log)).map((name) => readFile(join(log, name), 'latin1')));
    return [...new Set(files.join().match(/PaxosKV|other/g))].sort().join();
  };
  let keys = 0;
  const all = 'PaxosKV,other';
  assert.equal(await put(), all);
  // without its process no vote is lost, and the next one goes on
  await quorate.node.run((self) => self.exit(self.whereis('$log') ?? assert.fail(), Exit.kill));
  assert.equal(await put(), all);
  assert.equal((await readdir(log)).length, 2);
  await quorate.stop();
  assert.deepEqual(await readdir(log), []);
});

test('a bucket that was destroyed gets nothing back from a log that could not be removed', async (t) => {
  const folder = (place: string): Folder => {
    const real = openFolder(place, Date.now);
    return place.endsWith('$log') ? { ...real, remove: () => Promise.reject(new Error('EIO')) } : real;
  };
  const { quorate } = await startOnDisk(t, { env: { ...realEnv, folder } });
  const bucket = 'again';
  const live = async (keys: readonly string[]): Promise<unknown> => {
    const pid = await Bucket.startLink({ bucket });
    await PaxosKV.waitForBucket(bucket);
    for (const key of keys) await PaxosKV.put(key, 1, { bucket });
    return PaxosKV.keys({ bucket }).finally(() => Supervisor.stop(pid));
  };
  await quorate.node.run(async () => {
    // its second and third life give their files the same numbers
    for (const keys of [[], ['a', 'b', 'c', 'd']]) {
      await live(keys);
      const left = await Bucket.destroy(bucket).catch(String);
      if (keys.length > 0) assert.match(String(left), /given up, but files of it are left .*\$log/);
    }
    await live(['e']);
    assert.deepEqual(await live([]), ['e']);
  });
});

test('a bucket is destroyed also where its folder is a link', async (t) => {
  const { quorate, dataDir } = await startOnDisk(t);
  const [bucket, elsewhere] = ['jobs', join(dataDir, 'elsewhere')];
  await mkdir(elsewhere);
  await symlink(elsewhere, join(dataDir, 'buckets', bucket));
  await quorate.node.run(async () => {
    await Supervisor.stop(await Bucket.startLink({ bucket }));
    assert.match((await readdir(elsewhere)).join(), /checkpoint-/);
    await rename(elsewhere, `${elsewhere}-unmounted`);
    await assert.rejects(Bucket.destroy(bucket), /is a link to .*nothing is given up/);
    await rename(`${elsewhere}-unmounted`, elsewhere);
    await Bucket.destroy(bucket);
  });
  assert.deepEqual(await readdir(elsewhere), []);
});

test('a start waits for a destroy that is under way, and keeps its values', async (t) => {
  const { quorate } = await startOnDisk(t);
  const options = { bucket: 'jobs' } as const;
  await quorate.node.run(async (self) => {
    await Supervisor.stop(await Bucket.startLink(options));
    const { remove } = io;
    let starting: Promise<Pid> | undefined;
    const slow = t.mock.method(io, 'remove', async (path: string) => {
      // long enough for a start that does not wait
      if (path.includes('jobs')) await Promise.race([(starting ??= Bucket.startLink(options, { self })), delay(300)]);
      return remove(path);
    });
    await Bucket.destroy('jobs').finally(() => slow.mock.restore());
    const pid = await (starting ?? assert.fail());
    await PaxosKV.waitForBucket('jobs');
    await PaxosKV.put('key', 1, { bucket: 'jobs' });
    await Supervisor.stop(pid);
    await Bucket.startLink(options);
    assert.deepEqual(await PaxosKV.get('key', { bucket: 'jobs' }), { ok: true, value: 1 });
  });
});

test('a destroy deletes nothing more when its node has stopped', async (t) => {
  const { quorate, dataDir } = await startOnDisk(t);
  await quorate.node.run(async () => Supervisor.stop(await Bucket.startLink({ bucket: 'jobs' })));
  const { remove } = io;
  let stopped: Promise<void> | undefined;
  const slow = t.mock.method(io, 'remove', async (path: string) => {
    // long enough for a stop that does not wait
    if (path.includes('jobs')) await Promise.race([(stopped ??= quorate.stop()), delay(2000)]);
    return remove(path);
  });
  await assert.rejects(quorate.node.run(() => Bucket.destroy('jobs')));
  await stopped;
  const list = (): Promise<string[]> => readdir(join(dataDir, 'buckets', 'jobs'));
  const left = await list();
  for (const { result } of slow.mock.calls) await result?.catch(() => undefined);
  assert.deepEqual(await list(), left);
  assert.match(left.join(), /checkpoint/);
});

test('nothing is destroyed while the boot record cannot say so', { skip: skipWithoutMounts() }, async (t) => {
  const disk = mountDisk('16m');
  const { quorate } = await startOnDisk(t, { dataDir: disk.folder });
  t.after(() => disk.remove());
  const [bucket, filler] = ['jobs', join(disk.folder, 'filler')];
  const live = async (keys: readonly string[]): Promise<unknown> => {
    const pid = await Bucket.startLink({ bucket });
    await PaxosKV.waitForBucket(bucket);
    for (const key of keys) await PaxosKV.put(key, 1, { bucket });
    return PaxosKV.keys({ bucket }).finally(() => Supervisor.stop(pid));
  };
  const destroyWhileFull = async (): Promise<void> => {
    await assert.rejects(writeFile(filler, Buffer.alloc(17 << 20)), { code: 'ENOSPC' });
    const message = /^nothing of bucket jobs is deleted: .*free some space.*destroy it again then$/;
    await assert.rejects(Bucket.destroy(bucket), { code: 'state_unusable', message });
    await rm(filler);
  };
  await quorate.node.run(async () => {
    await live(['a']);
    await destroyWhileFull();
    assert.deepEqual(await live([]), ['a']);
    await destroyWhileFull();
    await Bucket.destroy(bucket);
    assert.deepEqual(await live([]), []);
  });
});

test('a bucket whose refused destroy may count at the next start takes no value until it cannot', async (t) => {
  const { quorate, dataDir } = await startOnDisk(t);
  const options = { bucket: 'jobs' } as const;
  const isKept = async (): Promise<boolean> =>
    /"kept":{[^}]*"jobs"/.test(await readFile(join(dataDir, 'record.json'), 'utf8'));
  await quorate.node.run(async () => {
    await Supervisor.stop(await Bucket.startLink(options));
    const heal = failAfterRename(t, dataDir);
    await assert.rejects(Bucket.destroy('jobs'), /may count at the next start/).finally(heal);
    assert.equal(await isKept(), false);
    await until(() => String(quorate.status?.waits).includes('bucket jobs may count as given up'));
    await Bucket.startLink(options);
    assert.equal(await isKept(), true);
  });
});

test('a member whose folder is removed stops to vote, and says why', async (t) => {
  const { quorate, dataDir } = await startOnDisk(t);
  await rm(dataDir, { recursive: true, maxRetries: 3 });
  let key = 0;
  await until(async () => !(await quorate.kv.put(key++, 1, { timeoutMs: 2000 })).ok);
  await until(() => reasonMessages(quorate).includes(`cannot write to ${dataDir}`));
  assert.equal(existsSync(dataDir), false);
});

test('one whose files are removed writes all that it holds anew', async (t) => {
  const { quorate, dataDir } = await startOnDisk(t);
  const folder = openFolder(join(dataDir, 'buckets', 'PaxosKV'), Date.now);
  for (const name of await folder.list()) if (!name.startsWith('synced')) await folder.remove(name);
  let keys = 1;
  await until(async () => {
    await quorate.kv.put(keys++, 1, { noQuorum: 'retry' });
    return (await folder.list()).some((name) => name.startsWith('checkpoint'));
  });
  await quorate.stop();
  assert.equal((await recover(folder))?.acceptor.keys.size, keys);
});

test('a folder is given free also when its lock cannot be removed', async (t) => {
  const place = await mkdtemp(join(tmpdir(), 'quorate-lock-'));
  t.after(() => rm(place, { recursive: true }));
  const [folder, aside] = [join(place, 'state'), join(place, 'aside')];
  await mkdir(folder);
  const lock = await lockDirectory(folder);
  await rename(folder, aside);
  await writeFile(folder, '');
  await lock.release();
  await (await lockDirectory(aside)).release();
});

test('the name of each folder that is made is synced, also after that has failed once', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-made-'));
  t.after(() => rm(folder, { recursive: true }));
  const sync = t.mock.method(IoFile.prototype, 'sync');
  await makeFolder(join(folder, 'buckets', 'one'));
  assert.equal(sync.mock.callCount(), 2);
  sync.mock.mockImplementationOnce(() => Promise.reject(new Error('EIO')));
  await assert.rejects(makeFolder(join(folder, 'two')), /EIO/);
  await makeFolder(join(folder, 'two'));
  assert.equal(sync.mock.callCount(), 4);
});
