/** Checks that the core simulation passes with all rules, and finds a violation when a control disables a rule. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CONTROLS } from './controls/index.ts';
import { loadCores } from './cores.ts';
import { isLinearizable } from './linearizable.ts';
import { CORE_SCENARIOS } from './core-scenarios.ts';
import { readRegressionSeeds } from './cli/regression-seeds.ts';
import { scriptFor } from './directed/index.ts';
import { findScenarios } from './scenarios.ts';
import { firstViolation } from './whole-nodes.ts';
import type { Scenario } from './scenario.ts';
import type { Replacement } from './cores.ts';
import type { HistoryOperation, Value } from './linearizable.ts';
import { isSoak, times } from '../kit/soak.ts';

/** The default number of seeds. In the soak tier, the scenarios that draw all of their parameters use `MORE_SEEDS`. */
const SEEDS = times(60);
const MORE_SEEDS: Readonly<Record<string, number>> = {
  everything: 300,
  'one-configuration': 300,
  lifetimes: 150,
  forgetting: 150,
  transfers: 300,
};

function scenarioNamed(name: string): Scenario {
  const [scenario] = findScenarios(name);
  assert.ok(scenario !== undefined, name);
  return scenario;
}

describe('the simulation of the cores', () => {
  for (const scenario of CORE_SCENARIOS) {
    const seeds = isSoak ? (MORE_SEEDS[scenario.name] ?? SEEDS) : SEEDS;
    if (scenario.mustFail) {
      it(`finds a violation in the deliberately broken scenario ${scenario.name}: ${scenario.about}`, async () => {
        assert.notEqual(await firstViolation(scenario, 60), null);
      });
    } else {
      it(`holds every invariant in ${seeds} seeds of ${scenario.name}: ${scenario.about}`, async () => {
        assert.equal(await firstViolation(scenario, seeds), null);
      });
    }
  }

  it('passes the regression seeds in seeds.txt', async () => {
    // The seeds of cluster scenarios are slow, so only the soak tier runs them.
    const known = readRegressionSeeds().filter(({ scenario }) => isSoak || !scenario.startsWith('cluster/'));
    assert.ok(known.length > 0);
    for (const { scenario, seed, knobs } of known) {
      const report = await scenarioNamed(scenario).run(seed, { print: null, knobs });
      assert.equal(report.violation, null, `${scenario} ${seed}`);
    }
  });
});

describe('a negative control', () => {
  for (const { name, rule, seeds } of CONTROLS) {
    if (seeds === undefined || (seeds.most > 100 && !isSoak)) continue;
    it(`causes a violation within ${seeds.most} seeds by disabling the rule: ${rule}`, async () => {
      assert.notEqual(await firstViolation(scenarioNamed(seeds.scenario), seeds.most, name), null);
    });
  }

  it('has a unique name, and is caught by seeds or by a script', () => {
    for (const { name, seeds } of CONTROLS) assert.ok(seeds !== undefined || scriptFor(name) !== undefined, name);
    assert.equal(new Set(CONTROLS.map(({ name }) => name)).size, CONTROLS.length);
  });

  it('fails to load if the text that it replaces is no longer in the code', async () => {
    const stale: Replacement = { module: 'decide', from: 'no such text', to: '' };
    await assert.rejects(loadCores([stale]), /occurs 0 times/);
  });
});

describe('the linearizability checker', () => {
  const operation = (
    id: number,
    kind: HistoryOperation['kind'],
    calledAt: number,
    answeredAt: number,
    result: Value | undefined,
    target = -1,
  ): HistoryOperation => ({ id, kind, target, calledAt, answeredAt, result });

  it('accepts overlapping operations that have a valid order', () => {
    const history = [operation(1, 'put', 1, 6, [1]), operation(2, 'put', 2, 5, [1]), operation(3, 'read', 3, 4, null)];
    assert.equal(isLinearizable(history), true);
  });

  it('lets an erase take effect after a put that began later', () => {
    const history = [
      operation(-1, 'erase', 1, 6, null, 1),
      operation(1, 'put', 2, 3, [1]),
      operation(2, 'read', 4, 5, null),
    ];
    assert.equal(isLinearizable(history), true);
    assert.equal(isLinearizable(history.slice(1)), false);
  });

  it('rejects a stale read', () => {
    const history = [operation(1, 'put', 1, 2, [1]), operation(2, 'read', 3, 4, null)];
    assert.equal(isLinearizable(history), false);
  });

  it('rejects a change that was applied twice, and a put that appears in two incarnations', () => {
    assert.equal(isLinearizable([operation(1, 'change', 1, 2, [1, 1])]), false);
    const history = [
      operation(1, 'put', 1, Infinity, undefined),
      operation(2, 'read', 2, 3, [1]),
      operation(-1, 'erase', 4, Infinity, undefined, 1),
      operation(3, 'read', 5, 6, null),
      operation(4, 'read', 7, 8, [1]),
    ];
    assert.equal(isLinearizable(history), false);
    assert.equal(isLinearizable(history.slice(0, 4)), true);
  });

  it('lets an operation without a result take effect late or never', () => {
    const lost = operation(1, 'put', 1, Infinity, undefined);
    assert.equal(isLinearizable([lost, operation(2, 'read', 2, 3, null)]), true);
    const late = [lost, operation(2, 'read', 2, 3, null), operation(3, 'read', 4, 5, [1])];
    assert.equal(isLinearizable(late), true);
  });
});
