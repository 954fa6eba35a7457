/** The cluster and Redis scenarios, and a helper that runs their seeds. Two test files share them. */
import { CLUSTER_SCENARIOS } from './cluster/scenarios.ts';
import { REDIS_SCENARIOS } from './redis/scenarios.ts';
import type { Scenario } from './scenario.ts';

export const SCENARIOS: readonly Scenario[] = [...CLUSTER_SCENARIOS, ...REDIS_SCENARIOS];

export async function firstViolation(
  scenario: Scenario,
  seeds: number,
  off?: string,
  from = 1,
): Promise<string | null> {
  for (let seed = from; seed < from + seeds; seed++) {
    const { violation, parameters } = await scenario.run(seed, { print: null, ...(off === undefined ? {} : { off }) });
    if (violation !== null) return `seed ${seed}: ${violation}\n${parameters}`;
  }
  return null;
}
