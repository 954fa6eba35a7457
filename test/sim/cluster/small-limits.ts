/**
 * Patches that lower the limits of the library. A run has only a few keys, and virtual time does not advance while code
 * runs. Without these patches, a run would never reach the code that handles large amounts of data.
 */
import type { ModuleReplacement } from './system.ts';

const limit = (module: string, name: string, from: string, to: number): ModuleReplacement => ({
  module,
  from: `const ${name} = ${from};`,
  to: `const ${name} = ${to};`,
});

const wrap = (module: string, hook: string, from: string): ModuleReplacement => ({
  module,
  from,
  to: `(at.env.${hook} ?? ((registers) => registers))(${from})`,
});

export const SMALL_LIMITS: readonly ModuleReplacement[] = [
  limit('kv/storage/keys/key-table', 'CACHED_BYTES_MAX', '4 * 1024 * 1024', 0),
  limit('kv/storage/keys/text-map', 'FIRST_WORDS', '128', 8),
  limit('kv/bucket/acceptor/bound-keys', 'PLAIN_MAX', '16', 0),
  limit('kv/bucket/acceptor/mass-expiry', 'DEFERRED_KEYS_MIN', '1000', 1),
  limit('kv/bucket/acceptor/mass-expiry', 'TICK_BYTES_MAX', '128 * 1024', 1),
  limit('kv/bucket/wire', 'REQUESTS_MAX', '64', 1),
  limit('kv/backends/postgres/duties', 'IDLE_PURGE_MS', '30_000', 3000),
  limit('kv/backends/postgres/duties', 'PURGE_MS', '10_000', 200),
  limit('kv/backends/postgres/exchange', 'HINTED_BATCHES_MAX', '50', 3),
  limit('kv/backends/postgres/exchange', 'RETENTION', '60_000_000', 1_000_000),
  limit('kv/backends/postgres/exchange', 'WRITER_RETENTION', '600_000_000', 20_000_000),
  limit('kv/backends/postgres/functions', 'BATCHES_PER_LAP', '256', 4),
  limit('kv/backends/redis/scripts', 'PAGE_BYTES', '1 << 20', 200),
  limit('kv/backends/redis/scripts', 'MEMBERS_AT_ONCE', '32', 2),
  limit('kv/backends/redis/garbage', 'SWEEP_MS', '120_000', 3000),
  limit('kv/membership/transfer-server', 'PAGE_BYTES', '256 * 1024', 100),
  limit('kv/membership/transfer-client', 'KEYS_PER_QUERY', '2000', 2),
  limit('kv/membership/transfer-client', 'FEW_CHANGES', '1000', 0),
  limit('kv/storage/journal', 'WASTE_BYTES_MIN', '4 * 2 ** 20', 1000),
  limit('kv/storage/checkpoint', 'BATCH_BYTES_MIN', '256 * 1024', 200),
  limit('kv/coordination/lock-server/local-queue', 'QUEUED_MAX', '200', 2),
  limit('kv/coordination/lock-server/lock-table', 'OPERATIONS_MAX', '128', 3),
  limit('kv/coordination/lock-server/server', 'SWEEP_AFTER_MS', '60_000', 1000),
  limit('kv/coordination/leases/lease-watcher', 'DISCOVER_MS', '60_000', 2000),
  limit('kv/shards/log-format', 'SLOTS', '256', 8),
  limit('kv/shards/log-format', 'ENTRY_BYTES', '768 * 1024', 3000),
  limit('kv/shards/applier', 'ROWS_PER_BATCH', '1000', 24),
  limit('kv/shards/owned-rows', 'GROUP_BYTES', '512 * 1024', 2000),
  limit('kv/shards/owned-rows', 'IDLE_MS', '5000', 700),
  limit('kv/shards/stored-rows', 'VERSIONS_MAX', '20_000', 16),
  limit('kv/shards/unapplied-rows', 'PAGE_BYTES', '1 << 20', 600),
  limit('kv/shards/unapplied-rows', 'UNSORTED_MAX', '256', 3),
  limit('kv/shards/unapplied-rows', 'UNUSED_MAX', '4096', 12),
  limit('kv/shards/pages', 'ROWS_PER_PAGE', '256', 5),
  limit('kv/shards/mailboxes', 'ENTRIES_PER_PAGE', '256', 4),
  limit('kv/actors/storage/record', 'LOADED_MAX', '256', 2),
  limit('kv/actors/storage/shard-record', 'LOADED_MAX', '64', 1),
  limit('kv/actors/messages/courier', 'BATCH_MAX', '256', 3),
  limit('kv/actors/messages/courier', 'ACKNOWLEDGE_MS', '2000', 200),
  limit('kv/actors/messages/deliverer', 'MESSAGES_PER_STEP', '512', 3),
  limit('kv/actors/messages/intake', 'LOADED_AHEAD', '32', 2),
  limit('kv/actors/messages/outbox', 'BYTES_MAX', '4 << 20', 6000),
  limit('kv/actors/messages/tasks', 'RUNNING_MAX', '16', 2),
  limit('kv/actors/hosting/placement', 'MOVE_MS', '1000', 200),
  limit('kv/actors/hosting/engine', 'AFTER_CRASH_MS', '1000', 100),
  limit('kv/actors/timers/cleanup', 'ROWS_PER_PAGE', '500', 5),
  limit('kv/actors/events/events', 'EVENTS_PER_READ', '64', 4),
  // A run can put unreliable-registers.ts between the registers and their users.
  wrap('kv/node/coordination', 'wrapServerRegisters', 'new PaxosRegisters(at, LOCK_BUCKET)'),
  wrap(
    'kv/coordination/registers',
    'wrapThreadRegisters',
    'new ThreadRegisters(at, LOCK_BUCKET, () => noServiceError(at))',
  ),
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
