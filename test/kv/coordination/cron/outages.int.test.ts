/** Schedules during deploys, crashes and partitions, in simulated time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { cron, withLock, type ScheduledRun } from '../../../../kv/index.ts';
import { runWithLocks } from '../../../../kv/coordination/locks/with-lock.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { times, unlessSoak } from '../../../kit/soak.ts';
import { logged } from './logged.ts';

const EVERY_MS = 2000;
const NAMES = ['a', 'b', 'c', 'd'];

function assertNoGaps(ticks: readonly number[]): void {
  const gaps = ticks.toSorted((a, b) => a - b).map((ms, i, all) => ms - (all[i - 1] ?? ms - EVERY_MS));
  assert.deepEqual(new Set(gaps), new Set([EVERY_MS]));
}

test('a rolling restart at the worst moments loses no tick and runs none twice', { skip: unlessSoak }, () => {
  const ran = new Map(NAMES.map((name) => [name, [] as number[]]));
  const program = (): void => {
    for (const [name, ticks] of ran)
      cron(name, '*/2 * * * * *', ({ plannedAt }) => ticks.push(plannedAt.getTime()), { overlap: 'queue' });
  };
  return simulate({ nodes: 3, latencyMs: [2, 10], program }, async (cluster) => {
    for (const [round, beforeMs] of [120, 90, 60, 30, 0, -30].entries()) {
      const node = cluster.node(`n${1 + (round % 3)}`);
      await cluster.advance(2 * EVERY_MS - (cluster.now.getTime() % EVERY_MS) - beforeMs);
      await cluster.stop(node);
      await cluster.restart(node);
    }
    await cluster.advance(5 * EVERY_MS);
    for (const ticks of ran.values()) assertNoGaps(ticks);
  });
});

test('a node that takes seconds to stop claims no tick during that time, so no tick is skipped', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const ticks: number[] = [];
    const node = cluster.node('n1');
    const start = (): void => void cron('job', EVERY_MS, ({ plannedAt }) => ticks.push(plannedAt.getTime()));
    await node.run(start);
    await node.run(() => void withLock('slow', () => new Promise(() => undefined)).catch(() => undefined));
    await cluster.advance(2.5 * EVERY_MS);
    await cluster.stop(node);
    await cluster.node('n2').run(start);
    await cluster.advance(2 * EVERY_MS);
    assertNoGaps(ticks);
  }));

test('a tick whose node is lost before the job starts runs on another node', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const ran: string[] = [];
    const start = (): void => void cron('job', 60_000, ({ tick }) => ran.push(tick));
    const other = cluster.node('n2');
    await cluster.node('n1').run(start);
    let taken: string | undefined;
    await other.run((self) =>
      // No run starts without this lock.
      runWithLocks('test', 'cron', ['job'], {}, async () => {
        while (taken === undefined) {
          await self.receive({ timeoutMs: 1000, otherwise: null });
          taken = (await cron.list())[0]?.running[0]?.tick;
        }
        start();
        cluster.crash('n1');
      }),
    );
    await cluster.advance(30_000);
    assert.deepEqual(ran, [taken]);
  }));

test('an outage loses no tick, regardless of when it begins', { skip: unlessSoak }, () =>
  simulate({ nodes: 3, latencyMs: [2, 10], seed: 1, seeds: times(4) }, async (cluster) => {
    const ticks: number[] = [];
    await cluster
      .node('n1')
      .run(() => void cron('job', '*/2 * * * * *', ({ plannedAt }) => ticks.push(plannedAt.getTime())));
    for (let afterMs = -20; afterMs <= 200; afterMs += 10) {
      await cluster.advance(2 * EVERY_MS - (cluster.now.getTime() % EVERY_MS) + afterMs);
      cluster.cut('n1');
      await cluster.advance(4 * EVERY_MS + 500);
      cluster.heal();
      await cluster.advance(3 * EVERY_MS);
    }
    assert.ok(ticks.length > 200);
    for (const [i, ms] of ticks.slice(1).entries()) assert.equal(ms - (ticks[i] as number), EVERY_MS, `tick ${i}`);
  }),
);

