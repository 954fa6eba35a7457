/** The list of all scenarios and subcommands that `npm run sim` can run. */
import { CLUSTER_SCENARIOS } from './cluster/scenarios.ts';
import { CORE_SCENARIOS } from './core-scenarios.ts';
import { EXHAUSTIVE_COMMAND } from './exhaustive/main.ts';
import { REDIS_SCENARIOS } from './redis/scenarios.ts';
import type { Command, Scenario } from './scenario.ts';

export const SCENARIOS: readonly Scenario[] = [...CORE_SCENARIOS, ...CLUSTER_SCENARIOS, ...REDIS_SCENARIOS];

export const COMMANDS: readonly Command[] = [EXHAUSTIVE_COMMAND];

/**
 * Returns the scenario with this name and the scenarios in the group `name/`. The name `all` matches every scenario.
 */
export function findScenarios(name: string): readonly Scenario[] {
  if (name === 'all') return SCENARIOS;
  const prefix = name.endsWith('/') ? name : `${name}/`;
  return SCENARIOS.filter((scenario) => scenario.name === name || scenario.name.startsWith(prefix));
}
