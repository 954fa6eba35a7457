/** What the application listens with may throw or reject: that is its own affair, and the node goes on. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { startQuorate } from '../../../kv/index.ts';
import { badarg } from '../../kit/errors.ts';
import { freePort } from '../../kit/ports.ts';

const KV = new URL('../../../kv/index.js', import.meta.url).href;
const RUNTIME = new URL('../../../runtime/index.js', import.meta.url).href;

/**
 * Each listener throws, as the logger does in its way; then the node has to know that it is alone, and its store has to
 * answer.
 */
const program = (port: number, logger: string): string => `
  import { kv, PaxosKV, startQuorate } from '${KV}';
  import { LocalNode } from '${RUNTIME}';
  const thrown = new Set();
  process.on('unhandledRejection', (error) => thrown.add(error.message));
  const options = { cookie: 'secret', epmd: { port: ${port} } };
  const fail = (what) => () => { throw new Error(what); };
  const quorate = await startQuorate({
    name: 'n1@127.0.0.1', clusterSize: 1, dataDir: null, bootstrap: 'new', logger: ${logger}, ...options,
  });
  quorate.on('status', fail('status'));
  const ended = [];
  quorate.node.on('thread', (...what) => ended.push(what)).on('nodeup', fail('nodeup')).on('nodedown', fail('nodedown'));
  await quorate.ready();
  const other = await LocalNode.start({ name: 'n2@127.0.0.1', logger: false, threads: 0, ...options });
  await other.connect('n1@127.0.0.1');
  await other.stop();
  while (thrown.size < 3) await new Promise((resolve) => setTimeout(resolve, 10));
  const refused = await kv.update('key', async () => fail('change')()).catch((error) => error.code);
  const { ok } = await PaxosKV.put('key', 1);
  console.log(JSON.stringify({ thrown: [...thrown].sort(), ok, refused, ended, ready: quorate.health().ready }));
  await quorate.stop();
`;

async function testWith(logger: string): Promise<void> {
  const args = ['--input-type=module', '--eval', program(await freePort(), logger)];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 120_000 });
  assert.deepEqual(JSON.parse(stdout || JSON.stringify(stderr)), {
    thrown: ['nodedown', 'nodeup', 'status'],
    ok: true,
    refused: 'invalid_value',
    ended: [],
    ready: true,
  });
  assert.match(stderr, /\[QUORATE_LOGGER_FAILED\] Warning: .*Error: logger/);
}

test('listeners and loggers that throw end nothing', () => testWith("fail('logger')"));

test('nor do functions that reject', () => testWith("async () => fail('logger')()"));

test('an unknown event is refused with the list of known events', async (t) => {
  const options = { name: 'n1@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, clusterSize: 1 };
  const quorate = await startQuorate({ ...options, dataDir: null, bootstrap: 'new', logger: false });
  t.after(() => quorate.stop());
  assert.throws(() => quorate.on('datalost' as never, String), badarg({ argument: 'event', expected: /dataLost/ }));
  assert.throws(() => quorate.node.on('nodeUp' as never, String), badarg({ argument: 'event', expected: /nodeup/ }));
});
