/** Tests the parts of the simulator's CLI: option parsing, recordings and the shrinking of failing runs. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { describeKnobs, readKnobs, readOptions, UsageError } from './cli/options.ts';
import { compareTwice } from './cli/recording.ts';
import { shrink } from './cli/shrink.ts';
import { WALK_SCENARIO } from './directed/scenario.ts';
import { findScenarios, SCENARIOS } from './scenarios.ts';
import type { Knobs, Scenario, ScenarioReport } from './scenario.ts';

const report = (violation: string | null): ScenarioReport => {
  return { violation, parameters: 'none', counts: {}, events: 3, digest: '0' };
};

/** Creates a scenario that prints three events. `line` returns the second event. */
function printing(line: () => string): Scenario {
  return {
    name: 'test/printing',
    about: 'for a test',
    run: (_seed, { print }) => {
      for (const one of ['begin', line(), 'end']) print?.(one);
      return Promise.resolve(report(null));
    },
  };
}

describe('the command line of the simulator', () => {
  it('parses a scenario name with an optional mode and seed, and rejects invalid options', () => {
    const { name, mode, seed } = readOptions(['cluster/restarts', 'record', '7']);
    assert.deepEqual([name, mode, seed], ['cluster/restarts', 'record', 7]);
    assert.deepEqual([readOptions(['all', '9']).mode, readOptions(['all', '9']).seed], ['void', 9]);
    assert.throws(() => readOptions(['all', 'rewind']), UsageError);
    assert.throws(() => readOptions(['all', '--seeds', 'many']), UsageError);
    assert.throws(() => readOptions(['all', '--no-such-option']), UsageError);
  });

  it('prints settings in the format that it parses', () => {
    const knobs: Knobs = { loss: 0.25, op3: 0, op4: 0, op5: 0, op9: 0, op10: 1, keys: 1 };
    assert.equal(describeKnobs(knobs), 'keys=1,loss=0.25,op3-5=0,op9=0,op10=1');
    assert.deepEqual(readKnobs(describeKnobs(knobs)), knobs);
    assert.throws(() => readKnobs('loss'), UsageError);
  });

  it('finds scenarios by name, by group and with "all"', () => {
    assert.equal(findScenarios('all'), SCENARIOS);
    assert.deepEqual(findScenarios('no such scenario'), []);
    for (const scenario of SCENARIOS) assert.ok(findScenarios(scenario.name).includes(scenario));
    assert.equal(new Set(SCENARIOS.map(({ name }) => name)).size, SCENARIOS.length);
  });
});

describe('a recording', () => {
  it('has the same events when it is replayed', async () => {
    assert.equal(await compareTwice(WALK_SCENARIO, 17), null);
  });

  it('reports the first event that does not depend on the seed alone', async () => {
    let runs = 0;
    const difference = await compareTwice(
      printing(() => `run ${++runs}`),
      1,
    );
    assert.deepEqual(difference, { event: 2, recorded: 'run 1', now: 'run 2' });
  });
});

describe('a failing run', () => {
  it('is shrunk to the settings that it needs to fail', async () => {
    const drawn: Knobs = {
      loss: 0.3,
      delay: 15,
      ...Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`op${i}`, 1])),
    };
    const scenario: Scenario = {
      name: 'test/failing',
      about: 'fails when operations 3 and 17 are there and the delay is 5 or more',
      knobs: () => drawn,
      run: (_seed, { knobs = {} }) => {
        const { op3, op17, delay } = { ...drawn, ...knobs };
        return Promise.resolve(report(op3 === 1 && op17 === 1 && (delay ?? 0) >= 5 ? 'broken' : null));
      },
    };
    const found = { knobs: {}, off: null, report: report('broken') };
    const { knobs } = await shrink(scenario, 1, found);
    const left = Object.entries({ ...drawn, ...knobs }).filter(([, value]) => value !== 0);
    assert.deepEqual(left.sort(), [
      ['delay', 5],
      ['op17', 1],
      ['op3', 1],
    ]);
  });
});
