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

export const SMALL_LIMITS: readonly ModuleReplacement[] = [
  limit('kv/storage/keys/key-table', 'CACHED_BYTES_MAX', '4 * 1024 * 1024', 0),
  limit('kv/storage/keys/text-map', 'FIRST_WORDS', '128', 8),
  limit('kv/bucket/acceptor/bound-keys', 'PLAIN_MAX', '16', 0),
  limit('kv/bucket/acceptor/mass-expiry', 'DEFERRED_KEYS_MIN', '1000', 1),
  limit('kv/bucket/acceptor/mass-expiry', 'TICK_BYTES_MAX', '128 * 1024', 1),
  limit('kv/bucket/wire', 'REQUESTS_MAX', '64', 1),
  limit('kv/backends/redis/scripts', 'PAGE_BYTES', '1 << 20', 200),
  limit('kv/backends/redis/garbage', 'SWEEP_MS', '120_000', 3000),
  limit('kv/membership/transfer-server', 'PAGE_BYTES', '256 * 1024', 100),
  limit('kv/membership/transfer-client', 'KEYS_PER_QUERY', '2000', 2),
  limit('kv/membership/transfer-client', 'FEW_CHANGES', '1000', 0),
  limit('kv/storage/journal', 'WASTE_BYTES_MIN', '4 * 2 ** 20', 1000),
  limit('kv/storage/checkpoint', 'BATCH_BYTES_MIN', '256 * 1024', 200),
  limit('kv/coordination/lock-server/lock-table', 'QUEUED_MAX', '200', 2),
  limit('kv/coordination/lock-server/lock-table', 'OPERATIONS_MAX', '128', 3),
  limit('kv/coordination/lock-server/server', 'SWEEP_AFTER_MS', '60_000', 1000),
  limit('kv/coordination/leases/lease-watcher', 'DISCOVER_MS', '60_000', 2000),
  // A run can put unreliable-registers.ts between the lock server and its backend.
  {
    module: 'kv/node/coordination',
    from: 'new PaxosRegisters(at, LOCK_BUCKET)',
    to: '(at.env.wrapRegisters ?? ((registers) => registers))(new PaxosRegisters(at, LOCK_BUCKET))',
  },
  // A run can use the simulated database of ../postgres/database.ts.
  {
    module: 'kv/backends/postgres/postgres',
    from: 'export async function openPostgres(url, host) {',
    to: 'export async function openPostgres(url, host) { return new PostgresBackend(host.env.connectPostgres, host);',
  },
  // Time-sliced work does one step per slice, and pauses long enough for a message to arrive between two slices.
  { module: 'kv/servers/time-slicing', from: 'this.#leftMs -= nowMs - beforeMs;', to: 'this.#leftMs = 0;' },
  {
    module: 'kv/servers/time-slicing',
    from: 'this.#env.yieldTurn(',
    to: '((work) => this.#env.setTimer(1, work, true))(',
  },
];
