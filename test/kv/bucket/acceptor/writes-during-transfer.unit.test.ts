/** What a member is told while it merges is there as soon as it votes, where that is safe. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Missed } from '../../../../kv/bucket/acceptor/missed.ts';
import { createAcceptor, stepAcceptor, type Acceptor } from '../../../../kv/paxos/acceptor.ts';
import { makeCell } from '../../../../kv/paxos/change.ts';
import { adopt } from '../../../../kv/paxos/transfer.ts';
import type { Accept, Ballot } from '../../../../kv/paxos/messages.ts';
import { append, configOf, SmallCluster, type InFlight } from '../../paxos/small-cluster.ts';

const config = configOf(3);

function acceptOf(key: string, round: number, value: string): Accept {
  const ballot: Ballot = { epoch: 1, round, proposer: 7 };
  const cell = makeCell({ live: true, value, bind: null }, null, ballot);
  return { kind: 'accept', epoch: 1, key, ballot, cell, next: null };
}

function take(missed: Missed): { readonly acceptor: Acceptor; readonly left: string[] } {
  const acceptor = createAcceptor(config.members[2] as (typeof config.members)[0], false);
  adopt(acceptor, config);
  const left: string[] = [];
  for (const { key, accept, chosen } of missed.take(1)) {
    if (accept === null) left.push(key);
    else stepAcceptor(acceptor, accept, []);
    if (chosen !== null) stepAcceptor(acceptor, chosen, []);
  }
  return { acceptor, left };
}

test('the newest acceptance of each key is taken late, and that it is chosen', () => {
  const missed = new Missed();
  const [first, second] = [acceptOf('k', 1, 'old'), acceptOf('k', 2, 'new')];
  missed.add(first);
  missed.add({ ...first, kind: 'chosen', fast: false });
  missed.add(second);
  missed.add({ ...first, kind: 'chosen', fast: false }); // of the former one
  missed.add(acceptOf('other', 3, 'x'));
  missed.add({ ...acceptOf('other', 3, 'x'), kind: 'chosen', fast: false });
  const { acceptor } = take(missed);
  assert.deepEqual(
    ['k', 'other'].map((key) => [acceptor.keys.get(key)?.cell?.value, acceptor.keys.get(key)?.chosen]),
    [
      ['new', false],
      ['x', true],
    ],
  );
  assert.equal([...missed.take(1)].length, 0);
});

test('what was meant for another epoch is known by its ballot', () => {
  const missed = new Missed();
  const before = acceptOf('k', 1, 'old');
  missed.add(before);
  missed.add({ ...before, kind: 'chosen', fast: false });
  assert.deepEqual(
    [...missed.take(2)].map(({ accept, acceptedAt, chosen }) => [accept, acceptedAt, chosen]),
    [[null, before.ballot, null]],
  );
});

test('a change is taken late if it is chosen, and has to be fetched if not', () => {
  const missed = new Missed();
  for (const key of ['chosen', 'open']) missed.add({ ...acceptOf(key, 1, 'x'), next: acceptOf(key, 2, '').ballot });
  missed.add({ ...acceptOf('chosen', 1, 'x'), kind: 'chosen', fast: false });
  const { acceptor, left } = take(missed);
  assert.deepEqual([acceptor.keys.get('chosen')?.cell?.value, left], ['x', ['open']]);
});

test('values have so much room; what is above it is known by its ballot', () => {
  const missed = new Missed();
  const value = 'v'.repeat(2 ** 20);
  for (let i = 0; i < 70; i++) missed.add(acceptOf(`k${i}`, i + 1, value));
  for (const key of ['k0', 'k1']) missed.add(acceptOf(key, 100, 'small'));
  missed.add(acceptOf('k69', 101, value)); // the room that they had
  const { acceptor, left } = take(missed);
  assert.deepEqual(left, ['k64', 'k65', 'k66', 'k67', 'k68']);
  assert.equal(acceptor.keys.size, 65);
});

test('a change that all others have refused is not taken late, and so not applied twice', () => {
  const cluster = new SmallCluster(3);
  const merging = cluster.acceptors[0] as Acceptor;
  merging.active = false;
  cluster.finish(0, append('a'));
  // its promises overtake the ballot with which the next change begins
  const other = cluster.start(2, append('c'));
  cluster.deliverAll(({ message }) => message.kind === 'prepare');
  cluster.drop(() => true);
  const change = cluster.start(0, append('b'));
  const kept = cluster.inFlight.find(({ member }) => member === 0) as InFlight;
  cluster.deliverAll(({ message }) => message.kind !== 'prepare');
  cluster.drop(() => true);
  merging.active = true;
  const missed = new Missed();
  missed.add(kept.message as Accept);
  for (const { accept } of missed.take(1)) if (accept !== null) stepAcceptor(merging, accept, []);
  cluster.retry(2, other);
  cluster.retry(0, change);
  assert.deepEqual([cluster.cellAt(1, 'k')?.value, cluster.outcomeOf(change).kind], ['acb', 'ok']);
});
