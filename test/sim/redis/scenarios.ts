/** The simulations of buckets in Redis, by what happens to the servers. */
import { loadFor } from '../cluster/scenarios.ts';
import type { Scenario } from '../scenario.ts';
import { redisKnobs, runRedis, type RedisSpec } from './run.ts';

const WAYS = ['break', 'hold', 'holdAll', 'pause', 'refuse', 'crash'] as const;

function createScenario(name: string, about: string, given: RedisSpec): Scenario {
  const spec: RedisSpec = {
    sizes: [3, 3, 3, 5],
    busyMs: [3000, 12_000],
    operations: [30, 120],
    keys: [2, 4, 6],
    bound: [0, 0, 0.5],
    ...given,
  };
  return {
    name: `redis/${name}`,
    about,
    oneIn: 8,
    run: async (seed, options) => runRedis(await loadFor(options.off, true), spec, seed, options),
    knobs: (seed) => redisKnobs(seed, spec),
  };
}

export const REDIS_SCENARIOS: readonly Scenario[] = [
  createScenario('restarts', 'Redis servers that restart with their files, however many and whenever', {
    kinds: ['restart', 'restart', 'restart', 'restart', 'blackout', ...WAYS],
    faults: { freeze: [0, 2], skew: [0, 1], kill: [0, 2] },
  }),
  createScenario(
    'losses',
    'Redis servers that are emptied, restored or cloned, as far as the others can make up for it',
    {
      kinds: ['flush', 'flush', 'lose', 'backup', 'clone', 'restart', 'restart', 'restart', 'blackout', ...WAYS],
      faults: { freeze: [0, 2] },
    },
  ),
  createScenario('rollouts', 'clients that name a new Redis server in the place of another, or a wrong one', {
    kinds: ['replace', 'replace', 'misname', 'misname', 'flush', 'restart', 'restart', 'restart', ...WAYS],
  }),
  createScenario(
    'onlookers',
    'clients that list and watch keys, while Redis servers are late, restart and are emptied',
    {
      hasOnlookers: true,
      sizes: [3],
      operations: [0, 0],
      busyMs: [2000, 4000],
      kinds: ['restart', 'flush', ...WAYS],
      faults: { kill: [0, 2] },
    },
  ),
  createScenario('ruin', 'Redis servers of which too many are emptied, or all: the bucket stops or begins anew', {
    kinds: ['flushAll', 'flushAll', 'flush', 'lose', 'restart', 'restart', 'replace', 'misname', ...WAYS],
    faults: { freeze: [0, 2] },
    mayStop: true,
  }),
];
