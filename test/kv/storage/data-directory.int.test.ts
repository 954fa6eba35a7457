/** Tests the hard state in a real directory, and resetting that directory. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  DataDirectory,
  inspectDataDirectory,
  resetCommand,
  resetDataDirectories,
} from '../../../kv/storage/data-directory.ts';
import { defaultDataDir } from '../../../kv/storage/default-directory.ts';
import { createHardState, type HardState } from '../../../kv/storage/hard-state.ts';
import { Replica, replicaClosed } from '../../../kv/storage/replica.ts';
import { openDirectory, realEnv, type Scheduler } from '../../../runtime/internal.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { mountDrive, skipWithoutDrives } from '../../kit/privileged.ts';
import { unlessSoak } from '../../kit/soak.ts';

const HARD: HardState = { ...createHardState('id', 'n1@host', 'disk'), syncedEpoch: 1 };

async function load(path: string): Promise<HardState | null> {
  const directory = await DataDirectory.open(path, realEnv);
  return (await directory.load().finally(() => directory.close()))?.value ?? null;
}

/** Creates the directory of a stopped member, with one table file. */
async function usedDirectory(): Promise<string> {
  const path = join(temporaryDirectory(), 'n1');
  const directory = await DataDirectory.open(path, realEnv);
  await directory.save(HARD);
  await (await directory.tableFiles(1).directory.create('1.wal-1')).close();
  await directory.close();
  return path;
}

test('a corrupt or missing hard state is not mistaken for a new directory', async () => {
  const path = await usedDirectory();
  assert.deepEqual(await load(path), HARD);
  const file = join(path, 'hard-state');
  await writeFile(file, (await readFile(file, 'utf8')).replace('n1@', 'n2@'));
  await assert.rejects(load(path), { code: 'state_damaged' });
  await rm(file);
  await assert.rejects(load(path), { code: 'state_damaged' });
});

test('nothing is saved to the empty mount point of a directory that has been unmounted', async () => {
  const path = await usedDirectory();
  const directory = await DataDirectory.open(path, realEnv);
  await rename(path, `${path}-volume`);
  await mkdir(path);
  await assert.rejects(directory.save(HARD), { code: 'state_unusable' });
  assert.deepEqual(await readdir(path), []);
  await rename(`${path}-volume`, path);
  await directory.save(HARD);
  await directory.close();
});

test('a write to an open log fails after the file at its path has been replaced', async (t) => {
  const path = temporaryDirectory();
  const log = await openDirectory(path, () => 0).create('log', true);
  t.after(() => log.close());
  await rename(join(path, 'log'), join(path, 'moved'));
  await writeFile(join(path, 'log'), '');
  await assert.rejects(log.write(Buffer.from('record')), { code: 'ENOENT' });
});

test('a directory that cannot be created is refused with its path', async () => {
  for (const path of [`${process.execPath}/data`, ...(process.platform === 'linux' ? ['/proc/quorate/n1'] : [])])
    await assert.rejects(load(path), { code: 'state_unusable', message: new RegExp(path) });
});

test(
  'a directory on a hanging disk is refused, and opens later',
  { skip: unlessSoak || skipWithoutDrives() },
  async (t) => {
    const drive = mountDrive('16M');
    t.after(() => drive.remove());
    drive.freeze();
    await assert.rejects(load(drive.directory), { code: 'state_unusable' });
    drive.thaw();
    assert.equal(await load(drive.directory), null);
  },
);

test('a reset deletes nothing if one of the directories is in use', async () => {
  const paths = [await usedDirectory(), await usedDirectory()] as const;
  const inUse = await DataDirectory.open(paths[1], realEnv);
  await Promise.all(
    [resetDataDirectories(paths), load(paths[1])].map((refused) => assert.rejects(refused, { code: 'state_in_use' })),
  );
  await inUse.close();
  for (const path of paths)
    assert.deepEqual([await load(path), await readdir(join(path, 'buckets'))], [HARD, ['1.wal-1']]);
});

test("a reset deletes the node's state and keeps other files", async () => {
  const path = await usedDirectory();
  await writeFile(join(path, 'buckets', 'notes.txt'), '');
  const contents = { node: HARD.name, isRelocated: false, hasData: true, isOutdated: false };
  assert.deepEqual(await inspectDataDirectory(path), contents);
  await resetDataDirectories([path]);
  assert.deepEqual([await inspectDataDirectory(path), await load(path)], [null, null]);
  assert.deepEqual(await readdir(join(path, 'buckets')), ['notes.txt']);
});

test('after an interrupted reset, the directory is refused until the reset is repeated', async () => {
  const path = await usedDirectory();
  const obstacle = join(path, 'buckets', '1.wal-2');
  await mkdir(obstacle);
  await assert.rejects(resetDataDirectories([path]), { code: 'state_unusable' });
  await assert.rejects(load(path), { code: 'state_damaged' });
  await rm(obstacle, { recursive: true });
  await resetDataDirectories([path]);
  assert.deepEqual(await readdir(path), []);
});

test('the reset command can be pasted into a shell', () => {
  const path = "/srv/my app's $HOME";
  assert.equal(execSync(`quorate() { printf %s "$3"; }; ${resetCommand(path)}`, { encoding: 'utf8' }), path);
});

test("the default directory is named after the node, in the user's state directory", () => {
  assert.equal(defaultDataDir('1@127.0.0.1', { XDG_STATE_HOME: '/state' }), '/state/quorate/1%40127.0.0.1');
  const unset = defaultDataDir('n1', {});
  assert.ok(unset.endsWith('/.local/state/quorate/n1'));
  for (const XDG_STATE_HOME of ['', 'relative']) assert.equal(defaultDataDir('n1', { XDG_STATE_HOME }), unset);
});

test('a start locks earlier releases out, even if the hard state has not changed', async () => {
  const [dataDir, at] = [temporaryDirectory(), {} as Scheduler];
  const path = join(dataDir, 'hard-state');
  const start = async (): Promise<string> => {
    (await Replica.open(at, { name: HARD.name, dataDir, storage: 'disk', env: realEnv })).close();
    await replicaClosed(at);
    return readFile(path, 'utf8');
  };
  const current = await start();
  for (const format of [4, 5]) {
    const body = JSON.stringify({ format, value: await load(dataDir) });
    await writeFile(path, `${createHash('sha256').update(body).digest('hex')}\n${body}`);
    assert.equal(await start(), current);
    assert.ok(!current.includes(body));
  }
});
