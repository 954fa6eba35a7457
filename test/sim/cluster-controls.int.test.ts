/** Checks that the cluster simulation finds the expected violation when a negative control disables a rule. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isSoak } from '../kit/soak.ts';
import { CATCHES, type Catch } from './cluster/control-catches.ts';
import { findCatchingSeed, SEEDS_MAX, withSeed } from './cluster/control-search.ts';
import { CLUSTER_CONTROLS, type ClusterControl } from './cluster/controls.ts';
import { SMALL_LIMITS } from './cluster/small-limits.ts';
import { patchedModules } from './cluster/system.ts';
import type { Scenario, ScenarioReport } from './scenario.ts';
import { SCENARIOS } from './scenarios.ts';

/** So few seeds catch this control that it is run by hand: `npm run sim -- SCENARIO --off NAME --seeds 1000`. */
const MANUAL = 'disputes-stand';
/** One control of Paxos mode. The controls of actors each take 10 to 30 s. */
const QUICK = ['votes-unsaved'];
/** The controls that also run outside of the soak tier: `QUICK`, and the numbered rules of Postgres mode. */
const isQuick = ({ name, rule }: ClusterControl): boolean =>
  QUICK.includes(name) || (name.startsWith('postgres-') && /^\d/.test(rule));

describe('the negative controls of the cluster simulation', () => {
  it('patch text that occurs once in the library', () => {
    for (const { replacements } of CLUSTER_CONTROLS)
      assert.ok(patchedModules([...replacements, ...SMALL_LIMITS]).size > 0);
  });

  it('each have an expected violation', () => {
    const names = CLUSTER_CONTROLS.map(({ name }) => name).filter((name) => name !== MANUAL);
    assert.deepEqual(Object.keys(CATCHES).toSorted(), names.toSorted());
  });

  for (const control of CLUSTER_CONTROLS) {
    const { name, scenario, rule } = control;
    if (isSoak ? name === MANUAL : !isQuick(control)) continue;
    it(`${name} is caught in ${scenario}: ${rule}`, async (t) => {
      const expected = CATCHES[name] as Catch;
      const found = SCENARIOS.find((one) => one.name === scenario) as Scenario;
      const seed = await findCatchingSeed(found, name, expected, SEEDS_MAX);
      assert.ok(seed !== null, `None of ${SEEDS_MAX} seeds causes a violation that matches ${expected.violation}.`);
      if (seed !== expected.seed) t.diagnostic(`To record seed ${seed}, run npm run sim -- catches ${name}.`);
    });
  }
});

describe('the search for a seed that catches a control', () => {
  const violations: Record<number, string> = { 2: 'a timeout', 4: 'two holders', 9: 'two holders' };
  const scenario = { run: async (seed: number) => ({ violation: violations[seed] ?? null }) as ScenarioReport };
  const search = (seed: number, seedsMax: number): Promise<number | null> =>
    findCatchingSeed(scenario, 'control', { seed, violation: /two holders/ }, seedsMax);

  it('tries the remembered seed first', async () => {
    assert.equal(await search(9, 5), 9);
  });

  it('goes on after a shifted seed, and ignores other violations', async () => {
    assert.equal(await search(7, 5), 4);
  });

  it('records the seed of one control', () => {
    const sourceOf = (seed: number): string => `  'log-a-b': by(1, A),\n  'a-b': by(${seed}, B),\n`;
    assert.equal(withSeed(sourceOf(2), 'a-b', 30), sourceOf(30));
  });

  it('ends at its bound', async () => {
    assert.equal(await search(2, 3), null);
  });
});
