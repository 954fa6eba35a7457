/** Tests file operations on the I/O thread, and the lifecycle of that thread. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { isDown, LocalNode } from '../../../runtime/index.ts';
import { io } from '../../../runtime/io/io.ts';
import { createFifo } from '../../kit/fifo.ts';
import { freePort } from '../../kit/ports.ts';
import { runWithFewDescriptors, startProgram } from '../../kit/programs.ts';
import { until } from '../../kit/wait.ts';

const IMPORT_IO = `import { io } from '${new URL('../../../runtime/io/io.js', import.meta.url).href}';`;
const QUEUED_WRITE = new URL('../../fixtures/queued-write.js', import.meta.url).href;

function createDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-io-'));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

async function outputOf(t: TestContext, source: string): Promise<string> {
  const program = startProgram(t, process.execPath, ['--input-type=module', '--eval', source]);
  assert.equal(await program.ended(), 0, program.output());
  return program.output();
}

test('an error has the same message and fields as one from node:fs', async (t) => {
  const missing = join(createDirectory(t), 'missing');
  const expected = (await rename(missing, `${missing}-2`).catch((error: unknown) => error)) as Error;
  await assert.rejects(io.rename(missing, `${missing}-2`), { ...expected, message: expected.message, path: missing });
});

test('a closed file cannot write to or close the file that reuses its descriptor', async (t) => {
  const directory = createDirectory(t);
  const closed = await io.open(join(directory, 'first'), 'w');
  await closed.close();
  const next = await io.open(join(directory, 'next'), 'w');
  await assert.rejects(closed.write(Buffer.from('stale data'), 0), { code: 'EBADF' });
  await closed.close();
  await next.write(Buffer.from('own'), 0).finally(() => next.close());
  assert.equal(await io.readText(join(directory, 'next')), 'own');
});

test('pending calls keep the OS process alive, and an open file does not', async (t) => {
  const source = `${IMPORT_IO}
    const file = await io.open(${JSON.stringify(join(createDirectory(t), 'file'))}, 'w');
    await file.write(Buffer.from('data'), 0, { sync: true });
    console.log('written');
  `;
  assert.equal(await outputOf(t, source), 'written\n');
});

test('a node without a data directory starts no I/O thread, and a node with one starts one', async (t) => {
  const options = { name: 'a@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, clusterSize: 1 };
  const source = `
    import { PaxosKV, startQuorate } from '${new URL('../../../kv/index.js', import.meta.url).href}';
    let workers = 0;
    process.on('worker', () => workers++);
    for (const [storage, dataDir] of [['memory', null], ['disk', ${JSON.stringify(createDirectory(t))}]]) {
      const options = { ...${JSON.stringify(options)}, threads: 0, bootstrap: 'new', logger: false };
      const quorate = await startQuorate({ ...options, storage, dataDir });
      await quorate.ready();
      await PaxosKV.put('key', 1);
      await quorate.stop();
      console.log(String(workers));
    }
  `;
  assert.equal(await outputOf(t, source), '0\n1\n');
});

test('without free file descriptors a call fails with EMFILE, whether or not the thread is running', async (t) => {
  const source = `${IMPORT_IO}
    import { closeSync, openSync } from 'node:fs';
    const read = () => io.readText('/dev/null').then(() => 'ok', (error) => error.code);
    for (let round = 0; round < 2; round++) {
      const descriptors = [];
      try { for (;;) descriptors.push(openSync('/dev/null')); } catch {}
      const exhausted = await read();
      descriptors.forEach((descriptor) => closeSync(descriptor));
      console.log(exhausted, await read());
    }
  `;
  assert.equal(await runWithFewDescriptors(t, source), 'EMFILE ok\nEMFILE ok\n');
});

test(
  'the queued write of a killed thread is discarded, and its file is closed',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const path = join(createDirectory(t), 'log');
    const fifo = createFifo(t);
    const isOpen = (): boolean => spawnSync('ls', ['-l', `/proc/${process.pid}/fd`]).stdout.includes(path);
    const node = await LocalNode.start({ threads: 1 });
    t.after(() => node.stop());
    await node.run(async (self) => {
      const writer = await self.spawn(QUEUED_WRITE, 'queueWrite', [self.pid, fifo.path, path], { thread: 1 });
      const monitor = self.monitor(writer);
      assert.equal(await self.receive(), 'queued');
      // The I/O thread stays in its read for as long as this end is open.
      const pipe = openSync(fifo.path, 'w');
      const wasOpen = isOpen();
      node.killThread(1);
      await self.receive(isDown(monitor));
      closeSync(pipe);
      assert.equal(wasOpen, true);
    });
    await until(() => !isOpen());
    assert.equal(readFileSync(path, 'utf8'), '');
  },
);
