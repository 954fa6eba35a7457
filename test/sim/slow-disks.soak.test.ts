/** A member restarts or is replaced while each disk operation takes about 50 ms, and other nodes hold locks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../kv/tools/testing/random.ts';
import { drawParameters } from './cluster/parameters.ts';
import { loadSystem, type QuorateOptions } from './cluster/system.ts';
import { World, type Site } from './cluster/world.ts';

class WithLocks extends World {
  protected override optionsOf(site: Site): QuorateOptions {
    return { ...super.optionsOf(site), locks: true };
  }
}

for (const nonVoters of [0, 1]) {
  test(`the restart of a member costs no other node its lock, with ${nonVoters} non-voting nodes`, async () => {
    const drawn = drawParameters(new Random(1), { sizes: [3], surplus: [nonVoters, nonVoters], saveMs: [[160, 200]] });
    const system = await loadSystem();
    const world = new WithLocks(system, 1, { ...drawn, latencyMs: [1, 5], netTicktimeMs: 5000 }, null);
    const step = (sites: readonly Site[], act: (site: Site) => unknown): Promise<unknown> => {
      for (const site of sites) world.clockwork.after(site.place, () => void act(site));
      return world.run(world.nowMs + 60_000);
    };
    const [first, others] = [world.sites.slice(0, 1), world.sites.slice(1)];
    const signals: AbortSignal[] = [];
    await step(world.sites, (site) => world.start(site));
    await step(others, ({ quorate, name }) =>
      quorate?.node.spawn(async (self) => {
        signals.push((await system.Paxtor.lock(name, { self })).signal);
        await self.receive();
      }),
    );
    await step(first, (site) => world.stop(site));
    await step(first, (site) => world.start(site));
    assert.equal(world.sites[1]?.quorate?.status?.configuration?.epoch, 1 + nonVoters);
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      others.map(() => false),
    );
  });
}
