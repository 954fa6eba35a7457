/** Finds a seed with which a negative control causes the violation that is expected of it. */
import type { Scenario } from '../scenario.ts';
import type { Catch } from './control-catches.ts';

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
