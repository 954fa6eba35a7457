/** The log of a node lies on a disk that is full. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { freePort } from '../kit/ports.ts';

const FULL = '/dev/full';

test('lines that cannot be written end no node', { skip: !existsSync(FULL) && `there is no ${FULL}` }, async (t) => {
  const alone = { name: 'n1@127.0.0.1', cookie: 'full', clusterSize: 1, stateDir: null, bootstrap: 'new', threads: 0 };
  const program = `
    const { startQuorate } = await import(${JSON.stringify(new URL('../../kv/index.js', import.meta.url))});
    const quorate = await startQuorate(${JSON.stringify({ ...alone, epmd: { port: await freePort() } })});
    for (let i = 0; i < 40; i++) {
      quorate.node.spawn(() => JSON.parse('crashes'));
      if (i >= 20) await quorate.ready();
    }
    await quorate.stop();`;
  const full = openSync(FULL, 'w');
  t.after(() => closeSync(full));
  const { status } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'ignore', full],
  });
  assert.equal(status, 0);
});
