/** The lock table's view of a queue, when a reply and a hint arrive in the wrong order. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  bytesOf,
  MISSING,
  type HintListener,
  type Registers,
  type RegisterState,
} from '../../../../kv/backends/registers.ts';
import type { LeaseWatcher } from '../../../../kv/coordination/leases/lease-watcher.ts';
import type { OwnLease } from '../../../../kv/coordination/leases/own-lease.ts';
import { LockTable } from '../../../../kv/coordination/lock-server/lock-table.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { LocalNode } from '../../../../runtime/index.ts';

test('a late read of an empty queue does not report a vacancy after the next holder', async (t) => {
  const node = await LocalNode.start({ threads: 0 });
  const stopped = new AbortController();
  t.after(() => (stopped.abort(), node.stop()));
  const pid = node.spawn(() => undefined);
  const heldAt = (version: number): RegisterState => ({
    version,
    bytes: bytesOf([['lease', 1, pid, 1, false, 0, version, null]]),
  });
  const replies: ((found: RegisterState) => void)[] = [];
  let hint: HintListener = () => undefined;
  const registers: Partial<Registers> = {
    read: () => new Promise((resolve) => replies.push(resolve)),
    onChange: (_selector, listener) => ((hint = listener), () => undefined),
  };
  const [lease, leases] = [{ current: () => null } as OwnLease, { status: () => 'live' } as unknown as LeaseWatcher];
  const table = new LockTable(registers as Registers, realEnv, lease, leases, stopped.signal);
  const reply = async (found: RegisterState): Promise<void> => {
    while (replies.length === 0) await nextTurn();
    replies.shift()?.(found);
    await nextTurn();
  };
  const tokens: unknown[] = [];
  table.watchHolder('key', ({ holder }) => tokens.push(holder?.token));
  await reply(heldAt(5));
  hint(null);
  while (replies.length === 0) await nextTurn();
  hint({ key: 'key', ...heldAt(7) });
  await reply(MISSING);
  await reply(heldAt(7));
  assert.deepEqual(tokens, [5, 7]);
});
