/** Tests that only one OS process at a time holds the lock of a directory. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, readdir, rename, utimes, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { DirectoryInUse, followHolder, lockDirectory } from '../../../kv/storage/directory-lock.ts';
import { io } from '../../../runtime/io/io.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { createFifo } from '../../kit/fifo.ts';
import { IN_PID_NAMESPACE, skipWithoutPidNamespaces } from '../../kit/privileged.ts';
import { startProgram, type Program } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

/** Starts an OS process that holds the lock until it is killed. */
async function holdElsewhere(t: TestContext, directory: string, wrapper: readonly string[] = []): Promise<Program> {
  const module = new URL('../../../kv/storage/directory-lock.js', import.meta.url).href;
  const code = `import { lockDirectory } from '${module}';
    setInterval(() => 0, 1e6);
    await lockDirectory(process.argv[1]);
    console.log('acquired');`;
  const [command, ...args] = [...wrapper, process.execPath, '--input-type=module', '-e', code, directory];
  const program = startProgram(t, command as string, args);
  await program.printed(/acquired/);
  return program;
}

async function assertFree(directory: string): Promise<void> {
  await (await lockDirectory(directory)).release();
}

test('one of many concurrent attempts gets the lock, and none leaves a file', async () => {
  const directory = temporaryDirectory();
  const results = await Promise.allSettled(Array.from({ length: 8 }, () => lockDirectory(directory)));
  const winners = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  assert.equal(winners.length, 1);
  await winners[0]?.release();
  assert.deepEqual(await readdir(directory), []);
});

test('one of several simultaneous attempts that do not wait gets the lock, and its followers learn its name', async (t) => {
  const directory = temporaryDirectory();
  const names = ['a', 'b', 'c', 'd'];
  const results = await Promise.allSettled(names.map((name) => lockDirectory(directory, name)));
  const winners = results.flatMap((result, i) =>
    result.status === 'fulfilled' ? { lock: result.value, name: names[i] } : [],
  );
  assert.equal(winners.length, 1);
  const heard: string[] = [];
  const following = followHolder(directory, (name) => heard.push(name), t.signal);
  await until(() => heard.length > 0);
  await winners[0]?.lock.release();
  await following;
  assert.deepEqual(heard, [winners[0]?.name]);
});

test('an attempt waits for a lock that is about to be released', async (t) => {
  const directory = temporaryDirectory();
  const first = await lockDirectory(directory);
  const { mock } = t.mock.method(io, 'readdir');
  const second = lockDirectory(directory);
  await until(() => mock.callCount() > 1);
  await first.release();
  await (await second).release();
});

test('on macOS, a socket that refuses connections is dead only if the process that created it has ended', async (t) => {
  const [directory, elsewhere] = [temporaryDirectory(), temporaryDirectory()];
  const paused = await holdElsewhere(t, elsewhere);
  const [name = ''] = await readdir(elsewhere);
  // A plain file refuses connections, as a socket with a full backlog does on macOS.
  const socket = join(directory, name);
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'darwin' });
  t.after(() => Object.defineProperty(process, 'platform', { value: platform }));
  await writeFile(socket, '');
  await assert.rejects(lockDirectory(directory, 'second'), DirectoryInUse);
  // The file is now older than the process, which has therefore only reused the id.
  await utimes(socket, 1, 1);
  await (await lockDirectory(directory, 'second')).release();
  await writeFile(socket, '');
  paused.kill();
  await assertFree(directory);
});

test("a killed process releases the lock, and the application's files stay", async (t) => {
  const directory = temporaryDirectory();
  await writeFile(join(directory, 'lock-owners.json'), '{}');
  (await holdElsewhere(t, directory)).kill();
  await assertFree(directory);
  assert.deepEqual(await readdir(directory), ['lock-owners.json']);
});

test('the lock holds between containers', { skip: skipWithoutPidNamespaces() }, async (t) => {
  const directory = temporaryDirectory();
  const program = await holdElsewhere(t, directory, IN_PID_NAMESPACE);
  await assert.rejects(lockDirectory(directory), DirectoryInUse);
  program.kill();
  await assertFree(directory);
});

test('the directory stays locked until a call that is in progress on the I/O thread has ended', async (t) => {
  const directory = temporaryDirectory();
  const lock = await lockDirectory(directory);
  const fifo = createFifo(t);
  const blocked = io.readText(fifo.path);
  const released = lock.release();
  await assert.rejects(holdElsewhere(t, directory), /DirectoryInUse/).finally(fifo.unblock);
  await Promise.all([blocked, released]);
  await holdElsewhere(t, directory);
});

test('a holder that exits while it is being probed has released the lock', async (t) => {
  const directory = temporaryDirectory();
  const holder = net.createServer().listen(join(directory, 'lock-1-0123456789abcdef'));
  await once(holder, 'listening');
  const { connect } = net;
  const { mock } = t.mock.method(net, 'connect', (path: string) => {
    const socket = connect(path);
    holder.close();
    return socket;
  });
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  await assertFree(directory);
  assert.ok(mock.callCount() > 0);
});

test('the lock is released even if its socket cannot be removed', async () => {
  const parent = temporaryDirectory();
  const [directory, moved] = [join(parent, 'data'), join(parent, 'moved')];
  await mkdir(directory);
  const lock = await lockDirectory(directory);
  await rename(directory, moved);
  await writeFile(directory, '');
  await lock.release();
  await assertFree(moved);
});

for (const platform of new Set([process.platform, 'darwin'])) {
  test(`a path that is too long for a socket address can be locked on ${platform}`, async (t) => {
    const own = process.platform;
    Object.defineProperty(process, 'platform', { value: platform });
    t.after(() => Object.defineProperty(process, 'platform', { value: own }));
    const directory = join(temporaryDirectory(), 'a'.repeat(200));
    await mkdir(directory);
    const lock = await lockDirectory(directory);
    await assert.rejects(lockDirectory(directory), DirectoryInUse);
    await lock.release();
    await assertFree(directory);
  });
}
