/**
 * Reads the regression seeds in `test/sim/seeds.txt`. Each line is `SCENARIO SEED [SETTINGS]`, and `#` starts a
 * comment. `npm run sim -- all` and the tests run these seeds.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../../scripts/repository.ts';
import { readKnobs, UsageError } from './options.ts';
import type { Knobs } from '../scenario.ts';

export interface RegressionSeed {
  readonly scenario: string;
  readonly seed: number;
  readonly knobs: Knobs;
}

export const SEEDS_FILE = 'test/sim/seeds.txt';

export function readRegressionSeeds(): readonly RegressionSeed[] {
  return parseRegressionSeeds(readFileSync(join(repositoryRoot, SEEDS_FILE), 'utf8'));
}

export function parseRegressionSeeds(text: string): readonly RegressionSeed[] {
  const known: RegressionSeed[] = [];
  for (const line of text.split('\n')) {
    const [scenario = '', seed = '', settings] = line.replace(/#.*/, '').trim().split(/\s+/);
    if (scenario === '') continue;
    if (!/^\d+$/.test(seed))
      throw new UsageError(`Invalid line in ${SEEDS_FILE}: '${line}'. Use 'SCENARIO SEED [SETTINGS]'.`);
    known.push({ scenario, seed: Number(seed), knobs: settings === undefined ? {} : readKnobs(settings) });
  }
  return known;
}
