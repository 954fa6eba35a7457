/** A node keeps running when its log output goes to a full disk or to a closed pipe. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { test } from 'node:test';
import { COMMAND } from '../../kit/package.ts';
import { freePort } from '../../kit/ports.ts';
import { Machine } from '../tools/cli/machine.ts';

const FULL = '/dev/full';

async function exitCodeWith(log: number | 'pipe', more = ''): Promise<unknown> {
  const alone = { name: 'n1@127.0.0.1', cookie: 'full', clusterSize: 1, dataDir: null, bootstrap: 'new', threads: 0 };
  const program = `
    const { startQuorate } = await import(${JSON.stringify(new URL('../../../kv/index.js', import.meta.url))});
    const quorate = await startQuorate({ ...${JSON.stringify({ ...alone, epmd: { port: await freePort() } })}, ${more} });
    for (let i = 0; i < 40; i++) {
      quorate.node.spawn(() => JSON.parse('crashes'));
      if (i >= 20) await quorate.ready();
    }
    await quorate.stop();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: ['ignore', 'ignore', log] });
  child.stderr?.destroy();
  return (await once(child, 'exit'))[0];
}

test(
  'a node keeps running when stderr is on a full disk',
  { skip: !existsSync(FULL) && `there is no ${FULL}` },
  async (t) => {
    const full = openSync(FULL, 'w');
    t.after(() => closeSync(full));
    assert.equal(await exitCodeWith(full), 0);
  },
);

test('a node keeps running when stderr is a closed pipe', async () => assert.equal(await exitCodeWith('pipe'), 0));

const skip = !existsSync(FULL) && `there is no ${FULL}`;

test('a node keeps running when its logger throws and stderr is on a full disk', { skip }, async (t) => {
  const full = openSync(FULL, 'w');
  t.after(() => closeSync(full));
  assert.equal(await exitCodeWith(full, "threads: 1, logger() { throw new Error('ENOSPC'); }"), 0);
});

test(
  'the CLI reports an unwritable stdout and continues, and keeps its exit code without stderr',
  { skip },
  async (t) => {
    const machine = await Machine.create(t);
    const command = `${process.execPath} ${COMMAND}`;
    const code = "console.error('put', (await put(1, 1)).ok)";
    const node = await machine.startShell(`${command} node 1 --cluster-size 1 --json --eval "${code}" > ${FULL}`).ended;
    assert.match(node.stderr, /^quorate: Cannot write to stdout: ENOSPC.*\nput true$/m);
    assert.equal(node.status, 1);
    assert.equal((await machine.startShell(`${command} node one 2> ${FULL}`).ended).status, 2);
  },
);
