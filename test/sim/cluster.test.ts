/** Whole clusters under virtual time: they hold, and a seed decides everything. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { compareTwice } from './cli/recording.ts';
import { CLUSTER_CONTROLS } from './cluster/controls.ts';
import { createClusterScenario, CLUSTER_SCENARIOS } from './cluster/scenarios.ts';
import { loadSystem } from './cluster/system.ts';
import { REDIS_SCENARIOS } from './redis/scenarios.ts';
import type { Scenario } from './scenario.ts';
import { isThorough, unlessThorough } from '../kit/thorough.ts';

/** More on demand: `npm run sim -- cluster --seeds 1000`. */
const SEEDS = isThorough ? 24 : 2;
/**
 * Controls that take more are run on demand: `npm run sim -- cluster/founders --off record-saved-late --seeds 1000`.
 */
const SEEDS_OF_CONTROLS = 60;

const SCENARIOS = [...CLUSTER_SCENARIOS, ...REDIS_SCENARIOS];

async function firstViolation(scenario: Scenario, seeds: number, off?: string): Promise<string | null> {
  for (let seed = 1; seed <= seeds; seed++) {
    const { violation, parameters } = await scenario.run(seed, { print: null, ...(off === undefined ? {} : { off }) });
    if (violation !== null) return `seed ${seed}: ${violation}\n${parameters}`;
  }
  return null;
}

describe('a cluster of whole nodes', () => {
  for (const scenario of SCENARIOS) {
    const seeds = Math.max(1, SEEDS / (scenario.oneIn ?? 1));
    it(`holds in ${seeds} seeds of ${scenario.name}`, async () => {
      assert.equal(await firstViolation(scenario, seeds), null);
    });
  }

  const controls = CLUSTER_CONTROLS.filter(({ seedsMax }) => seedsMax <= SEEDS_OF_CONTROLS);
  for (const control of controls) {
    const isQuick = control === controls.find(({ seedsMax }) => seedsMax <= 20);
    it(
      `catches it within ${control.seedsMax} seeds of ${control.scenario} when this is off: ${control.rule}`,
      { skip: !isQuick && unlessThorough },
      async () => {
        const scenario = SCENARIOS.find(({ name }) => name === control.scenario) as Scenario;
        assert.notEqual(await firstViolation(scenario, control.seedsMax, control.name), null);
      },
    );
  }

  for (const scenario of SCENARIOS) {
    it(`has the same events for the same seed: ${scenario.name}`, { skip: unlessThorough }, async () => {
      assert.equal(await compareTwice(scenario, 17), null);
    });
  }

  it('differs at the first event that something else than the seed decides', async () => {
    const replacement = {
      module: 'kv/bucket/acceptor/upkeep',
      from: 'eraseDelayMs(config, place, key, this.#shared.env.random())',
      to: 'eraseDelayMs(config, place, key, Math.random())',
    };
    const lifetimes = CLUSTER_SCENARIOS.find(({ name }) => name === 'cluster/lifetimes') as Scenario;
    const system = loadSystem([replacement]);
    const planted = createClusterScenario('planted', '', { bound: [1], puts: [1] }, () => system);
    assert.notEqual(await compareTwice(planted, 17), null);
    assert.equal(await compareTwice(lifetimes, 17), null);
  });
});
