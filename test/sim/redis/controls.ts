/** Negative controls of Redis mode. They work like those of whole clusters (../cluster/controls.ts). */
import type { ClusterControl } from '../cluster/controls.ts';

type Patch = readonly [module: string, from: string, to: string];

function control(name: string, rule: string, scenario: string, ...patches: Patch[]): ClusterControl {
  const replacements = patches.map(([module, from, to]) => ({ module: `kv/backends/redis/${module}`, from, to }));
  return { name: `redis-${name}`, rule, scenario: `redis/${scenario}`, replacements };
}

export const REDIS_CONTROLS: readonly ClusterControl[] = [
  control('no-transfer', 'a Redis server gets a state transfer before it votes', 'losses', [
    'transfer',
    '[lowWater, ...pairs]',
    '[lowWater]',
  ]),
  control('shrinks-without-transfer', 'a removal that lowers r transfers state to every Redis server', 'resizes', [
    'config',
    'transferQuorum(next) < transferQuorum(config)',
    'false',
  ]),
  control(
    'trusts-at-once',
    "a restarted Redis server's files count only if there is no quorum without it",
    'losses',
    ['plan', 'survey.hasQuorum ?', "survey.hasQuorum && survey.withRole('restarted').length === 0 ?"],
    // The detection of stale files would otherwise make up for the missing rule.
    ['plan', '!stale.includes(name)', 'true'],
  ),
  control('follows-foreign', 'an instance with one wrong URL does not join another Redis store', 'wrong-urls', [
    'plan',
    '.length > seeds.length / 2',
    '.length > 0',
  ]),
  control('bootstrap-stays', 'a bootstrap that a Redis server can no longer join is abandoned', 'restarts', [
    'plan',
    'used.length > 0',
    'false',
  ]),
  control('sweeps-one', 'garbage collection covers all Redis servers', 'restarts', [
    'garbage',
    'of acceptors)',
    'of acceptors.slice(0, 1))',
  ]),
  control('own-successor', 'Redis servers adopt the configuration that was chosen', 'resizes', [
    'proposer',
    'JSON.parse(settled.result)',
    'proposal',
  ]),
  control('restarts-empty', 'a Redis store restarts empty only when all servers are empty', 'restarts', [
    'scripts',
    "redis.call('HSET', HASH, 'run', run)",
    "redis.call('DEL', HASH)",
  ]),
  control('restless', 'a Redis configuration changes only when there is a reason', 'losses', [
    'plan',
    'return isProposed ?',
    'return true ?',
  ]),
  control('lists-one', 'a page merges the indexes of a quorum of the Redis servers', 'restarts', [
    'key-index',
    'firstOf(requests, quorumSize(size))',
    'firstOf(requests, 1)',
  ]),
  control('lists-past-cut', 'a page ends where the shortest reply of a Redis server was cut', 'restarts', [
    'key-index',
    'compare(member, end) <= 0',
    'true',
  ]),
  control('lists-partial-index', 'a Redis server answers for a page only from a whole index', 'indexes', [
    'scripts',
    "if not isVoter or indexState() ~= '${INDEX_BUILT}' then",
    'if not isVoter then',
  ]),
  control(
    'transfer-unindexed',
    'a state transfer adds its keys to the index of the Redis server',
    'losses',
    ['scripts', 'reindex(field, ARGV[i + 2], source)', ''],
    ['scripts', 'reindex(field, ARGV[i + 2], entry)', ''],
  ),
];
