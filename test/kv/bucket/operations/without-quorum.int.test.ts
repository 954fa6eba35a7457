/** Tests that no call waits forever on a partitioned or stopped node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, kv, leader, once, PaxosKV, startQuorate, withLock, type StoreError } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { startProgram } from '../../../kit/programs.ts';
import { badarg } from '../../../kit/errors.ts';

const KV = new URL('../../../../kv/index.js', import.meta.url).href;
const ONE_OF_THREE = {
  cookie: 'secret',
  peers: ['n1@127.0.0.1', 'n2@127.0.0.1', 'n3@127.0.0.1'],
  bootstrap: 'new',
  dataDir: null,
  logger: false,
} as const;

test('without a quorum, a request with ifAvailable is refused and a waiting request times out', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    await cluster.advance(10_000);
    const lock = (options: object): Promise<unknown> => n1.run(() => withLock('job', options, () => 1));
    await assert.rejects(lock({ ifAvailable: true }), { code: 'no_quorum' });
    await assert.rejects(lock({ timeoutMs: 100 }), { code: 'timeout' });
  }));

test('leader.observe can be closed without a quorum', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    await n1.run(async () => {
      const leaders = leader.observe('job');
      const [first] = await Promise.all([leaders.next(), leaders.return?.()]);
      assert.equal(first.done, true);
    });
  }));

test('ready() rejects with stopped when the node stops', async () => {
  const epmd = { port: await freePort() };
  const quorate = await startQuorate({ ...ONE_OF_THREE, name: 'n1@127.0.0.1', epmd, threads: 0 });
  const waits = assert.rejects(quorate.ready(), { code: 'stopped' });
  await quorate.stop();
  await waits;
  await assert.rejects(quorate.ready(), { code: 'stopped' });
});

test('an application that awaits ready() exits on SIGTERM without printing an error', async (t) => {
  const options = JSON.stringify({ ...ONE_OF_THREE, name: 'n1@127.0.0.1', epmd: { port: await freePort() } });
  const code = `
    import { startQuorate } from '${KV}';
    const quorate = await startQuorate(${options});
    console.log('waits');
    await quorate.ready();`;
  const program = startProgram(t, process.execPath, ['--input-type=module', '--eval', code]);
  await program.printed(/waits/);
  program.kill('SIGTERM');
  assert.deepEqual([await program.ended(), program.output()], ['SIGTERM', 'waits\n']);
});

test('operations that wait for a quorum fail with stopped when their node stops', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    await cluster.advance(10_000);
    const retrying = { noQuorum: 'retry' } as const;
    const codes = await n1.run(() =>
      [
        PaxosKV.put('key', 1, retrying).then((result) => result.ok || result.error),
        kv.set('key', 1, retrying),
        kv.update('key', () => 1, retrying),
        once('job', () => 1),
        Cluster.resizeCluster(5),
      ].map((waiting) => waiting.catch(({ code }: StoreError) => code)),
    );
    const ends: unknown[] = [];
    for (const [i, code] of codes.entries()) void code.then((one) => (ends[i] = one));
    await cluster.advance(200);
    await cluster.stop(n1);
    await cluster.advance(1000);
    assert.deepEqual(ends, Array(codes.length).fill('stopped'));
  }));

test('without a node, result-returning calls return no_node, and an invalid start option is reported for startQuorate', async () => {
  for (const result of [await PaxosKV.keys({ strict: true }), await PaxosKV.instanceStatus('key')])
    assert.equal(result.ok || result.error, 'no_node');
  await assert.rejects(
    startQuorate({ ...ONE_OF_THREE, name: 'n1@127.0.0.1', threads: -1 }),
    badarg({ operation: 'startQuorate', argument: 'threads' }),
  );
});
