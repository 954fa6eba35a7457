/** The intervals that are derived from `leaseMs`, and the values that the option accepts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { LEASE_MS_MIN, leaseTimes, type LeaseTimes } from '../../../../kv/coordination/leases/lease.ts';
import { startQuorate } from '../../../../kv/index.ts';
import { readLeaseMs } from '../../../../kv/node/coordination.ts';
import { badarg } from '../../../kit/errors.ts';

const RHO_MAX = 0.015;

function isSafe({ leaseMs, validMs, stopMs }: LeaseTimes, rho: number): boolean {
  return leaseMs * (1 - rho) > validMs * (1 + rho) + stopMs * (1 - rho ** 2);
}

test('the lease inequality holds for every leaseMs and a clock rate error of up to 1.5 %', () => {
  const anyLeaseMs = fc.oneof(fc.integer({ min: LEASE_MS_MIN, max: 60_000 }), fc.maxSafeNat());
  fc.assert(
    fc.property(anyLeaseMs, fc.double({ min: 0, max: RHO_MAX, noNaN: true }), (leaseMs, rho) => {
      const times = leaseTimes(Math.max(LEASE_MS_MIN, leaseMs));
      return isSafe(times, rho) && isSafe(times, RHO_MAX);
    }),
    { numRuns: 2000, examples: [[LEASE_MS_MIN, RHO_MAX]] },
  );
});

test('the lease inequality fails for a larger rate error, a later deadline or a slower stop', () => {
  const times = leaseTimes(5000);
  assert.ok(!isSafe(times, 0.02));
  assert.ok(!isSafe({ ...times, validMs: times.validMs + 50 }, RHO_MAX));
  assert.ok(!isSafe({ ...times, stopMs: times.stopMs + 50 }, RHO_MAX));
});

test('leaseMs is an integer of at least 250, and 5,000 by default', async () => {
  assert.equal(readLeaseMs('test'), 5000);
  assert.equal(readLeaseMs('test', 250), 250);
  for (const leaseMs of [249, 0, -1, 1000.5, NaN, Infinity, '5s', null] as number[]) {
    const options = {
      name: 'n1@127.0.0.1',
      cookie: 'secret',
      dataDir: null,
      bootstrap: 'new',
      logger: false,
      leaseMs,
    } as const;
    await assert.rejects(startQuorate(options), badarg({ argument: 'leaseMs' }));
  }
});
