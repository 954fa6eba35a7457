/** Checks that a finished simulation is garbage collected, because a soak runs for hours in one OS process. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { retainedHeap } from '../kit/heap.ts';
import { SlowWorld } from '../kv/kit/slow-world.ts';

const MOMENTS: Readonly<Record<string, (world: SlowWorld) => Promise<unknown>>> = {
  starts(world) {
    for (const site of world.sites) world.start(site);
    return world.run(1);
  },
  runs: (world) => world.slowDownTo(10),
  async stops(world) {
    await world.slowDownTo(10);
    for (const site of world.sites) void world.stop(site);
    await world.run(world.nowMs + 1);
  },
};

for (const [moment, reach] of Object.entries(MOMENTS))
  test(`a node that crashes while it ${moment} does not keep its simulation in memory`, async () => {
    const worlds: WeakRef<SlowWorld>[] = [];
    for (let seed = 1; seed <= 8; seed++) {
      const world = new SlowWorld(seed, 10, 3, {});
      await reach(world);
      world.end();
      worlds.push(new WeakRef(world));
    }
    await setImmediate();
    retainedHeap();
    // Code that was loaded once may still refer to the first world, and this stack may refer to the last.
    assert.equal(worlds.slice(1, -1).filter((world) => world.deref() !== undefined).length, 0);
  });
