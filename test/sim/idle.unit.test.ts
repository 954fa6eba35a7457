/** Counts how often the nodes of an idle cluster wake up. Each simulated event on a machine is one wake-up. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drawParameters } from './cluster/parameters.ts';
import { loadSystem, type QuorateOptions } from './cluster/system.ts';
import { World, type Site } from './cluster/world.ts';
import { Random } from '../../kv/tools/testing/random.ts';

const SETTLED_MS = 30_000;
const SECONDS = 60;
/**
 * The limit per second. It allows for polls of the cluster and the peers, sweeps of two buckets, and heartbeats from
 * three other nodes.
 */
const WAKES_MAX = 7;

class WithLocks extends World {
  protected override optionsOf(site: Site): QuorateOptions {
    return { ...super.optionsOf(site), locks: true };
  }
}

test('an idle node wakes a few times a second, whether or not it votes', async () => {
  let events: string[] = [];
  const parameters = { ...drawParameters(new Random(1), { sizes: [3], surplus: [1, 1] }), netTicktimeMs: 5000 };
  const world = new WithLocks(await loadSystem(), 1, parameters, (line) => void events.push(line));
  for (const site of world.sites) world.clockwork.after(site.place, () => world.start(site));
  await world.run(SETTLED_MS);
  assert.equal(world.sites[0]?.quorate?.status?.nonVoters.length, 1);
  events = [];
  await world.run(SETTLED_MS + SECONDS * 1000);
  for (const { place } of world.sites) {
    const wakes = events.filter((line) => line.includes(` n${place + 1} `)).length / SECONDS;
    assert.ok(wakes > 0 && wakes < WAKES_MAX, `n${place + 1} woke ${wakes} times a second`);
  }
});
