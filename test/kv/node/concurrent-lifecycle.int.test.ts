/** A node reports its state correctly while listeners fail, threads block, or other nodes start and stop. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Bucket, PaxosKV, waitForBucket, startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Task } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { paxosKvOf } from '../kit/bind-to-node.ts';
import { unlessSoak } from '../../kit/soak.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const epmd = { port: await freePort() };
const ALONE = { name: 'alone@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: null, bootstrap: 'new' } as const;

async function start(t: TestContext, options: QuorateOptions = {}): Promise<Quorate> {
  const quorate = await startQuorate({ ...ALONE, epmd, logger: false, threads: 1, ...options });
  t.after(() => quorate.stop());
  return quorate;
}

test('a listener whose task fails still receives later events', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const { quorate } = cluster.node('n1');
    const seen: number[] = [];
    quorate.on('quorum', ({ connected }) => {
      seen.push(connected);
      Task.async((self) => self.exit('the webhook is down'));
    });
    for (const name of ['n2', 'n3']) {
      cluster.crash(name);
      await cluster.advance(30_000);
    }
    assert.deepEqual([seen, quorate.health().ready], [[2, 1], false]);
  }));

test('a node that starts while its predecessor shuts down becomes the default node', async (t) => {
  const stopped = (await start(t)).stop();
  await (await start(t)).ready();
  await stopped;
  assert.ok((await PaxosKV.put('key', 1)).ok);
});

test('stop() resolves if the underlying LocalNode is stopped at the same time', { skip: unlessSoak }, async (t) => {
  const quorate = await start(t);
  await quorate.ready();
  await Promise.all([quorate.stop(), quorate.node.stop()]);
});

test('a blocked thread makes the node not ready, even before longScheduleMs has elapsed', async (t) => {
  const quorate = await start(t, { longScheduleMs: 600_000 });
  await quorate.ready();
  await quorate.node.spawn(RACING, 'holdFor', [Infinity], { thread: 1 });
  await until(() => !quorate.health().ready, undefined, 20_000).finally(() => quorate.node.killThread(1));
});

test('a second node with implicitSelf: false does not inherit the readiness of the first node', async (t) => {
  await (await start(t, { threads: 0 })).ready();
  const second = await start(t, { name: 'n1@127.0.0.1', clusterSize: 3, threads: 0, implicitSelf: false });
  await assert.rejects(second.ready({ timeoutMs: 300 }));
});

test('a watch on a second node reads the store of that node, and ends with the process that created it', async (t) => {
  await paxosKvOf(await start(t, { threads: 0 })).put('key', 'first');
  const { node } = await start(t, { name: 'other@127.0.0.1', threads: 0 });
  await paxosKvOf({ node }).put('key', 'second');
  const { value: event } = await node.run(() => PaxosKV.watch('key').next());
  assert.equal(event?.kind === 'value' && event.value, 'second');
  const left = await node.run(() => PaxosKV.watch('key'));
  await paxosKvOf({ node }).get('key');
  assert.ok((await left.next()).done);
});

test('a misspelled bucket option is rejected, and timeoutMs: undefined means no timeout', () =>
  simulate({ seed: 1, nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => assert.rejects(Bucket.startLink({ bucket: 'late', storge: 'disk' } as never), /storge/));
    const waited = n1.run(() => waitForBucket('late', { timeoutMs: undefined } as never));
    await cluster.advance(20_000);
    await Promise.all([waited, n1.run(() => Bucket.startLink({ bucket: 'late' }))]);
  }));
