/** A node that stops just when a tick comes may have taken it, and not begin it: another one does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { cron, withLock, type ScheduledRun } from '../../../../kv/index.ts';
import { lockKeyOf } from '../../../../kv/coordination/cron/register.ts';
import { simulate } from '../../../../kv/testing/index.ts';

const EVERY_MS = 2000;
const NAMES = ['a', 'b', 'c', 'd'];

function assertEach(ticks: readonly number[]): void {
  const gaps = ticks.toSorted((a, b) => a - b).map((ms, i, all) => ms - (all[i - 1] ?? ms - EVERY_MS));
  assert.deepEqual(new Set(gaps), new Set([EVERY_MS]));
}

test('a rolling restart in the worst moments loses no tick, and runs none twice', () => {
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
    for (const ticks of ran.values()) assertEach(ticks);
  });
});

test('a node that takes seconds to stop takes no tick meanwhile, so that none is skipped', () =>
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
    assertEach(ticks);
  }));

test('a tick whose node is lost before it has begun is run by another one', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const ran: string[] = [];
    const start = (): void => void cron('job', 60_000, ({ tick }) => ran.push(tick));
    const other = cluster.node('n2');
    await cluster.node('n1').run(start);
    let taken: string | undefined;
    await other.run((self) =>
      // no run begins without this lock
      withLock(lockKeyOf('job', 'job'), async () => {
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

test('an outage costs no tick, wherever in a tick it begins', () =>
  simulate({ nodes: 3, latencyMs: [2, 10], seed: 1 }, async (cluster) => {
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
  }));

test('what a node begins after its connections were lost for a moment is run again when it dies', () =>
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

test('who has asked for a run, and was cut off until it is forgotten, is told that', () =>
  simulate({}, async (cluster) => {
    const n1 = cluster.node('n1');
    await cluster.node('n2').run(() => void cron('report', 1000, () => sleep(500), { overlap: 'allow' }));
    await cluster.advance(2000);
    const asked = assert.rejects(
      n1.run(() => cron.run('report'), { withinMs: 120_000 }),
      /no longer has this run/,
    );
    await cluster.advance(100);
    cluster.cut(n1);
    await cluster.advance(40_000);
    cluster.heal();
    await asked;
  }));

test('who is overruled by the times of another instance says so, once', () =>
  simulate({}, async (cluster) => {
    for (const [i, node] of cluster.nodes.entries()) {
      await node.run(() => void cron('job', i < 2 ? 1000 : 2000, () => undefined));
      await cluster.advance(5000);
    }
    const lines = cluster.story.filter((line) => line.includes('started elsewhere'));
    assert.equal(lines.length, 2);
    for (const line of lines) assert.match(line, /n[12].* with when 2000 instead of 1000: that holds for all/);
  }));
