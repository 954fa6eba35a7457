/** The `catches` command finds a catching seed for each negative control, and records it in control-catches.ts. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../../scripts/repository.ts';
import { CATCHES } from '../cluster/control-catches.ts';
import { findCatchingSeed, SEEDS_MAX, withSeed } from '../cluster/control-search.ts';
import { CLUSTER_CONTROLS } from '../cluster/controls.ts';
import type { Command, Scenario } from '../scenario.ts';
import { UsageError } from './options.ts';

const FILE = join(repositoryRoot, 'test/sim/cluster/control-catches.ts');

export function catchesCommand(scenarios: readonly Scenario[]): Command {
  const run = async (words: readonly string[]): Promise<number> => {
    const controls = CLUSTER_CONTROLS.filter(
      ({ name, scenario }) => words.length === 0 || words.some((word) => name === word || scenario.includes(word)),
    );
    if (controls.length === 0) throw new UsageError(`No control or scenario matches '${words.join(' ')}'.`);
    let code = 0;
    for (const { name, scenario } of controls) {
      const expected = CATCHES[name];
      if (expected === undefined) continue;
      const found = scenarios.find((one) => one.name === scenario) as Scenario;
      const seed = await findCatchingSeed(found, name, expected, SEEDS_MAX);
      console.log(`${name}: ${seed === null ? `not caught by ${SEEDS_MAX} seeds` : `seed ${seed}`}`);
      if (seed === null) code = 1;
      else if (seed !== expected.seed) writeFileSync(FILE, withSeed(readFileSync(FILE, 'utf8'), name, seed));
    }
    return code;
  };
  return { name: 'catches', about: 'records a seed that catches each control, or those of the given scenarios', run };
}
