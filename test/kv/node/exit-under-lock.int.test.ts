/** An OS process ends while a function under a lock still runs. It is the only voter of a store in local mode. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { temporaryDirectory } from '../../kit/directories.ts';
import { startProgram, type Program } from '../../kit/programs.ts';

function start(t: TestContext, dataDir: string, body: string): Program {
  const text = `
    import { kv, startQuorate, withLock } from '${new URL('../../../kv/index.js', import.meta.url).href}';
    const quorate = await startQuorate({ local: true, dataDir: ${JSON.stringify(dataDir)} });
    await quorate.ready();
    ${body}`;
  return startProgram(t, process.execPath, ['--input-type=module', '--eval', text]);
}

const HOLDER = `
  process.on('SIGUSR2', () => process.exit(3));
  await withLock('job', async () => {
    await kv.set('progress', 'saved');
    console.log('works');
    await new Promise(() => undefined);
  });`;

const successorOf = (pid: number | undefined): string => `
  console.log('waits');
  await withLock('job', async () => {
    let holder = 'running';
    try { process.kill(${pid}, 0); } catch { holder = 'gone'; }
    console.log('took over:', holder, await kv.get('progress'));
  });
  await quorate.stop();`;

for (const [cause, signal, end] of [
  ['a signal', 'SIGTERM', 'SIGTERM'],
  ['process.exit()', 'SIGUSR2', 3],
] as const)
  test(`after ${cause}, the next holder starts when the OS process is gone, and finds its writes`, async (t) => {
    const dataDir = temporaryDirectory();
    const holder = start(t, dataDir, `console.log('pid', process.pid);${HOLDER}`);
    const [, pid] = await holder.printed(/pid (\d+)\n[^]*works/);
    const successor = start(t, dataDir, successorOf(Number(pid)));
    await successor.printed(/waits/);
    holder.kill(signal);
    assert.equal(await holder.ended(), end);
    assert.equal(/still in use \(1\): lock "job"/.test(holder.output()), signal === 'SIGTERM');
    assert.equal((await successor.printed(/took over: (.*)\n/))[1], 'gone saved');
  });
