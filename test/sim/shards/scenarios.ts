/** The simulations of kv/shards alone, on registers in memory. */
import { loadFor } from '../cluster/scenarios.ts';
import type { Scenario } from '../scenario.ts';
import { runShards } from './run.ts';
import type { ShardSpec } from './world.ts';

function createScenario(name: string, about: string, spec: ShardSpec): Scenario {
  return {
    name: `shards/${name}`,
    about,
    run: async (seed, options) => runShards(await loadFor(options.off, true), spec, seed, options),
  };
}

export const SHARD_SCENARIOS: readonly Scenario[] = [
  createScenario('takeovers', 'hosts take over the logs of hosts that are paused or still write', {
    errors: [0, 0.01, 0.05],
    stalls: [0.003, 0.01, 0.03],
    steps: [0, 5, 20, 60],
    readers: 1,
  }),
  createScenario('readers', 'rows are read through their owners and through the logs, while the logs wrap', {
    errors: [0, 0.003],
    stalls: [0, 0.001, 0.005],
    steps: [20, 200],
    readers: 6,
  }),
];
