/**
 * Tests that a member that keeps voting during its state transfer does not help to choose a fast value (PROTOCOL.md,
 * 7.6).
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstConfig, nextConfig } from '../../../kv/membership/config.ts';
import { createAcceptor, stepAcceptor, type Acceptor, type AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { makeCell } from '../../../kv/paxos/change.ts';
import { adopt, applyTransfer } from '../../../kv/paxos/transfer.ts';

const members = ['a', 'b', 'c'].map((id) => ({ id, name: id }));
const config = nextConfig(firstConfig('test', 3, members, 'memory'), { kind: 'remove', id: 'c' });
const ballot = { epoch: config.epoch, round: 1, proposer: 1 };
const fast = makeCell({ live: true, value: 'y', bind: null }, null, ballot);

function member(id: string, syncedEpoch: number): Acceptor {
  const acceptor = createAcceptor({ id, name: id }, false);
  adopt(acceptor, config, syncedEpoch);
  return acceptor;
}

/** Offers the fast value and returns the kinds of the replies. */
function offer(acceptor: Acceptor): string[] {
  const effects: AcceptorEffect[] = [];
  stepAcceptor(acceptor, { kind: 'prepare', epoch: config.epoch, key: 'k', ballot, fast }, effects);
  return effects.flatMap((effect) => (effect.kind === 'reply' ? [effect.message.kind] : []));
}

describe('a fast value that is offered during a state transfer', () => {
  it('is not accepted, and gets only a promise', () => {
    const incomplete = member('a', 1);
    assert.deepEqual(offer(incomplete), ['promise']);
    assert.equal(incomplete.keys.get('k')?.cell, null);
  });

  it('gets only a promise even if the member has inherited that value', () => {
    const [incomplete, complete] = [member('a', 1), member('b', 2)];
    assert.deepEqual(offer(complete), ['taken']);
    applyTransfer(incomplete, config, [{ lowWater: complete.lowWater, entries: complete.keys }]);
    assert.equal(incomplete.keys.get('k')?.cell, fast);
    assert.deepEqual(offer(incomplete), ['promise']);
  });
});
