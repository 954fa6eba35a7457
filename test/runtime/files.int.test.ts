/** Tests the behavior of real files that the simulated disk does not reproduce. */
import assert from 'node:assert/strict';
import { readFile, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { makeDirectory, openDirectory } from '../../runtime/files.ts';
import { IoFile } from '../../runtime/io/io.ts';
import { temporaryDirectory } from '../kit/directories.ts';

test('a log that is extended ahead of its writes contains them in order, followed by zeros', async () => {
  const directory = temporaryDirectory();
  const log = await openDirectory(directory, Date.now).create('log', true);
  const writes = Array.from({ length: 100 }, (_, i) => Buffer.alloc(1000, i + 1));
  for (const bytes of writes) await log.write(bytes);
  await log.close();
  const found = await readFile(join(directory, 'log'));
  assert.ok(found.length > 100_000 && found.equals(Buffer.concat(writes, found.length)));
});

test(
  'a log is synced by each write, and another file on request and every few megabytes',
  { skip: process.platform !== 'linux' },
  async () => {
    const directory = temporaryDirectory();
    // This device accepts every write and fails every sync, which shows when a sync happens.
    await symlink('/dev/null', join(directory, 'file'));
    const opened = openDirectory(directory, Date.now);
    const [log, other] = [await opened.create('file', true), await opened.create('file')];
    const synced = { syscall: 'fdatasync' };
    await assert.rejects(log.write(Buffer.from('vote')), synced);
    await other.write(Buffer.alloc(3 << 20));
    await assert.rejects(other.sync(), synced);
    await assert.rejects(other.write(Buffer.alloc(3 << 20)), synced);
    await Promise.all([log.close(), other.close()]);
  },
);

test('a removed directory fails writes to its open files, and is not created again', async () => {
  const directory = join(temporaryDirectory(), 'buckets');
  const opened = openDirectory(directory, Date.now);
  const log = await opened.create('log', true);
  await rm(directory, { recursive: true });
  await assert.rejects(
    log.write(Buffer.from('vote')).finally(() => log.close()),
    { code: 'ENOENT' },
  );
  await assert.rejects(opened.create('next'), { code: 'ENOENT' });
});

test('a missing directory is empty, but a link to a missing volume is an error', async () => {
  const directory = temporaryDirectory();
  const opened = openDirectory(join(directory, 'buckets'), Date.now);
  assert.deepEqual(await opened.list(), []);
  await symlink(join(directory, 'volume'), opened.path);
  await assert.rejects(opened.list(), /volume/);
});

test('the parent of each new directory is synced, even if an earlier sync failed', async (t) => {
  const directory = temporaryDirectory();
  const sync = t.mock.method(IoFile.prototype, 'sync');
  await makeDirectory(join(directory, 'buckets', 'one'));
  assert.equal(sync.mock.callCount(), 2);
  sync.mock.mockImplementationOnce(() => Promise.reject(new Error('EIO')));
  await assert.rejects(makeDirectory(join(directory, 'two')), /EIO/);
  await makeDirectory(join(directory, 'two'));
  assert.equal(sync.mock.callCount(), 4);
});
