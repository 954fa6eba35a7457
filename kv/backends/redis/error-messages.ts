/** The errors and outage reasons of Redis mode, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../../runtime/internal.ts';

export const REDIS_ERRORS = {
  // Options
  redis_too_few_urls: ['badarg', 'redis must list 3 to <limit> different servers, but it lists <count>.'],
  redis_invalid_url: ['badarg', '<argument> must be a URL such as redis://10.0.0.1:6379 or rediss://host:6380/2.'],
  redis_malformed_url: ['badarg', '<argument> (<received>) is not a valid Redis URL: <problem>.'],
  redis_client_missing: ['module_not_found', 'Redis mode needs the package redis or ioredis. Run: npm install redis'],

  // The state of one server
  redis_unsafe_setting: [
    'redis_settings',
    '<address> could lose acknowledged writes: <option> is <received>. Set it to <expected> in redis.conf, so that it survives a restart.',
  ],
  redis_not_independent: [
    'redis_settings',
    '<address> is not an independent server: <option> is <received>. Redis Cluster, Sentinel and replicas can lose acknowledged writes.',
  ],
  redis_too_old: ['redis_settings', '<address> is too old. Upgrade it to Redis 6.2 or later, or to Valkey.'],
  redis_refused: ['redis_settings', '<address> cannot be used: <why>. <detail>.'],
  redis_newer_format: [
    'redis_settings',
    '<address> holds data of a newer version of quorate. Upgrade this instance to that version.',
  ],
  redis_duplicate: [
    'redis_settings',
    '<address> leads to the same Redis process as another URL, so both would fail together. List separate servers, not databases of one. To keep data that version 0.1.0 wrote there, first move it with Cluster.addRedisServer and Cluster.removeRedisServer of that version.',
  ],
  redis_foreign_data: [
    'redis_settings',
    '<address> holds the data of another store with this namespace. Check the address, or empty the server.',
  ],
  redis_failed: ['no_quorum', '<address> is unavailable: <why>'],
  redis_full: ['no_quorum', '<address> has reached maxmemory (OOM). Delete keys, or raise maxmemory.'],
  redis_cannot_save: ['no_quorum', '<address> cannot write to its disk (MISCONF). Free disk space, and read its log.'],
  redis_silent: ['no_quorum', '<address> does not answer.'],
  redis_not_voting: ['no_quorum', '<address> is new, was restarted or lost its data, and does not vote yet.'],
  redis_rolled_back: [
    'no_quorum',
    'The store has lost recent writes, because it continues from older data on <address>. Check that redis.conf has appendonly yes.',
  ],

  // The state of the store. <detail> lists the states of the servers.
  redis_no_quorum: ['no_quorum', 'Fewer than a quorum of the Redis servers can vote. <detail>'],
  redis_writes_refused: ['no_quorum', 'Fewer than a quorum of the Redis servers accept writes. <detail>'],
  redis_bootstrapping: ['no_quorum', 'The first start needs all Redis servers. <detail>'],
  redis_recovering: ['no_quorum', 'Too many Redis servers have restarted, so recovery needs all of them. <detail>'],
  redis_urls_disagree: ['no_quorum', 'Most of the Redis URLs do not belong to one store. Check the URLs. <detail>'],
  redis_moved: [
    'no_quorum',
    'The Redis servers hold a copy of the store at <known>. Run them at those addresses, or empty them to start a new store.',
  ],
  redis_upgrade_blocked: ['no_quorum', 'The data of an earlier version cannot be upgraded yet. <detail>'],
  redis_former_running: [
    'no_quorum',
    'An earlier version of quorate is using this namespace. To upgrade, stop all instances, then start the new ones.',
  ],
  redis_majority_lost: [
    'no_quorum',
    'Too many Redis servers have lost their data. Check the addresses, or empty all servers to start an empty store. <detail>',
  ],

  // Operations
  redis_not_applied: [
    'no_quorum',
    'The Redis servers did not serve the request in time. Nothing was changed. <detail>',
  ],
  redis_unknown_outcome: [
    'unknown',
    'The Redis servers did not confirm the change. It may have taken effect. <detail>',
  ],

  // Adding and removing servers
  redis_mode_only: ['badarg', '<operation> needs a node that was started with the redis option.'],
  redis_other_credentials: [
    'badarg',
    'Instances would log in to <address> with the credentials of their first Redis URL. Use those, or first add its URL to the redis option of all instances.',
  ],
  redis_not_a_member: ['badarg', '<address> is not one of the Redis servers: <known>.'],
  redis_too_many_servers: ['badarg', 'Cannot add <address>: a store has at most <limit> Redis servers.'],
  redis_too_few_servers: ['badarg', 'Cannot remove <address>: too few servers would remain. Add another one first.'],
  redis_change_timeout: ['timeout', 'Adding or removing <address> did not finish in time, but still may. <detail>'],
} as const;

export const redisError: ErrorFactory<typeof REDIS_ERRORS> = errorFactory(REDIS_ERRORS);
