/** The node keeps running when a listener or a logger of the application throws or rejects. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { startQuorate } from '../../../kv/index.ts';
import { badarg } from '../../kit/errors.ts';
import { freePort } from '../../kit/ports.ts';

const KV = new URL('../../../kv/index.js', import.meta.url).href;
const RUNTIME = new URL('../../../runtime/index.js', import.meta.url).href;

/**
 * A program in which every listener throws, and which uses the source text `logger` as its logger. The node must still
 * notice that its peer has left, and its store must still answer.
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

test('a node survives listeners and a logger that throw', () => testWith("fail('logger')"));

test('a node survives a logger that rejects', () => testWith("async () => fail('logger')()"));

test('an unknown event is refused with the list of known events', async (t) => {
  const options = { name: 'n1@127.0.0.1', cookie: 'secret', epmd: { port: await freePort() }, clusterSize: 1 };
  const quorate = await startQuorate({ ...options, dataDir: null, bootstrap: 'new', logger: false });
  t.after(() => quorate.stop());
  assert.throws(() => quorate.on('datalost' as never, String), badarg({ argument: 'event', expected: /dataLost/ }));
  assert.throws(() => quorate.node.on('nodeUp' as never, String), badarg({ argument: 'event', expected: /nodeup/ }));
});
