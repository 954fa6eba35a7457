/** Spin searches every state of the lease model. The model is safe, and it fails when any one rule is disabled. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { search, skipWithoutSpin } from './spin.ts';

type Case = readonly [description: string, definitions: string];

const SCOPES: readonly Case[] = [
  ['a lease is renewed up to five times', 'LEASES=1 WRITES=6'],
  ['the node abandons its lease and creates another', 'LEASES=2 WRITES=2'],
];

/** The model has F = 2, S = 2 and rho = 1/3, so the smallest T that satisfies the inequality is 9. */
const CONTROLS: readonly Case[] = [
  ['both sides of the inequality are equal', 'T=8'],
  ['T ignores clock drift', 'T=6'],
  ['T ignores the time that a holder needs to stop', 'T=5'],
  ['the watcher waits from when it sent its read', 'OFF=WAIT_FROM_RETURN'],
  ['the deadline counts from the reply to a renewal', 'OFF=DEADLINE_FROM_SEND'],
  ['the watcher deletes the lease without compare-and-set', 'OFF=COMPARE'],
  ['an expired lease is created again under the same id', 'OFF=FRESH_ID'],
  ['the node queues before the creation of its lease is confirmed', 'OFF=CREATE_FIRST'],
  ['a grant is delivered after the deadline', 'OFF=VALID_GRANT'],
  ['the lease is released before its holder stops', 'OFF=STOP_FIRST'],
];

const REACHED: readonly Case[] = [
  ['the rival takes over from a holder whose lease expired', 'REACH=TAKEOVER'],
  ['a renewal extends the deadline of a holder', 'REACH=RENEWED'],
  ['the node gets the lock under a new lease', 'REACH=REQUEUED'],
];

async function assertViolation(definitions: string, assertion: RegExp): Promise<void> {
  const { errors, trail } = await search('lease.pml', definitions, '-O1');
  assert.equal(errors, 1);
  assert.match(/text of failed assertion: (.*)/.exec(trail)?.[1] ?? trail, assertion);
}

describe('the model of the node lease', { skip: skipWithoutSpin() }, () => {
  for (const [description, definitions] of SCOPES) {
    it(`has one holder at a time and increasing tokens when ${description}`, async () => {
      const { errors, states, trail } = await search('lease.pml', definitions, '-O1');
      assert.equal(errors, 0, trail);
      assert.ok(states > 100_000, `the search is too small to be meaningful: ${states} states`);
    });
  }

  for (const [description, definitions] of CONTROLS) {
    it(`finds two holders if ${description}`, () => assertViolation(`${definitions} SKIP=TOKENS`, /rivalWorking/));
  }

  it('finds a decreasing token if a grant is delivered after the deadline', () =>
    assertViolation('OFF=VALID_GRANT SKIP=EXCLUSION', /lastToken/));

  for (const [description, definitions] of REACHED) {
    it(`reaches a state in which ${description}`, () => assertViolation(definitions, /^assert\(\((\w+)!=\1\)\)/));
  }
});
