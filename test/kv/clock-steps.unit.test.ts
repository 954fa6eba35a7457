/**
 * Tests steps of the system clock, which happen when the clock is set or the machine sleeps. Timers do not see such
 * steps.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosKV, Paxtor } from '../../kv/index.ts';
import { SlowWorld } from './kit/slow-world.ts';

const HOUR_MS = 3_600_000;

for (const [when, beforeMs] of Object.entries({ 'set ahead': 0, corrected: -2 * HOUR_MS }))
  test(`a key expires when the clocks are ${when} past its expiry time, and a key with a later expiry stays`, async (t) => {
    const world = new SlowWorld(1, 1, 3, {});
    t.after(() => world.end());
    await world.slowDownTo(1);
    const run = <T>(fn: () => Promise<T>) => world.settled(world.sites[0]?.quorate?.node.run(fn));
    const put = (key: string, hours: number) =>
      run(() => PaxosKV.put(key, 1, { until: PaxosKV.now() + hours * HOUR_MS }));
    await put('later', 3);
    for (const site of world.sites) site.skewMs += beforeMs;
    await put('sooner', 1);
    const keysAfter = async (stepMs: number): Promise<unknown> => {
      for (const site of world.sites) site.skewMs += stepMs;
      await world.run(world.nowMs + 5000);
      return (await run(() => PaxosKV.keys()))?.toSorted();
    };
    assert.deepEqual(await keysAfter(0), ['later', 'sooner']);
    assert.deepEqual(await keysAfter(2 * HOUR_MS), ['later']);
  });

test('a step of the system clock beyond the lease counts as a pause, and is logged', async (t) => {
  const log: string[] = [];
  const world = new SlowWorld(1, 1, 3, { logger: (_level, _text, { code }) => log.push(code) });
  t.after(() => world.end());
  await world.slowDownTo(1);
  world.sites[0]?.quorate?.node.spawn((self) => Paxtor.lock('job').then(() => self.receive()));
  await world.run(world.nowMs + 1000);
  for (const site of world.sites) site.skewMs += 5500;
  await world.run(world.nowMs + 1000);
  assert.equal(log.filter((code) => code === 'lease_lost').length, 1);
});
