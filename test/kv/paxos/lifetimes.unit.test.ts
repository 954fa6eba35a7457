/** Tests how a single acceptor watches lifetimes and records their end (PROTOCOL.md, 5). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { nextConfig } from '../../../kv/membership/config.ts';
import { createAcceptor, stepAcceptor } from '../../../kv/paxos/acceptor.ts';
import { sameBallot } from '../../../kv/paxos/ballot.ts';
import { EMPTY, eraseChange, makeCell, type Draft } from '../../../kv/paxos/change.ts';
import { touchChange } from '../../../kv/bucket/writes.ts';
import {
  eraseDelayMs,
  ERASE_RANK_MS,
  isIncarnationGone,
  observe,
  rankOf,
  withdrawObservations,
} from '../../../kv/paxos/lifetimes.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { configOf } from './small-cluster.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import type { Ballot, Cell, Lifetime, Member } from '../../../kv/paxos/messages.ts';

const ballot = (r: number, p = 1, e = 1): Ballot => ({ epoch: e, round: r, proposer: p });
const bind: Lifetime = { pid: null, node: 'm', key: null, until: null };
const cellOf = (value: unknown, b: Ballot, bound: Lifetime | null = null): Cell =>
  makeCell({ live: true, value, bind: bound }, null, b);

function member(): Acceptor {
  const config = configOf(3);
  const acceptor = createAcceptor(config.members[0] as Member, false);
  adopt(acceptor, config, 1);
  return acceptor;
}

function take(acceptor: Acceptor, key: string, b: Ballot, cell: Cell): AcceptorEffect[] {
  const effects: AcceptorEffect[] = [];
  stepAcceptor(acceptor, { kind: 'accept', epoch: acceptor.epoch, key, ballot: b, cell, next: null }, effects);
  return effects;
}

describe('lifetimes at one acceptor', () => {
  it('a cell with a lifetime is watched once, and a later cell without one ends the watch', () => {
    const acceptor = member();
    const watches = (effects: AcceptorEffect[]): number => effects.filter((effect) => effect.kind === 'watch').length;
    assert.equal(watches(take(acceptor, 'k', ballot(1), cellOf(1, ballot(1), bind))), 1);
    assert.equal(watches(take(acceptor, 'k', ballot(2), cellOf(1, ballot(1), bind))), 0);
    assert.equal(watches(take(acceptor, 'k', ballot(3), EMPTY)), 1);
    assert.equal(watches(take(acceptor, 'k', ballot(4), cellOf(2, ballot(4)))), 0);
  });

  it('an observation applies to one incarnation of a key and never to the next', () => {
    const acceptor = member();
    take(acceptor, 'k', ballot(1), cellOf(1, ballot(1), bind));
    const effects: AcceptorEffect[] = [];
    observe(acceptor, 'k', ballot(7), effects);
    assert.deepEqual(effects, []);
    observe(acceptor, 'k', ballot(1), effects);
    assert.deepEqual(effects, [{ kind: 'eraseSoon', key: 'k', life: ballot(1) }]);
    assert.deepEqual(acceptor.keys.get('k')?.seen, ballot(1));
    take(acceptor, 'k', ballot(2), EMPTY);
    take(acceptor, 'k', ballot(3), cellOf(2, ballot(3), bind));
    assert.deepEqual(acceptor.keys.get('k')?.seen, null);
  });

  it('an observation of a previous lifetime is ignored by the member and by an erase', () => {
    const acceptor = member();
    const first = cellOf(1, ballot(1), bind);
    take(acceptor, 'k', ballot(1), first);
    observe(acceptor, 'k', ballot(1), []);
    const { draft } = touchChange({ ...bind, node: 'other' })(
      makeCell({ ...first, once: false }, null, ballot(1)),
      ballot(2),
    );
    const touched = makeCell(draft as Draft, first, ballot(2));
    assert.ok(sameBallot(touched.created, first.created) && touched.value === 1);
    take(acceptor, 'k', ballot(2), touched);
    assert.deepEqual(acceptor.keys.get('k')?.seen, null);
    const effects: AcceptorEffect[] = [];
    observe(acceptor, 'k', ballot(1), effects);
    assert.deepEqual(effects, []);
    assert.equal(eraseChange(ballot(1))(touched, ballot(3)).draft, null);
    assert.notEqual(eraseChange(ballot(2))(touched, ballot(3)).draft, null);
  });

  it('a parent key counts as gone when its tombstone is known to be chosen, or when it was purged below the low-water mark', () => {
    const acceptor = member();
    const isGone = (): boolean => isIncarnationGone(acceptor, 'k2', ballot(2));
    assert.equal(isGone(), false);
    take(acceptor, 'k2', ballot(2), cellOf(1, ballot(2)));
    assert.equal(isGone(), false);
    take(acceptor, 'k2', ballot(5), EMPTY);
    assert.equal(isGone(), false);
    stepAcceptor(acceptor, { kind: 'chosen', epoch: 1, key: 'k2', ballot: ballot(5), fast: false }, []);
    assert.equal(isGone(), true);
    acceptor.keys.delete('k2');
    assert.equal(isGone(), false);
    acceptor.lowWater = ballot(6, 0);
    assert.equal(isGone(), true);
  });

  it('a key that is missing below the low-water mark does not count as gone during a state transfer', () => {
    const acceptor = member();
    acceptor.lowWater = ballot(6, 0);
    adopt(acceptor, nextConfig(configOf(3), { kind: 'remove', id: 'r2' }), 1);
    assert.equal(isIncarnationGone(acceptor, 'k2', ballot(2)), false);
  });

  it('observations are withdrawn, except the loss of a node that cannot be observed again', () => {
    const acceptor = member();
    const lifetimes: Record<string, Lifetime> = {
      child: { ...bind, node: null, key: { key: 'parent', created: ballot(1) } },
      anchored: { ...bind, anchor: new Pid(nameAtom('m'), 1, 0, 1) },
      node: bind,
    };
    for (const [key, lifetime] of Object.entries(lifetimes)) {
      take(acceptor, key, ballot(2), cellOf(1, ballot(2), lifetime));
      observe(acceptor, key, ballot(2), []);
    }
    withdrawObservations(acceptor);
    const observed = [...acceptor.keys].filter(([, { seen }]) => seen !== null).map(([key]) => key);
    assert.deepEqual(observed, ['node']);
  });

  it('members have distinct ranks, and the erase delay grows with the rank', () => {
    const config = configOf(5);
    const ranks = [0, 1, 2, 3, 4].map((place) => rankOf(config, place, 'apple'));
    assert.deepEqual([...ranks].sort(), [0, 1, 2, 3, 4]);
    const place = ranks.indexOf(3);
    assert.equal(eraseDelayMs(config, place, 'apple', 0.5), 3.5 * ERASE_RANK_MS);
  });
});
