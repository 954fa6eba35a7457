/** Finds a seed with which a negative control causes the violation that is expected of it. */
import type { Scenario } from '../scenario.ts';
import type { Catch } from './control-catches.ts';

/** The bound of the search after a seed has shifted. */
export const SEEDS_MAX = 1000;

/** Returns the source of control-catches.ts with another seed for one control. */
export function withSeed(source: string, name: string, seed: number): string {
  return source.replace(new RegExp(`(?<=^  '?${name}'?: by\\(\\s*)\\d+`, 'm'), String(seed));
}

/** Tries the remembered seed, and then the seeds from 1 to `seedsMax`. Resolves to null if none shows the violation. */
export async function findCatchingSeed(
  scenario: Pick<Scenario, 'run'>,
  off: string,
  expected: Catch,
  seedsMax: number,
): Promise<number | null> {
  for (const seed of new Set([expected.seed, ...Array.from({ length: seedsMax }, (_, i) => i + 1)])) {
    const { violation } = await scenario.run(seed, { print: null, off });
    if (violation !== null && expected.violation.test(violation)) return seed;
  }
  return null;
}
