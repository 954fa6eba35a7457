/** Metrics and dashboard data of a node that has a problem. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, PaxosKV, startQuorate, type Quorate } from '../../../../kv/index.ts';
import { adviceFor } from '../../../../kv/tools/dashboard/advice.ts';
import type { NodeReport } from '../../../../kv/tools/dashboard/api-types.ts';
import { Collector } from '../../../../kv/tools/dashboard/collector.ts';
import { treesOf } from '../../../../kv/tools/dashboard/trees.ts';
import { Supervisor } from '../../../../supervisors/index.ts';
import { freePort } from '../../../kit/ports.ts';
import { until } from '../../../kit/wait.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';
import { createTestNode } from '../../../supervisors/kit.ts';
import { reasonCodes } from '../../../kit/log.ts';

const ALONE = { clusterSize: 1 };
const RACING = new URL('../../../fixtures/racing.js', import.meta.url).href;

async function reportOf({ node }: Quorate): Promise<NodeReport> {
  const result = await new Collector(node.scheduler, () => node.name).ask<NodeReport>(node.name, { kind: 'report' });
  assert.ok(result.ok);
  return result.value;
}

test('a node without a quorum reports that to the dashboard', () =>
  withCluster(async (cluster) => {
    const [first, ...others] = (await cluster.startSettled(1, 2, 3)) as [Quorate, Quorate, Quorate];
    await first.ready();
    await Promise.all(others.map((one) => cluster.crash(one)));
    await until(() => first.status?.connected === 1);
    const advice = adviceFor((await reportOf(first)).status, [], 0);
    assert.deepEqual(
      advice.map(({ code, level }) => [code, level]),
      [['no_quorum', 'error']],
    );
  }));

test('a blocked store thread is reported as a lost quorum, and does not block metrics or the dashboard', async (t) => {
  const node = { name: 'a@127.0.0.1', cookie: 's', epmd: { port: await freePort() }, logger: false } as const;
  const quorate = await startQuorate({ ...node, ...ALONE, dataDir: null, bootstrap: 'new' });
  t.after(() => quorate.stop());
  await quorate.ready();
  const thread = quorate.node.systemThread;
  quorate.node.run((self) => self.spawn(RACING, 'holdFor', [Infinity], { thread })).catch(() => undefined);
  await until(() => !quorate.health().ready, undefined, 30_000);
  assert.match(await quorate.metricsText(), /^quorate_quorum 0$/m);
  assert.deepEqual(reasonCodes(quorate), ['store_thread_blocked']);
  assert.equal((await reportOf(quorate)).status?.conditions[0]?.code, 'store_thread_blocked');
  quorate.node.killThread(thread);
});

test('a dashboard poll does not reset the loop delay of the next scrape, and scrapes include manually started buckets', (t) =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, ALONE);
    const [stats] = await quorate.node.stats();
    t.mock.method(quorate.node, 'stats', async () => [{ ...stats, loopDelayMs: 99_000 }], { times: 1 });
    await reportOf(quorate);
    const delay = /^quorate_loop_delay_seconds\S+ 99$/m;
    assert.match(await quorate.metricsText(), delay);
    assert.doesNotMatch(await quorate.metricsText(), delay);
    await quorate.node.run(async () => {
      await Bucket.startLink({ bucket: 'Own' });
      await PaxosKV.put('key', 1, { bucket: 'Own', noQuorum: 'retry' });
      await until(async () => /^quorate_keys\{bucket="Own"/m.test(await quorate.metricsText()));
    });
  }));

test('unlisted children are not shown as roots, and a query to a hanging supervisor leaves no process behind', () =>
  createTestNode().run(async (self) => {
    const children = Array.from({ length: 80 }, (_, id) => ({ ...Supervisor.childSpec({ children: [] }), id }));
    const top = await Supervisor.startLink({ children });
    assert.equal((await treesOf(self, [0])).length, 1);
    self.spawn(() => Supervisor.startChild(top, { id: 'hangs', start: () => new Promise<never>(() => undefined) }));
    await treesOf(self, [0]);
    await until(async () => (await self.processInfo(top))?.monitoredBy.length === 1);
  }));
