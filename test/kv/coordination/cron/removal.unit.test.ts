/** `cron.remove`, and records that disappear for another reason. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytesOf } from '../../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { applyPlan } from '../../../../kv/coordination/cron/record.ts';
import { readPlan } from '../../../../kv/coordination/cron/options.ts';
import { recordKeyOf } from '../../../../kv/coordination/cron/register.ts';
import { registersAt } from '../../../../kv/coordination/registers.ts';
import { cron } from '../../../../kv/index.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

const store = (value: unknown): Promise<unknown> =>
  registersAt(currentScheduler()).change(recordKeyOf('job'), () => (value === null ? null : bytesOf(value)));

for (const isPaused of [true, false])
  test(`a removed schedule does not run until cron is called again${isPaused ? ', after a pause' : ''}`, () =>
    simulate({}, async (cluster) => {
      const [n1, n2, n3] = cluster.nodes;
      let runs = 0;
      for (const node of [n1, n3]) await node.run(() => void cron('job', 10_000, () => runs++));
      await cluster.advance(12_000);
      cluster.cut(n3);
      if (isPaused) await n2.run(() => cron.pause('job'));
      assert.equal(await n2.run(() => cron.remove('job')), true);
      await cluster.advance(15_000);
      cluster.heal();
      await cluster.advance(30_000);
      assert.deepEqual([runs, await n2.run(cron.list)], [1, []]);
      await n2.run(() => cron('job', 10_000, () => undefined).name);
      await cluster.advance(1000);
      await cluster.stop(n2);
      await cluster.until(() => runs > 1);
    }));

test('a schedule can be removed directly after its start', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    assert.equal(await n1.run(() => cron.remove(cron('job', 1000, () => assert.fail()).name)), true);
    await cluster.advance(10_000);
    assert.deepEqual(await n1.run(cron.list), []);
  }));

test('a record that the store has lost returns with its pause, even if the name was once removed', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    for (const change of [cron.remove, cron.pause]) {
      await n1.run<unknown>(() => change(cron('job', 1000, () => undefined).name));
      await cluster.advance(6000);
    }
    await n1.run(() => store(null));
    await cluster.advance(6000);
    assert.equal((await n1.run(cron.list))[0]?.isPaused, true);
  }));

test('a stored schedule whose expression or zone is refused can be listed, paused, replaced and removed', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const refused = { '0 12 * * ? *': 'BST', '0 6 1 * 1': 'Etc/GMT+2', '2027-02-30T00:00Z': 'EST' };
      for (const [when, timeZone] of Object.entries(refused)) {
        await store(applyPlan(null, 'job', { ...readPlan(1000, {}, 0), when, timeZone }, Date.now(), 0));
        await cron.pause('job');
        const [stored] = await cron.list();
        assert.deepEqual([stored?.when, stored?.timeZone], [when, timeZone]);
        assert.equal(await cron.remove('job'), true);
      }
      await store({
        ...applyPlan(null, 'job', { ...readPlan('@daily', {}, 0), timeZone: 'BST' }, Date.now(), 0),
        isPaused: true,
      });
      await cron.run(cron('job', '@daily', () => undefined, { timeZone: 'Europe/London' }).name);
      const [replaced] = await cron.list();
      assert.deepEqual([replaced?.timeZone, replaced?.isPaused], ['Europe/London', true]);
    }),
  ));
