import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ThreadLease } from '../../../../kv/coordination/lock-server/thread-lease.ts';
import type { Env } from '../../../../runtime/index.ts';

test('a renewal that has expired before the thread reads it wakes no hold', () => {
  const nowMs = 60_000;
  const env = { now: () => nowMs, systemTime: () => nowMs, setTimer: () => ({ cancel: () => undefined }) };
  const lease = new ThreadLease(env as unknown as Env, () => undefined);
  let wakeUps = 0;
  lease.add({ lose: () => assert.fail('The hold was lost.'), onRenewed: () => wakeUps++ });
  const readRenewal = (ageMs: number): void =>
    lease.onEvent({ kind: 'renewed', leaseMs: 5000, remainingMs: 4000, systemMs: nowMs - ageMs });

  for (const ageMs of [9000, 6000, 4000]) readRenewal(ageMs);
  assert.deepEqual([wakeUps, lease.remainingMs()], [0, 0]);
  readRenewal(3000);
  assert.deepEqual([wakeUps, lease.remainingMs()], [1, 1000]);
});
