/** Faults between two steps of a schedule. Most tests try many moments, because the window is short. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { ScheduleRegister } from '../../../../kv/coordination/cron/register.ts';
import { cron, type ScheduledRun } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { Exit, type Self } from '../../../../runtime/index.ts';
import { logged } from './logged.ts';
import { currentSelf } from '../../../../runtime/internal.ts';

const never = (): Promise<never> => new Promise(() => undefined);
const SLOW = { seed: 1, latencyMs: [20, 20] } as const;

test('a plan that waited for a quorum does not repeat a tick', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const ran: string[] = [];
    const job = ({ tick }: ScheduledRun): number => ran.push(tick);
    await n2.run(() => void cron('s', '* * * * * *', job));
    await cluster.advance(2000);
    cluster.cut(n1);
    await n1.run(() => void cron('s', '*/2 * * * * *', job));
    await cluster.advance(6000);
    cluster.heal();
    await cluster.advance(15_000);
    assert.ok(ran.length > 10);
    assert.deepEqual(ran, [...new Set(ran)]);
  }));

test('a schedule continues if the lock is lost while a crashed run is removed', async () => {
  for (let cutMs = 60; cutMs <= 160; cutMs += 20)
    await simulate(SLOW, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const runs: (Self | undefined)[] = [];
      await n1.run(() => void cron('s', 5000, () => runs.push(currentSelf()) === 1 && runs[0]?.receive()));
      await cluster.until(() => runs.length > 0);
      await n2.run(() => cron.pause('s').then(() => cron.resume('s')));
      await cluster.advance(200);
      await n1.run(() => void runs[0]?.spawnLink(() => Promise.reject(new Error('its task'))));
      await cluster.advance(cutMs);
      cluster.cut(n1);
      await cluster.advance(6000);
      cluster.heal();
      await cluster.advance(20_000);
      assert.ok(runs.length > 1, `cut at ${cutMs} ms`);
    });
});

test('a schedule continues after its job was ended by the exit signal normal', () =>
  simulate({ seed: 1 }, async (cluster) => {
    let runs = 0;
    const job = (): void => {
      const self = currentSelf();
      if (++runs === 1) self?.exit(self.pid, Exit.normal);
    };
    await cluster.nodes[0].run(() => void cron('s', 1000, job));
    await cluster.advance(5000);
    assert.ok(runs > 1);
  }));

test('a run that is replaced before its job starts does not start', async () => {
  for (let askMs = 4700; askMs <= 5000; askMs += 40)
    await simulate(SLOW, async (cluster) => {
      const [n1] = cluster.nodes;
      const aborted: boolean[] = [];
      const job = ({ signal }: ScheduledRun): number => aborted.push(signal.aborted);
      await n1.run(() => void cron('s', '*/5 * * * * *', job, { overlap: 'replace' }));
      await cluster.advance(askMs - (Number(cluster.now) % 5000));
      for (let asked = 0; asked < 2; asked++) {
        await n1.run(() => void cron.run('s').catch(() => undefined));
        await cluster.advance(2);
      }
      await cluster.advance(3000);
      assert.deepEqual([...new Set(aborted)], [false], `asked at ${askMs} ms`);
    });
});

test('a job that starts as its node stops is aborted, or left to other nodes', async () => {
  for (let stopMs = 260; stopMs <= 380; stopMs += 20)
    await simulate(SLOW, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      let missedAbort = false;
      const job = ({ signal, lock }: ScheduledRun): boolean => (missedAbort = lock.signal.aborted && !signal.aborted);
      await n1.run(() => void cron('s', '0 6 1 1 *', job));
      await cluster.advance(1000);
      await n2.run(() => void cron.run('s').catch(() => undefined));
      await cluster.advance(stopMs);
      await cluster.stop(n1);
      assert.equal(missedAbort, false, `stopped at ${stopMs} ms`);
    });
});

test('cron.run warns if there is no instance, but not if the job is slow', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      cron('long', '@daily', never);
      const left = cron('left', '@daily', never);
      await cron.resume('left');
      await left.stop();
      for (const name of ['long', 'left']) cron.run(name).catch(() => undefined);
    });
    await cluster.advance(16_000);
    assert.deepEqual(
      logged(cluster, 'cron_no_instance').map((line) => line.includes('left')),
      [true],
    );
    cluster.crash(n1);
  }));

test('cron.run warns if the only instance died during the run, but not while there is no quorum', async () => {
  for (const isPartitioned of [false, true])
    await simulate({ seed: 1 }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const job = await n2.run(() => cron('job', '@daily', never));
      await cluster.advance(1000);
      if (isPartitioned) await n2.run(() => job.stop());
      await n1.run(() => void cron.run('job').catch(() => undefined));
      await cluster.advance(isPartitioned ? 2000 : 12_000);
      if (isPartitioned) cluster.cut(n1);
      else cluster.crash(n2);
      await cluster.advance(30_000);
      assert.equal(logged(cluster, 'cron_no_instance').length, isPartitioned ? 0 : 1);
      cluster.crash(n1);
    });
});

test('cron.run does not warn if another instance continues after one has died', async () => {
  for (const diesMs of [4800, 9800])
    await simulate({ seed: 1 }, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      await n2.run(() => void cron('job', '@daily', never, { onDeath: 'again' }));
      await cluster.advance(1000);
      await n1.run(() => void cron.run('job').catch(() => undefined));
      await cluster.advance(1000);
      await n3.run(() => void cron('job', '@daily', never, { onDeath: 'again' }));
      await cluster.advance(diesMs - 1000);
      cluster.crash(n2);
      await cluster.advance(30_000);
      assert.deepEqual(logged(cluster, 'cron_no_instance'), []);
      for (const node of [n1, n3]) cluster.crash(node);
    });
});

test('a read rejects after an abort between two waits, so that cron.run does not loop forever', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const abort = new AbortController();
      const register = new ScheduleRegister(currentScheduler(), 's', abort.signal);
      const unwatch = register.watch();
      assert.equal(await register.read(), null);
      abort.abort();
      assert.equal(await register.waitForChange(), true);
      await assert.rejects(register.read(), { code: 'aborted' });
      unwatch();
    }),
  ));
