/** Negative controls of buckets in Redis, as those of whole clusters are (../cluster/controls.ts). */
import type { ClusterControl } from '../cluster/controls.ts';

function control(
  name: string,
  rule: string,
  scenario: string,
  seedsMax: number,
  [module, from, to]: readonly [string, string, string],
): ClusterControl {
  return {
    name: `redis-${name}`,
    rule,
    scenario: `redis/${scenario}`,
    seedsMax,
    replacements: [{ module: `kv/bucket/${module}`, from, to }],
  };
}

export const REDIS_CONTROLS: readonly ClusterControl[] = [
  control('unmerged', 'a Redis server merges before it votes', 'losses', 60, [
    'redis/merging',
    'if (taken.length > 0)',
    'if (false)',
  ]),
  control('trusts-at-once', "a Redis server's files count only when too few have kept running", 'losses', 60, [
    'redis/plan',
    'if (voting.length >= q) {',
    'if (voting.length >= q && find((s) => !s.isAwake && isMember(s)).length === 0) {',
  ]),
  control('takes-others', 'a Redis server of another founding is left alone', 'rollouts', 60, [
    'redis/plan',
    'isOfOthers(one, config) ||',
    'false ||',
  ]),
  control('founding-stays', 'a founding that not all Redis servers can take is given up', 'restarts', 60, [
    'redis/plan',
    'find(isOut).length > 0',
    'false',
  ]),
  {
    seedFrom: 61,
    ...control('sweeps-one', 'the sweep goes through all Redis servers', 'losses', 60, [
      'redis/upkeep',
      'of swept.sources)',
      'of swept.sources.slice(0, 1))',
    ]),
  },
  control('own-successor', 'all Redis servers are told of the configuration that was chosen', 'losses', 60, [
    'redis/members',
    '(server) => adopt(server, next)',
    '(server, i) => adopt(server, i > 0 ? next : nextConfig(config, ids.toReversed()))',
  ]),
  control('begins-anew', 'a bucket in Redis begins anew only when all servers are empty', 'restarts', 60, [
    'redis/members',
    "server.ask('trust', id, run)",
    "server.command('DEL', `quorate:${this.#bucket}`)",
  ]),
  control('blames-any', 'nobody is advised to empty a Redis server that has only restarted', 'restarts', 60, [
    'redis/words',
    'isReplaced(one, config) ?',
    '!one.standing?.isAwake ?',
  ]),
  control('restless', 'a configuration in Redis changes only when that is of use', 'losses', 60, [
    'redis/plan',
    'next !== null || offered.length > 0',
    'true',
  ]),
  control('same-members', 'a proposer that restarts speaks with the Redis servers anew', 'restarts', 60, [
    'tree',
    'env, createMembers())',
    'env, (createMembers.made ??= createMembers()))',
  ]),
];
