/** What happens to a schedule between two of its steps. Each is tried at many moments, since few of them hit. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cron, type ScheduledRun } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/testing/index.ts';
import { Exit, type Self } from '../../../../runtime/index.ts';
import { currentSelf } from '../../../../runtime/internal.ts';

const never = (): Promise<never> => new Promise(() => undefined);
const SLOW = { seed: 1, latencyMs: [20, 20] } as const;

test('a plan that has waited for a quorum gives no tick out again', () =>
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

test('it goes on although the lock is lost under which a failed run is buried', async () => {
  for (let cutMs = 60; cutMs <= 160; cutMs += 20)
    await simulate(SLOW, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const runs: (Self | undefined)[] = [];
      await n1.run(() => void cron('s', 5000, () => runs.push(currentSelf()) === 1 && never()));
      await cluster.until(() => runs.length > 0);
      await n2.run(() => cron.pause('s').then(() => cron.resume('s')));
      await cluster.advance(200);
      await n1.run(() => void runs[0]?.spawnLink(() => Promise.reject(new Error('its task'))));
      await cluster.advance(cutMs);
      cluster.cut(n1);
      await cluster.advance(1500);
      cluster.heal();
      await cluster.advance(20_000);
      assert.ok(runs.length > 1, `cut at ${cutMs} ms`);
    });
});

test('it goes on after a job that was ended by the signal normal', () =>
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

test('a run that is replaced before it has begun does not begin', async () => {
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

test('a job that begins as its node stops is told, or left to the others', async () => {
  for (let stopMs = 260; stopMs <= 380; stopMs += 20)
    await simulate(SLOW, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      let isUntold = false;
      const job = ({ signal, lock }: ScheduledRun): boolean => (isUntold = lock.signal.aborted && !signal.aborted);
      await n1.run(() => void cron('s', '0 6 1 1 *', job));
      await cluster.advance(1000);
      await n2.run(() => void cron.run('s').catch(() => undefined));
      await cluster.advance(stopMs);
      await cluster.stop(n1);
      assert.equal(isUntold, false, `stopped at ${stopMs} ms`);
    });
});

test('a run that no instance is there for says so, and one that takes long does not', () =>
  simulate({ seed: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      cron('long', '@daily', never);
      const left = cron('left', '@daily', never);
      await cron.resume('left');
      await left.stop();
      for (const name of ['long', 'left']) cron.run(name).catch(() => undefined);
    });
    await cluster.advance(11_000);
    assert.deepEqual(cluster.story.join().match(/cron.run waits: .*?;/g), [
      'cron.run waits: no instance seems to have started schedule left;',
    ]);
    cluster.crash(n1);
  }));

test('a run says so when the only instance died in it, and blames no instance while the quorum is missing', async () => {
  for (const isCutOff of [false, true])
    await simulate({ seed: 1 }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const job = await n2.run(() => cron('job', '@daily', never));
      await cluster.advance(1000);
      if (isCutOff) await n2.run(() => job.stop());
      await n1.run(() => void cron.run('job').catch(() => undefined));
      await cluster.advance(isCutOff ? 2000 : 12_000);
      if (isCutOff) cluster.cut(n1);
      else cluster.crash(n2);
      await cluster.advance(30_000);
      assert.equal(cluster.story.join().includes('cron.run waits: no instance'), !isCutOff);
      cluster.crash(n1);
    });
});

test('nor when another instance goes on after the death of one, whenever that is', async () => {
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
      assert.doesNotMatch(cluster.story.join(), /cron.run waits/);
      for (const node of [n1, n3]) cluster.crash(node);
    });
});
