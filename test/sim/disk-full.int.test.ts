/** A member without room for its boot record, as the others see it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Paxtor } from '../../kv/index.ts';
import { Random } from '../../kv/testing/random.ts';
import { SlowWorld } from '../kv/kit/slow-world.ts';
import { drawParameters } from './cluster/parameters.ts';
import { loadSystem } from './cluster/system.ts';
import { World } from './cluster/world.ts';

const SETTLED_MS = 30_000;

async function threeMembers(): Promise<World> {
  const world = new World(await loadSystem(), 1, drawParameters(new Random(1), { sizes: [3], surplus: [0, 0] }), null);
  for (const site of world.sites) world.clockwork.after(site.place, () => world.start(site));
  await world.run(SETTLED_MS);
  return world;
}

test('an idle node says that a disk is full before anything has to be saved, and when there is room again', async () => {
  const world = await threeMembers();
  for (const fullDisk of [1, 0]) {
    Object.assign(world.sites[0] ?? {}, { fullDisk });
    await world.run(world.nowMs + 65_000);
    assert.match(world.sites[1]?.quorate?.status?.waits.join() ?? '', fullDisk === 1 ? /cannot write/ : /^$/);
  }
});

test('a node that stops does not take a member for its heir that came back to a full disk', async () => {
  const world = await threeMembers();
  const [stopping, , full] = world.sites;
  assert.ok(stopping !== undefined && full !== undefined);
  world.crash(full, true);
  world.clockwork.after(100, () => world.start(full));
  await world.run(2 * SETTLED_MS, () => full.quorate !== null);
  full.fullDisk = 1;
  await world.run(4 * SETTLED_MS);
  let isStopped = false;
  void world.stop(stopping).then(() => (isStopped = true));
  await world.run(world.nowMs + 10_000, () => isStopped);
  assert.ok(isStopped, 'it still waits');
});

for (const way of ['comes back', 'is an heir'])
  test(`a member whose disk gets full while it ${way} halts a deploy, and is not said to merge`, async (t) => {
    let halted = 0;
    for (const afterMs of [10, 15, 20, 30]) {
      const world = new SlowWorld(1, 2, 5, { clusterSize: 3, storage: 'memory' });
      t.after(() => world.end());
      const [, , member, heir, late] = world.sites;
      assert.ok(member && heir && late);
      const pass = (ms: number): Promise<unknown> => world.run(world.nowMs + ms);
      const start = (site: typeof late): unknown => world.clockwork.after(0, () => world.start(site));
      world.sites.slice(0, 3).forEach(start);
      await pass(5000);
      if (way === 'comes back') world.crash(member, true);
      else start(heir);
      await pass(1000);
      if (way === 'comes back') start(member);
      else void world.stop(member);
      await pass(afterMs);
      const full = way === 'comes back' ? member : heir;
      full.fullDisk = 1;
      await pass(SETTLED_MS);
      start(late);
      await pass(5000);
      const { ready, waits } = late.quorate?.health() ?? {};
      if (ready === false) halted += 1;
      assert.doesNotMatch(JSON.stringify(waits), /merges|about to/);
    }
    assert.ok(halted > 0, 'the next node was always ready');
  });

test('the first client of a single node gets no lock before that has saved that it is not alone', async (t) => {
  const world = new SlowWorld(1, 1, 2, { clusterSize: 1, storage: 'memory' });
  t.after(() => world.end());
  const [member, client] = world.sites;
  assert.ok(member && client);
  world.clockwork.after(0, () => world.start(member));
  await world.run(5000);
  member.fullDisk = 1;
  world.clockwork.after(0, () => world.start(client));
  await world.run(10_000);
  let hasHeld = false;
  void client.quorate?.node.run(() => Paxtor.withLock('a', () => (hasHeld = true)));
  await world.run(30_000);
  assert.equal(hasHeld, false);
  assert.match(String(client.quorate?.status?.waits), /n1@\S+ cannot write to the data directory/);
  member.fullDisk = 0;
  await world.run(45_000);
  assert.ok(hasHeld);
});
