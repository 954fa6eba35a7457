/** The log of a node lies on a disk that is full, or nobody reads it any more. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { freePort } from '../kit/ports.ts';

const FULL = '/dev/full';

async function exitCodeWith(log: number | 'pipe'): Promise<unknown> {
  const alone = { name: 'n1@127.0.0.1', cookie: 'full', clusterSize: 1, stateDir: null, bootstrap: 'new', threads: 0 };
  const program = `
    const { startQuorate } = await import(${JSON.stringify(new URL('../../kv/index.js', import.meta.url))});
    const quorate = await startQuorate(${JSON.stringify({ ...alone, epmd: { port: await freePort() } })});
    for (let i = 0; i < 40; i++) {
      quorate.node.spawn(() => JSON.parse('crashes'));
      if (i >= 20) await quorate.ready();
    }
    await quorate.stop();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'ignore', log] });
  child.stderr?.destroy();
  return (await once(child, 'exit'))[0];
}

test('lines that cannot be written end no node', { skip: !existsSync(FULL) && `there is no ${FULL}` }, async (t) => {
  const full = openSync(FULL, 'w');
  t.after(() => closeSync(full));
  assert.equal(await exitCodeWith(full), 0);
});

test('nor does a pipe that is closed', async () => assert.equal(await exitCodeWith('pipe'), 0));
