/** Feeds handwritten events to the checker of the invariants, to show that it detects violations. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstConfig } from '../../kv/membership/config.ts';
import { createAcceptor } from '../../kv/paxos/acceptor.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import { makeCell, NOTHING_HELD } from '../../kv/paxos/change.ts';
import { Invariants, Violation } from './invariants.ts';
import type { Ballot, Cell, Entry, Member } from '../../kv/paxos/messages.ts';

const ballot = (r: number, e = 1): Ballot => ({ epoch: e, round: r, proposer: 1 });
const member = (name: string): Member => ({ name, id: name });
const first = firstConfig('c', 3, ['a', 'b', 'c'].map(member), 'memory');

const created = (id: number, b: Ballot): Cell => makeCell({ live: true, value: [id], bind: null }, null, b);
const erased = (before: Cell, b: Ballot): Cell => makeCell({ live: false, value: null, bind: null }, before, b);

function createChecker(): Invariants {
  const invariants = new Invariants();
  invariants.onConfig(first);
  return invariants;
}

describe('the invariants', () => {
  it('reject an erase without the observations of a quorum', () => {
    const invariants = createChecker();
    invariants.onObservation('k', ballot(2), member('a'));
    assert.throws(() => invariants.onEraseProposed('k', ballot(2), 1), Violation);
  });

  it('reject r complete members that all lack a chosen value', () => {
    const invariants = createChecker();
    const [b, cell] = [ballot(1), created(1, ballot(1))];
    const entry: Entry = { ...NOTHING_HELD, promised: b, acceptedAt: b, cell, acceptedEpoch: 1, seen: null };
    invariants.onOffer('k', b, false, cell);
    for (const name of 'ab') invariants.onAccepted('k', entry, member(name));
    const acceptors = first.members.map((one) => createAcceptor(one, false));
    acceptors[0]?.keys.set('k', entry);
    assert.throws(() => invariants.checkCopies(first, acceptors), Violation);
    acceptors[1]?.keys.set('k', entry);
    invariants.checkCopies(first, acceptors);
  });

  it('reject one ballot for two attempts, two cells for one ballot, and an acceptance without an offer', () => {
    const invariants = createChecker();
    invariants.onBallot('k', ballot(1), 'x');
    assert.throws(() => invariants.onBallot('k', ballot(1), 'y'), Violation);
    invariants.onOffer('k', ballot(1), false, created(1, ballot(1)));
    assert.throws(() => invariants.onOffer('k', ballot(1), false, created(2, ballot(1))), Violation);
    const cell = created(3, ballot(4));
    const entry = {
      promised: ballot(4),
      acceptedAt: ballot(4),
      fast: false,
      cell,
      chosen: false,
      acceptedEpoch: 1,
      lowWaterBefore: ZERO,
      seen: null,
    };
    assert.throws(() => invariants.onAccepted('k', entry, member('a')), Violation);
  });

  it('reject chosen cells that do not extend each other, unless the key was purged in between', () => {
    const choose = (invariants: Invariants, cell: Cell, b: Ballot): void => {
      invariants.onOffer('k', b, false, cell);
      const entry = {
        promised: b,
        acceptedAt: b,
        fast: false,
        cell,
        chosen: false,
        acceptedEpoch: 1,
        lowWaterBefore: ZERO,
        seen: null,
      };
      for (const observer of first.members.slice(0, 2)) invariants.onAccepted('k', entry, observer);
    };
    const one = created(1, ballot(1));
    const gone = erased(one, ballot(2));
    const broken = createChecker();
    choose(broken, one, ballot(1));
    choose(broken, created(2, ballot(3)), ballot(3));
    assert.throws(() => broken.finish(), Violation);
    const sound = createChecker();
    choose(sound, one, ballot(1));
    choose(sound, gone, ballot(2));
    sound.onForget('k', ballot(2));
    choose(sound, created(2, ballot(3)), ballot(3));
    sound.finish();
  });
});
