/** The simulations of Redis mode, by what happens to the servers. */
import { loadFor } from '../cluster/scenarios.ts';
import type { Scenario } from '../scenario.ts';
import { redisKnobs, runRedis, type RedisSpec } from './run.ts';

const TRANSIENT = ['break', 'delay', 'delayAll', 'pause', 'partition', 'refuse', 'crash', 'freeze'] as const;

function createScenario(name: string, about: string, spec: RedisSpec): Scenario {
  return {
    name: `redis/${name}`,
    about,
    oneIn: 8,
    run: async (seed, options) => runRedis(await loadFor(options.off, true), spec, seed, options),
    knobs: (seed) => redisKnobs(seed, spec),
  };
}

export const REDIS_SCENARIOS: readonly Scenario[] = [
  createScenario('restarts', 'any number of Redis servers restart with their files at any time', {
    kinds: ['restart', 'restart', 'restart', 'restart', 'blackout', ...TRANSIENT],
  }),
  createScenario('losses', 'a minority of the Redis servers is emptied, restored from a backup or cloned', {
    kinds: ['flush', 'flush', 'lose', 'backup', 'clone', 'restart', 'restart', 'restart', 'blackout', ...TRANSIENT],
  }),
  createScenario('resizes', 'Redis servers are added and removed while others restart or are emptied', {
    kinds: ['add', 'add', 'add', 'remove', 'remove', 'remove', 'remove', 'restart', 'flush', 'partition', ...TRANSIENT],
    sizes: [3, 4, 5, 5],
  }),
  createScenario('indexes', 'the indexes of Redis servers are built again while servers and instances fail', {
    kinds: ['unindex', 'unindex', 'unindex', 'unindex', 'restart', 'flush', ...TRANSIENT],
  }),
  createScenario('wrong-urls', 'instances start with the URL of a Redis server that holds another store', {
    kinds: ['wrongUrl', 'wrongUrl', 'wrongUrl', 'flush', 'restart', 'restart', 'blackout', ...TRANSIENT],
  }),
  createScenario('majority-lost', 'most or all Redis servers are emptied, so the store stops or restarts empty', {
    kinds: ['flushAll', 'flushAll', 'flush', 'lose', 'restart', 'restart', ...TRANSIENT],
    mayStop: true,
  }),
];
