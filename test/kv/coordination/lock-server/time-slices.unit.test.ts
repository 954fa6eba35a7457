/** The lock table shares its thread with the timer that renews the lease. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MISSING, type Registers } from '../../../../kv/backends/registers.ts';
import type { LeaseWatcher } from '../../../../kv/coordination/leases/lease-watcher.ts';
import type { OwnLease } from '../../../../kv/coordination/leases/own-lease.ts';
import { LockTable } from '../../../../kv/coordination/lock-server/lock-table.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { LocalNode } from '../../../../runtime/index.ts';

test('requests whose writes need no I/O are spread over many event loop turns', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  const stopped = new AbortController();
  t.after(() => (stopped.abort(), node.stop()));
  let nowMs = 0;
  const registers: Partial<Registers> = {
    change: (_key, change) => {
      nowMs += 1;
      return Promise.resolve({ isWritten: true, current: { bytes: change(MISSING) as string, version: nowMs } });
    },
    read: () => new Promise(() => undefined),
    onChange: () => () => undefined,
  };
  const lease = { current: () => 'lease', request: () => undefined } as unknown as OwnLease;
  const leases = { status: () => 'live' } as unknown as LeaseWatcher;
  const table = new LockTable(registers as Registers, { ...realEnv, now: () => nowMs }, lease, leases, stopped.signal);
  const pid = node.spawn(() => undefined);
  const spec = { lockKind: 'lock', owner: null, permits: 1, mode: 'wait', data: null, timeoutMs: Infinity } as const;
  let granted = 0;
  for (let i = 0; i < 200; i++)
    table.acquire({ ...spec, key: `key ${i}`, isFenced: false, isNested: false }, pid, () => (granted += 1));
  while (granted < 200) {
    const before = nowMs;
    await nextTurn();
    assert.ok(nowMs - before <= 10, `one turn took ${nowMs - before} ms`);
  }
});
