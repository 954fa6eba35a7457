/** Feeds handwritten histories to the simulation's checkers, to show that they detect violations. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstConfig } from '../../kv/membership/config.ts';
import { createAcceptor } from '../../kv/paxos/acceptor.ts';
import { ZERO } from '../../kv/paxos/ballot.ts';
import { makeCell, NOTHING_HELD } from '../../kv/paxos/change.ts';
import { Histories } from './histories.ts';
import { Invariants, Violation } from './invariants.ts';
import type { Ballot, Cell, Entry, Member } from '../../kv/paxos/messages.ts';

const ballot = (r: number, e = 1): Ballot => ({ epoch: e, round: r, proposer: 1 });
const member = (name: string): Member => ({ name, id: name });
const first = firstConfig('c', 3, ['a', 'b', 'c'].map(member), 'memory');

const created = (id: number, b: Ballot): Cell => makeCell({ live: true, value: [id], bind: null }, null, b);
const changed = (before: Cell, id: number, b: Ballot): Cell =>
  makeCell({ live: true, value: [...(before.value as number[]), id], bind: null }, before, b);
const erased = (before: Cell, b: Ballot): Cell => makeCell({ live: false, value: null, bind: null }, before, b);

function createCheckers(): { invariants: Invariants; histories: Histories } {
  const invariants = new Invariants();
  invariants.onConfig(first);
  return { invariants, histories: new Histories(invariants) };
}

function observe(histories: Histories, id: number, cell: Cell | null): void {
  const called = histories.call('k', id, 'read');
  histories.answer(called, cell !== null && cell.live ? (cell.value as number[]) : null, cell);
}

describe('the check for monotonic reads', () => {
  const old = created(1, ballot(2));
  const young = changed(old, 2, ballot(5));

  it('rejects an older version, and an empty result for a key that was never erased', () => {
    const { histories } = createCheckers();
    observe(histories, 10, young);
    assert.throws(() => observe(histories, 11, old), Violation);
    assert.throws(() => observe(histories, 12, null), Violation);
  });

  it('accepts the same version, a newer version, and an older version for a call that began earlier', () => {
    const { histories } = createCheckers();
    const early = histories.call('k', 9, 'read');
    observe(histories, 10, old);
    observe(histories, 11, old);
    observe(histories, 12, young);
    histories.answer(early, [1], old);
  });

  it('rejects a read of an incarnation that was already observed as erased', () => {
    const { histories, invariants } = createCheckers();
    observe(histories, 10, old);
    for (const observer of first.members) invariants.onObservation('k', old.created, observer);
    invariants.onEraseProposed('k', old.created, 1);
    observe(histories, 11, erased(old, ballot(7)));
    assert.throws(() => observe(histories, 12, old), Violation);
    observe(histories, 13, created(3, ballot(9)));
  });

  it('rejects two creators of one incarnation', () => {
    const { histories } = createCheckers();
    observe(histories, 10, old);
    assert.throws(() => observe(histories, 11, changed({ ...old, value: [8] }, 2, ballot(6))), Violation);
  });

  it('starts over after all members have lost their state', () => {
    const { histories } = createCheckers();
    const put = histories.call('k', 1, 'put');
    histories.answer(put, [1], old);
    histories.endLoss(histories.beginLoss(['k']));
    observe(histories, 11, null);
    histories.finish();
  });
});

describe('the invariants', () => {
  it('reject an erase without the observations of a quorum', () => {
    const { invariants } = createCheckers();
    invariants.onObservation('k', ballot(2), member('a'));
    assert.throws(() => invariants.onEraseProposed('k', ballot(2), 1), Violation);
  });

  it('reject r complete members that all lack a chosen value', () => {
    const { invariants } = createCheckers();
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
    const { invariants } = createCheckers();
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
    const broken = createCheckers().invariants;
    choose(broken, one, ballot(1));
    choose(broken, created(2, ballot(3)), ballot(3));
    assert.throws(() => broken.finish(), Violation);
    const sound = createCheckers().invariants;
    choose(sound, one, ballot(1));
    choose(sound, gone, ballot(2));
    sound.onForget('k', ballot(2));
    choose(sound, created(2, ballot(3)), ballot(3));
    sound.finish();
  });
});
