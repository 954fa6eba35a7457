/** The register of a schedule across restarts, resets and corruption. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf, termIn } from '../../../../kv/backends/registers.ts';
import type { ScheduleRecord } from '../../../../kv/coordination/cron/record.ts';
import { recordKeyOf } from '../../../../kv/coordination/cron/register.ts';
import { registersAt } from '../../../../kv/coordination/registers.ts';
import { cron, type Scheduled, type ScheduledRun } from '../../../../kv/index.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { revertTo } from '../../kit/resets.ts';
import { logged } from './logged.ts';

async function powerCycle(cluster: TestCluster, downMs: number): Promise<void> {
  for (const { name } of cluster.nodes) cluster.crash(name);
  await cluster.advance(downMs);
  await Promise.all(cluster.nodes.map(({ name }) => cluster.restart(name)));
}

test('a schedule on disk runs each tick once, although all nodes lose power', () => {
  const ticks: number[] = [];
  const job = ({ plannedAt }: ScheduledRun): number => ticks.push(plannedAt.getTime());
  const program = () => cron('report', 30_000, job, { missed: 'all', overlap: 'queue' });
  return simulate({ program }, async (cluster) => {
    await cluster.until(() => ticks.length === 2);
    await powerCycle(cluster, 100_000);
    await cluster.until(() => ticks.length === 6);
    assert.deepEqual(
      ticks,
      ticks.map((_, i) => (ticks[0] ?? 0) + 30_000 * i),
    );
  });
});

test('a Date runs once in the cluster, and not again after a restart or after the schedule is removed', () =>
  simulate({}, async (cluster) => {
    const date = new Date(cluster.now.getTime() + 10_123);
    const runs: (readonly [planned: number, now: number])[] = [];
    const job = ({ plannedAt }: ScheduledRun): number => runs.push([plannedAt.getTime(), Date.now()]);
    const startOnAll = async (): Promise<void> => {
      for (const node of cluster.nodes) await node.run(() => void cron('launch', date, job, { missed: 'once' }));
      await cluster.advance(20_000);
    };
    await startOnAll();
    const [[plannedMs, ranMs] = [0, 0]] = runs;
    assert.equal(plannedMs, date.getTime());
    assert.ok(ranMs >= plannedMs && ranMs < plannedMs + 1000);
    await powerCycle(cluster, 0);
    await startOnAll();
    const [status] = await cluster.nodes[0].run(cron.list);
    assert.deepEqual([status?.when, status?.next, status?.past.length], [date.toISOString(), null, 1]);
    await cluster.nodes[0].run(() => cron.remove('launch'));
    await cluster.advance(20_000);
    assert.equal(runs.length, 1);
  }));

test('a Date that passed without running is a late tick', () =>
  simulate({}, async (cluster) => {
    const ran: string[] = [];
    await cluster.nodes[0].run(() => {
      const yesterday = new Date(Date.now() - 86_400_000);
      cron('now', new Date(), () => ran.push('now'));
      cron('missed', yesterday, () => ran.push('missed'));
      cron('caught up', yesterday, () => ran.push('caught up'), { missed: 'once' });
    });
    await cluster.advance(10_000);
    assert.deepEqual(ran.sort(), ['caught up', 'now']);
    assert.equal(logged(cluster, 'cron_ticks_missed').length, 1);
  }));

test('the log names the first missed tick, however many were missed', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    let lastMs = 0;
    const start = (): Scheduled => cron('report', 1000, ({ plannedAt }) => (lastMs = plannedAt.getTime()));
    const schedule = await n1.run(start);
    await cluster.until(() => lastMs > 0);
    await n1.run(() => schedule.stop());
    const first = new Date(lastMs + 1000).toISOString();
    await cluster.advance(200_000);
    await n1.run(start);
    await cluster.advance(1000);
    assert.deepEqual(
      logged(cluster, 'cron_ticks_missed').map((line) => line.includes(first)),
      [true],
    );
  }));

test('a finished run that reappears after a forced reset does not block later ticks', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    let [runs, finish] = [0, (): void => undefined];
    const job = (): unknown => ++runs === 1 && new Promise<void>((resolve) => (finish = resolve));
    await cluster.node('n4').run(() => void cron('report', 5000, job));
    await cluster.until(() => runs === 1);
    await cluster.advance(100);
    cluster.cut('n1');
    await cluster.node('n4').run(finish);
    await cluster.advance(22_000);
    await revertTo(cluster, 'n1');
    const before = runs;
    await cluster.advance(30_000);
    assert.ok(runs > before);
  }));

const CORRUPTIONS: readonly ((record: ScheduleRecord) => unknown)[] = [
  () => 'hello',
  (record) => ({ ...record, running: [], due: 7 }),
  (record) => ({ ...record, running: [{ runner: 'not a pid' }] }),
  (record) => ({ ...record, past: [null] }),
  (record) => ({ ...record, sinceMs: -1e18, decidedMs: -1e18 }),
  (record) => ({ ...record, plan: { ...record.plan, when: 0 } }),
  (record) => ({ ...record, plan: { ...record.plan, when: 'at times' } }),
  (record) => ({ ...record, plan: { ...record.plan, when: '* * * * * *', timeZone: 'Atlantis' } }),
];

test('a malformed record is logged and replaced, and the schedule continues', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    let runs = 0;
    await n1.run(() => void cron('job', 1000, () => ++runs));
    await cluster.until(() => runs > 0);
    for (const corrupt of CORRUPTIONS) {
      await n1.run(async () => {
        await registersAt(currentScheduler()).change(recordKeyOf('job'), (stored) =>
          bytesOf(corrupt(termIn(stored) as ScheduleRecord)),
        );
        await cron.list();
      });
      const before = runs;
      await cluster.until(() => runs > before + 1);
    }
    assert.equal(logged(cluster, 'cron_record_reset').length, 1); // The log suppresses identical lines.
  }));
