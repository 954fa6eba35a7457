/** Checks that the cluster simulation finds a violation when a negative control disables a rule. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isSoak } from '../kit/soak.ts';
import { CLUSTER_CONTROLS } from './cluster/controls.ts';
import type { Scenario } from './scenario.ts';
import { firstViolation, SCENARIOS } from './whole-nodes.ts';

/**
 * Controls that need more seeds are run by hand: `npm run sim -- cluster/onlookers --off disputes-stand --seeds 1000`.
 */
const CONTROL_SEEDS_MAX = 60;

describe('the cluster simulation', () => {
  const controls = CLUSTER_CONTROLS.filter(({ seedsMax }) => seedsMax <= CONTROL_SEEDS_MAX);
  const quick = controls.filter(({ seedsMax }) => seedsMax <= 20).slice(0, 1);
  for (const control of isSoak ? controls : quick) {
    it(`finds a violation within ${control.seedsMax} seeds of ${control.scenario} without the rule: ${control.rule}`, async () => {
      const scenario = SCENARIOS.find(({ name }) => name === control.scenario) as Scenario;
      assert.notEqual(await firstViolation(scenario, control.seedsMax, control.name, control.seedFrom), null);
    });
  }
});
