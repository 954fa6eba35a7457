/** A member without room for its boot record, as the others see it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../kv/testing/random.ts';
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
