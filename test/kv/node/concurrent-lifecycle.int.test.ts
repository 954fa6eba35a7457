/** What a node says of itself stays true, whatever the program does beside it. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Bucket, PaxosKV, waitForBucket, startQuorate, type Quorate, type QuorateOptions } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Task } from '../../../supervisors/index.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { paxosKvOf } from '../kit/bound.ts';

const RACING = new URL('../../fixtures/racing.js', import.meta.url).href;
const epmd = { port: await freePort() };
const ALONE = { name: 'alone@127.0.0.1', cookie: 'secret', clusterSize: 1, dataDir: null, bootstrap: 'new' } as const;

async function start(t: TestContext, options: QuorateOptions = {}): Promise<Quorate> {
  const quorate = await startQuorate({ ...ALONE, epmd, logger: false, threads: 1, ...options });
  t.after(() => quorate.stop());
  return quorate;
}

test('a listener whose task fails does not end the news', () =>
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

test('a node that is started again while it stops gets the calls of the program', async (t) => {
  const stopped = (await start(t)).stop();
  await (await start(t)).ready();
  await stopped;
  assert.ok((await PaxosKV.put('key', 1)).ok);
});

test('a stop resolves when the node is stopped under it', async (t) => {
  const quorate = await start(t);
  await quorate.ready();
  await Promise.all([quorate.stop(), quorate.node.stop()]);
});

test('a thread that stands still makes it unready, also where that is not to be reported', async (t) => {
  const quorate = await start(t, { longScheduleMs: 600_000 });
  await quorate.ready();
  await quorate.node.spawn(RACING, 'holdFor', [Infinity], { thread: 1 });
  await until(() => !quorate.health().ready, undefined, 20_000).finally(() => quorate.node.killThread(1));
});

test('a second node without implicitSelf is not ready because the first is', async (t) => {
  await (await start(t, { threads: 0 })).ready();
  const second = await start(t, { name: 'n1@127.0.0.1', clusterSize: 3, threads: 0, implicitSelf: false });
  await assert.rejects(second.ready({ timeoutMs: 300 }));
});

test('a watch of a second node watches that, and ends with the process that has made it', async (t) => {
  await paxosKvOf(await start(t, { threads: 0 })).put('key', 'first');
  const { node } = await start(t, { name: 'other@127.0.0.1', threads: 0 });
  await paxosKvOf({ node }).put('key', 'second');
  const { value: event } = await node.run(() => PaxosKV.watch('key').next());
  assert.equal(event?.kind === 'value' && event.value, 'second');
  const left = await node.run(() => PaxosKV.watch('key'));
  await paxosKvOf({ node }).get('key');
  assert.ok((await left.next()).done);
});

test('a misspelt option of a bucket is refused, and a time that is undefined is none', () =>
  simulate({ seed: 1, nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => assert.rejects(Bucket.startLink({ bucket: 'late', storge: 'disk' } as never), /storge/));
    const waited = n1.run(() => waitForBucket('late', { timeoutMs: undefined } as never));
    await cluster.advance(20_000);
    await Promise.all([waited, n1.run(() => Bucket.startLink({ bucket: 'late' }))]);
  }));
