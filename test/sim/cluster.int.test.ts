/** Checks that simulated clusters keep their invariants, and that a run depends only on its seed. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { compareTwice } from './cli/recording.ts';
import { readRegressionSeeds } from './cli/regression-seeds.ts';
import { createClusterScenario, CLUSTER_SCENARIOS } from './cluster/scenarios.ts';
import { loadSystem } from './cluster/system.ts';
import { firstViolation, SCENARIOS } from './scenarios.ts';
import type { Scenario } from './scenario.ts';
import { isSoak, unlessSoak } from '../kit/soak.ts';

/** The number of seeds per scenario. For a longer run, use `npm run sim -- cluster --seeds 1000`. */
const SEEDS = isSoak ? 2 : 1;
/** A scenario of each workload and backend. The soak tier runs all scenarios. */
const QUICK =
  /^(?:protocol|postgres\/|redis\/restarts|cluster\/(?:partitioning|restarts|replacing|lifetimes|combining|actors\/postgres|locks\/faults|jobs\/limits)$)/;

describe('a simulated cluster', () => {
  for (const scenario of SCENARIOS) {
    const seeds = Math.max(1, SEEDS / (scenario.oneIn ?? 1));
    const skip = !QUICK.test(scenario.name) && unlessSoak;
    it(`keeps every invariant in ${seeds} seeds of ${scenario.name}`, { skip }, async () => {
      assert.equal(await firstViolation(scenario, seeds), null);
    });
  }

  for (const scenario of SCENARIOS) {
    it(`has the same events for the same seed: ${scenario.name}`, { skip: unlessSoak }, async () => {
      assert.equal(await compareTwice(scenario, 17), null);
    });
  }

  it('passes the regression seeds in seeds.txt', async () => {
    // The seeds of cluster scenarios are slow, so only the soak tier runs them.
    const known = readRegressionSeeds().filter(({ scenario }) => isSoak || !scenario.startsWith('cluster/'));
    assert.ok(known.length > 0);
    for (const { scenario, seed, knobs } of known) {
      const report = await SCENARIOS.find(({ name }) => name === scenario)?.run(seed, { print: null, knobs });
      assert.equal(report?.violation, null, `${scenario} ${seed}`);
    }
  });

  it('has different events for the same seed if the library calls Math.random', { skip: unlessSoak }, async () => {
    const replacement = {
      module: 'kv/bucket/acceptor/maintenance',
      from: 'eraseDelayMs(config, memberIndex, key, this.#shared.env.random())',
      to: 'eraseDelayMs(config, memberIndex, key, Math.random())',
    };
    const lifetimes = CLUSTER_SCENARIOS.find(({ name }) => name === 'cluster/lifetimes') as Scenario;
    const system = loadSystem([replacement]);
    const planted = createClusterScenario('planted', '', { bound: [1], puts: [1] }, () => system);
    assert.notEqual(await compareTwice(planted, 17), null);
    assert.equal(await compareTwice(lifetimes, 17), null);
  });
});