test('runs that a node starts after a brief disconnection run again when it dies', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const attempts = new Map<string, number>();
    const job = ({ tick, attempt }: ScheduledRun): unknown => attempts.set(tick, attempt);
    const endless = (run: ScheduledRun): unknown => job(run) && new Promise(() => undefined);
    const options = { overlap: 'allow', onDeath: 'again' } as const;
    await cluster.node('n1').run(() => void cron('job', EVERY_MS, endless, options));
    await cluster.advance(1.5 * EVERY_MS);
    const other = (run: ScheduledRun): unknown => run.attempt === 1 || job(run);
    await cluster.node('n2').run(() => void cron('job', EVERY_MS, other, options));
    await cluster.advance(EVERY_MS / 4);
    await cluster.node('n1').quorate.node.disconnect(cluster.node('n2').quorate.node.name);
    const before = attempts.size;
    await cluster.until(() => attempts.size > before, { withinMs: 50 * EVERY_MS });
    await cluster.advance(EVERY_MS / 4);
    cluster.crash('n1');
    await cluster.advance(10 * EVERY_MS);
    assert.deepEqual(new Set(attempts.values()), new Set([2]));
  }));

test('cron.run rejects if its run left the history while the caller was partitioned', () =>
  simulate({}, async (cluster) => {
    const n1 = cluster.node('n1');
    await cluster.node('n2').run(() => void cron('report', 1000, () => sleep(500), { overlap: 'allow' }));
    await cluster.advance(2000);
    const asked = assert.rejects(
      n1.run(() => cron.run('report'), { withinMs: 120_000 }),
      { code: 'unknown', details: { condition: 'cron_outcome_lost', name: 'report', outcome: 'unknown' } },
    );
    await cluster.advance(100);
    cluster.cut(n1);
    await cluster.advance(40_000);
    cluster.heal();
    await asked;
  }));

test('an instance whose plan is overridden logs that once', () =>
  simulate({}, async (cluster) => {
    for (const [i, node] of cluster.nodes.entries()) {
      await node.run(() => void cron('job', i < 2 ? 1000 : 2000, () => undefined));
      await cluster.advance(5000);
    }
    const lines = logged(cluster, 'cron_plan_overridden');
    assert.equal(lines.length, 2);
    for (const line of lines) assert.match(line, /n[12].*when 2000 instead of 1000/);
  }));

test(
  'a job that never settles causes one warning in the cluster, and its skipped ticks cause no log lines',
  { skip: unlessSoak },
  () =>
    simulate({}, async (cluster) => {
      const ticks: string[] = [];
      const hang = ({ tick }: ScheduledRun): Promise<never> => new Promise(() => ticks.push(tick));
      for (const node of cluster.nodes) await node.run(() => void cron('job', 1000, hang));
      await cluster.advance(120_000);
      const [status] = await cluster.nodes[0].run(cron.list);
      const [run] = status?.running ?? [];
      assert.deepEqual([ticks, status?.past.at(-1)?.outcome], [[run?.tick], 'skipped']);
      const lines = cluster.story.filter((line) => / cron_\w+: /.test(line));
      assert.equal(lines.length, 1);
      for (const fact of ['cron_job_stuck', run?.tick, run?.node, run?.startedAt.toISOString(), 'timeoutMs'])
        assert.ok(lines[0]?.includes(fact as string), fact);
    }),
);

test('a long run is not reported as stuck before its next tick, or within its timeout', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    await cluster.nodes[0].run(() => {
      cron('before the next tick', 60_000, () => sleep(50_000));
      cron('within its timeout', 1000, () => sleep(50_000), { timeoutMs: 60_000 });
    });
    await cluster.advance(150_000);
    assert.deepEqual(logged(cluster, 'cron_job_stuck'), []);
  }));
