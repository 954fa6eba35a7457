/** Durable actors on real nodes: from worker threads, and in an application's own supervision tree. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, Cluster, startQuorate } from '../../../kv/index.ts';
import { LocalNode, type Pid } from '../../../runtime/index.ts';
import { pidThread } from '../../../runtime/term/pid.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { Total } from '../../fixtures/total-actor.ts';
import { temporaryDirectory } from '../../kit/directories.ts';
import { freePort } from '../../kit/ports.ts';

const FIXTURE = new URL('../../fixtures/total-actor.js', import.meta.url).href;

test('a worker thread calls actors, hosts them, and leaves them to the main thread when it dies', async (t) => {
  const quorate = await startQuorate({ dataDir: null, logger: false, threads: 2 });
  t.after(() => quorate.stop());
  await quorate.node.run(async (self) => {
    await self.spawn(FIXTURE, 'addAndReport', [self.pid], { thread: 2 });
    const [total, pid] = (await self.receive()) as [number, Pid];
    assert.deepEqual([total, pidThread(pid)], [1, 2]);
    assert.equal(await actors('total', Total, { host: false }).get('a').add(), 2);
    quorate.node.killThread(2);
    assert.equal(await actors('total', Total).get('a').add(), 3);
  });
});

test('actors keep their state across a restart of an embedded supervision tree', async (t) => {
  const dataDir = temporaryDirectory();
  const epmd = { port: await freePort() };
  const node = await LocalNode.start({ name: 'alone@127.0.0.1', cookie: 'secret', epmd, logger: false });
  t.after(() => node.stop());
  await node.run(async () => {
    const totals = actors('total', Total);
    for (const expected of [1, 2]) {
      const children = [Cluster.childSpec({ clusterSize: 1, dataDir })];
      const supervisor = await Supervisor.startLink({ children });
      assert.equal(await totals.get('a').add(), expected);
      await Supervisor.stop(supervisor);
    }
  });
});
