/**
 * Patches that lower the limits of the library. A run has only a few keys, and virtual time does not advance while code
 * runs. Without these patches, a run would never reach the code that handles large amounts of data.
 */
import type { ModuleReplacement } from './system.ts';

/** The patch does not depend on the real value, so tuning that value needs no change here. */
const limit = (module: string, name: string, to: number): ModuleReplacement => ({
  module,
  from: `const ${name} = `,
  to: `const ${name} = ${to}; void `,
});

const wrap = (module: string, hook: string, from: string): ModuleReplacement => ({
  module,
  from,
  to: `(at.env.${hook} ?? ((registers) => registers))(${from})`,
});

export const SMALL_LIMITS: readonly ModuleReplacement[] = [
  limit('kv/storage/keys/key-table', 'CACHED_BYTES_MAX', 0),
  limit('kv/storage/keys/text-map', 'FIRST_WORDS', 8),
  limit('kv/bucket/acceptor/bound-keys', 'PLAIN_MAX', 0),
  limit('kv/bucket/acceptor/mass-expiry', 'DEFERRED_KEYS_MIN', 1),
  limit('kv/bucket/acceptor/mass-expiry', 'TICK_BYTES_MAX', 1),
  limit('kv/bucket/wire', 'REQUESTS_MAX', 1),
  limit('kv/backends/postgres/duties', 'IDLE_PURGE_MS', 3000),
  limit('kv/backends/postgres/duties', 'PURGE_MS', 200),
  limit('kv/backends/postgres/exchange', 'HINTED_BATCHES_MAX', 3),
  limit('kv/backends/postgres/exchange', 'RETENTION', 1_000_000),
  limit('kv/backends/postgres/exchange', 'WRITER_RETENTION', 20_000_000),
  limit('kv/backends/postgres/functions', 'BATCHES_PER_LAP', 4),
  limit('kv/backends/redis/scripts', 'PAGE_BYTES', 200),
  limit('kv/backends/redis/scripts', 'MEMBERS_AT_ONCE', 2),
  limit('kv/backends/redis/garbage', 'SWEEP_MS', 3000),
  limit('kv/membership/transfer-server', 'PAGE_BYTES', 100),
  limit('kv/membership/transfer-client', 'KEYS_PER_QUERY', 2),
  limit('kv/membership/transfer-client', 'FEW_CHANGES', 0),
  limit('kv/storage/journal', 'WASTE_BYTES_MIN', 1000),
  limit('kv/storage/checkpoint', 'BATCH_BYTES_MIN', 200),
  limit('kv/coordination/lock-server/local-queue', 'QUEUED_MAX', 2),
  limit('kv/coordination/lock-server/lock-table', 'OPERATIONS_MAX', 3),
  limit('kv/coordination/lock-server/server', 'SWEEP_AFTER_MS', 1000),
  limit('kv/coordination/leases/lease-watcher', 'DISCOVER_MS', 2000),
  limit('kv/shards/log-format', 'SLOTS', 8),
  limit('kv/shards/log-format', 'ENTRY_BYTES', 3000),
  limit('kv/shards/applier', 'ROWS_MAX', 60),
  limit('kv/shards/applier', 'ROWS_PER_BATCH', 24),
  limit('kv/shards/applier', 'WRITES_AT_ONCE', 12),
  limit('kv/shards/owned-rows', 'GROUP_BYTES', 2000),
  limit('kv/shards/owned-rows', 'IDLE_MS', 700),
  limit('kv/shards/stored-rows', 'VERSIONS_BYTES', 1800),
  limit('kv/shards/unapplied-rows', 'PAGE_BYTES', 600),
  limit('kv/shards/unapplied-rows', 'UNSORTED_MAX', 3),
  limit('kv/shards/unapplied-rows', 'UNUSED_MAX', 12),
  limit('kv/shards/pages', 'ROWS_PER_PAGE', 5),
  limit('kv/shards/mailboxes', 'ENTRIES_PER_PAGE', 4),
  limit('kv/actors/storage/record', 'LOADED_MAX', 2),
  limit('kv/actors/storage/shard-record', 'LOADED_MAX', 1),
  limit('kv/actors/messages/courier', 'BATCH_MAX', 3),
  limit('kv/actors/messages/courier', 'ACKNOWLEDGE_MS', 200),
  limit('kv/actors/messages/deliverer', 'MESSAGES_PER_STEP', 3),
  limit('kv/actors/messages/intake', 'LOADED_AHEAD', 2),
  limit('kv/actors/messages/outbox', 'BYTES_MAX', 6000),
  limit('kv/actors/messages/tasks', 'RUNNING_MAX', 2),
  limit('kv/actors/hosting/placement', 'MOVE_MS', 200),
  limit('kv/actors/hosting/engine', 'AFTER_CRASH_MS', 100),
  limit('kv/actors/timers/cleanup', 'ROWS_PER_PAGE', 5),
  limit('kv/actors/client/events', 'EVENTS_PER_READ', 4),
  // A run can put unreliable-registers.ts between the registers and their users.
  wrap('kv/node/coordination', 'wrapServerRegisters', 'new PaxosRegisters(at, LOCK_BUCKET)'),
  wrap(
    'kv/coordination/registers',
    'wrapThreadRegisters',
    'new ThreadRegisters(at, LOCK_BUCKET, () => noServiceError(at))',
  ),
  // A run can tell whether a host has ended, and whether its lease is still valid.
  {
    module: 'kv/actors/hosting/host',
    from: 'this.hold = hold;',
    to: 'this.hold = hold; this.at.env.onHostJoined?.(this);',
  },
  // A run can use the simulated database of ../postgres/database.ts.
  {
    module: 'kv/node/instances/service',
    from: 'await connectToPostgres(',
    to: 'host.env.connectPostgres ?? await connectToPostgres(',
  },
  // Time-sliced work does one step per slice, and pauses long enough for a message to arrive between two slices.
  { module: 'kv/servers/time-slicing', from: 'this.#leftMs -= nowMs - beforeMs;', to: 'this.#leftMs = 0;' },
  {
    module: 'kv/servers/time-slicing',
    from: 'this.#env.yieldTurn(',
    to: '((work) => this.#env.setTimer(1, work, true))(',
  },
];
