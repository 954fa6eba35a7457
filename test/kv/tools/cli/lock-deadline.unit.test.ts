/** When `quorate lock` signals its child, and how long the child has until SIGKILL. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { endBeforeExpiry } from '../../../../kv/tools/cli/lock-command.ts';
import { realEnv, type Env } from '../../../../runtime/env.ts';

interface Moment {
  /** The time that has passed on the monotonic clock and, unless it is given too, on the system clock. */
  readonly afterMs: number;
  readonly systemMs?: number;
  /** What the hold reports at the next poll. Without it, the hold is lost before that poll. */
  readonly remainingMs?: number;
}

/**
 * Returns the child's grace period at that moment, or null if the child was not signaled. The lease is 5 s, and the
 * hold has 4 s left at the start.
 */
function graceAt({ afterMs, systemMs = afterMs, remainingMs }: Moment): number | null {
  let [isLater, poll] = [false, (): void => undefined];
  const graces: number[] = [];
  const env: Env = {
    ...realEnv,
    now: () => (isLater ? afterMs : 0),
    machineTime: () => (isLater ? systemMs : 0),
    setTimer: (_ms, fn) => ((poll = fn), { cancel: () => undefined }),
  };
  const lost = new AbortController();
  const program = { end: (ms: number) => Promise.resolve(void graces.push(ms)) };
  const hold = { signal: lost.signal, remainingMs: () => (isLater ? (remainingMs ?? 0) : 4000) };
  const stopWatching = endBeforeExpiry(program, hold, 5000, env);
  isLater = true;
  if (remainingMs === undefined) lost.abort();
  poll();
  assert.equal(Number(stopWatching()), graces.length);
  return graces[0] ?? null;
}

test('the child keeps running through a stall of half the lease, just before a renewal was due', () => {
  assert.equal(graceAt({ afterMs: 3100, remainingMs: 900 }), null);
});

test('the child keeps running after a pause during which the lease was renewed', () => {
  assert.equal(graceAt({ afterMs: 10_000, remainingMs: 4000 }), null);
});

test('the grace period ends at the deadline of the hold', () => {
  assert.equal(graceAt({ afterMs: 3210, remainingMs: 790 }), 790);
  assert.equal(graceAt({ afterMs: 3700 }), 300);
  assert.equal(graceAt({ afterMs: 9000, remainingMs: 0 }), 0);
});

test('a child whose lock is taken away gets the full grace period', () => {
  assert.equal(graceAt({ afterMs: 10 }), 800);
});

test('there is no grace period after the machine was suspended beyond the deadline', () => {
  assert.equal(graceAt({ afterMs: 10, systemMs: 60_000 }), 0);
});
