/** Members change while each save of a boot record takes longer than a holder may go unheard. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCK_TIMES } from '../../kv/locks/times.ts';
import { Random } from '../../kv/testing/random.ts';
import { drawParameters } from './cluster/parameters.ts';
import { loadSystem, type QuorateOptions } from './cluster/system.ts';
import { World, type Site } from './cluster/world.ts';

class WithLocks extends World {
  protected override optionsOf(site: Site): QuorateOptions {
    return { ...super.optionsOf(site), locks: LOCK_TIMES };
  }
}

for (const clients of [0, 1]) {
  test(`the restart of a member costs no other node its lock, with ${clients} clients`, async () => {
    const drawn = drawParameters(new Random(1), { sizes: [3], surplus: [clients, clients], saveMs: [[800, 1000]] });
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
    const epoch = (): number => world.bucketOf(others[0] as Site, system.LOCK_BUCKET)?.acceptor?.core.epoch ?? 0;
    const before = epoch();
    await step(first, (site) => world.stop(site));
    await step(first, (site) => world.start(site));
    assert.ok(epoch() > before);
    assert.deepEqual(
      signals.map(({ aborted }) => aborted),
      others.map(() => false),
    );
  });
}
