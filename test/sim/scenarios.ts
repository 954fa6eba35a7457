/** The list of all scenarios and subcommands that `npm run sim` can run. */
import { catchesCommand } from './cli/catches.ts';
import { CLUSTER_SCENARIOS } from './cluster/scenarios.ts';
import { WALK_SCENARIO } from './directed/scenario.ts';
import { EXHAUSTIVE_COMMAND } from './exhaustive/main.ts';
import { POSTGRES_SCENARIOS } from './postgres/scenarios.ts';
import { REDIS_SCENARIOS } from './redis/scenarios.ts';
import { SHARD_SCENARIOS } from './shards/scenarios.ts';
import type { Command, Scenario } from './scenario.ts';

export const SCENARIOS: readonly Scenario[] = [
  WALK_SCENARIO,
  ...CLUSTER_SCENARIOS,
  ...POSTGRES_SCENARIOS,
  ...REDIS_SCENARIOS,
  ...SHARD_SCENARIOS,
];

export const COMMANDS: readonly Command[] = [EXHAUSTIVE_COMMAND, catchesCommand(SCENARIOS)];

/**
 * Returns the scenario with this name and the scenarios in the group `name/`. The name `all` matches every scenario.
 */
export function findScenarios(name: string): readonly Scenario[] {
  if (name === 'all') return SCENARIOS;
  const prefix = name.endsWith('/') ? name : `${name}/`;
  return SCENARIOS.filter((scenario) => scenario.name === name || scenario.name.startsWith(prefix));
}

/** Runs the first seeds of a scenario, and describes the first violation. Resolves to null if there is none. */
export async function firstViolation(scenario: Scenario, seeds: number): Promise<string | null> {
  for (let seed = 1; seed <= seeds; seed++) {
    const { violation, parameters } = await scenario.run(seed, { print: null });
    if (violation !== null) return `seed ${seed}: ${violation}\n${parameters}`;
  }
  return null;
}
