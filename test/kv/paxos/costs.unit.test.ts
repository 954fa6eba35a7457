/**
 * Counts the messages between nodes for each register operation, with the proposer on a member. Hints (chosen and purge
 * messages) are counted separately, because they are batched with other messages and no operation waits for them.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createChange, createCollect, createErase, createPut, createRead } from '../../../kv/paxos/operation.ts';
import { observe } from '../../../kv/paxos/lifetimes.ts';
import type { Acceptor } from '../../../kv/paxos/acceptor.ts';
import type { Change } from '../../../kv/paxos/change.ts';
import type { Ballot } from '../../../kv/paxos/messages.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import { resultOf, SmallCluster } from './small-cluster.ts';

const BOUND = { pid: null, node: 'gone', key: null, until: null };

const add: Change = (cell) => {
  const value = (cell !== null && cell.live ? (cell.value as number) : 0) + 1;
  return { draft: { live: true, value, bind: null }, result: value };
};

function valueOf(outcome: Outcome): unknown {
  assert.equal(outcome.kind, 'ok');
  return outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell.value : null;
}

/** Resets the message counters. */
function reset(cluster: SmallCluster): void {
  cluster.messages = 0;
  cluster.hints = 0;
  cluster.messagesOf = [];
}

/** Marks these members as disconnected for `proposer`, so that it sends them no requests. */
function takeDown(cluster: SmallCluster, proposer: number, members: readonly number[]): void {
  const own = cluster.proposers[proposer] as { connected: number };
  for (const member of members) own.connected &= ~(1 << member);
}

/** Puts an ephemeral key, and makes all members observe the end of its lifetime. */
function putToBeErased(cluster: SmallCluster): Ballot {
  const put = cluster.finish(0, createPut('k', 1, BOUND));
  assert.ok(put.kind === 'ok' && put.cell !== null);
  for (const acceptor of cluster.acceptors) observe(acceptor, 'k', put.cell.created, []);
  return put.cell.created;
}

for (const N of [3, 5]) {
  const others = N - 1;
  const q = Math.floor(N / 2) + 1;

  describe(`the cost of operations with ${N} members`, () => {
    it('a put of a new key takes one round trip and N - 1 hints', () => {
      const cluster = new SmallCluster(N);
      cluster.finish(1, createPut('k', 1, null));
      assert.equal(cluster.messages, 2 * others);
      assert.equal(cluster.hints, others);
    });

    for (let down = 1; down <= N - q; down++) {
      it(`a put takes two round trips to the remaining members if ${down} of the members are known to be down`, () => {
        const cluster = new SmallCluster(N);
        takeDown(
          cluster,
          0,
          Array.from({ length: down }, (_, i) => N - 1 - i),
        );
        assert.equal(resultOf(cluster.finish(0, createPut('k', 1, null))), 1);
        assert.equal(cluster.messages, 4 * (others - down));
      });
    }

    it('two concurrent puts of a new key take two round trips each, or three for the loser if it retries too early', () => {
      for (const early of [false, true]) {
        const cluster = new SmallCluster(N);
        const loser = cluster.start(0, createPut('k', 'x', null));
        const winner = cluster.start(N - 1, createPut('k', 'y', null));
        // Each put reaches its own member first. On all other members the higher ballot arrives before the lower
        // ballot.
        cluster.deliverOne((m) => m.proposer === 0 && m.member === 0);
        cluster.deliverAll((m) => m.proposer === N - 1 && m.message.kind === 'prepare');
        cluster.deliverAll((m) => m.message.kind !== 'accept' && m.message.kind !== 'accepted');
        cluster.pass(N - 1, 50);
        if (!early) cluster.deliverAll();
        for (let i = 0; i < 4; i++) {
          cluster.pass(0, 100);
          cluster.deliverAll();
        }
        assert.equal(resultOf(cluster.outcomeOf(winner)), 'y');
        assert.equal(resultOf(cluster.outcomeOf(loser)), 'y');
        assert.equal(cluster.messagesOf[N - 1], 4 * others);
        const costs = cluster.messagesOf[0] as number;
        assert.ok(
          early ? costs >= 4 * others && costs <= 6 * others : costs === 4 * others,
          `the number of messages is outside the expected range: ${costs}`,
        );
      }
    });

    it('a put of a key that is known to be chosen completes with the replies to its Prepare', () => {
      const cluster = new SmallCluster(N);
      cluster.finish(0, createPut('k', 1, null));
      reset(cluster);
      assert.equal(resultOf(cluster.finish(1, createPut('k', 2, null))), 1);
      assert.equal(cluster.messages, 2 * others);
    });

    it('a change does not reuse its prepared ballot after the same proposer has sent another Prepare for the key', () => {
      const cluster = new SmallCluster(N);
      cluster.finish(0, createChange('k', add));
      cluster.finish(0, createPut('k', 7, null));
      reset(cluster);
      assert.equal(valueOf(cluster.finish(0, createChange('k', add))), 2);
      assert.equal(cluster.messages, 4 * others);
    });

    it('a read that finds agreement takes one round trip and writes nothing', () => {
      const cluster = new SmallCluster(N);
      cluster.finish(0, createPut('k', 1, null));
      reset(cluster);
      assert.equal(valueOf(cluster.finish(1, createRead('k'))), 1);
      assert.equal(cluster.messages, 2 * others);
      assert.equal(cluster.hints, 0);
    });

    it('a read of a fast value without the chosen hint needs all members, but only one round trip', () => {
      const cluster = new SmallCluster(N);
      cluster.start(0, createPut('k', 1, null));
      cluster.deliverAll((m) => m.message.kind !== 'chosen');
      cluster.drop(() => true);
      reset(cluster);
      assert.equal(valueOf(cluster.finish(1, createRead('k'))), 1);
      assert.equal(cluster.messages, 2 * others);
    });

    it('a read that finds no agreement takes five round trips, or two if it starts with a classic round', () => {
      for (const startsClassic of [false, true]) {
        const cluster = new SmallCluster(N);
        cluster.start(0, createChange('k', add));
        cluster.deliverAll((m) => m.message.kind === 'prepare' || m.message.kind === 'promise');
        cluster.deliverOne((m) => m.message.kind === 'accept' && m.member === 0);
        cluster.drop(() => true);
        reset(cluster);
        assert.equal(valueOf(cluster.finish(1, createRead('k', { startsClassic }))), 1);
        assert.equal(cluster.messages, (startsClassic ? 4 : 10) * others);
      }
    });

    it('a read that loses a reply takes two round trips if its second attempt finds agreement', () => {
      const cluster = new SmallCluster(N);
      // A quorum has accepted the change, but member 1 has not. At first, too few members report the change to the
      // reader.
      cluster.start(0, createChange('k', add));
      cluster.deliverAll((m) => m.message.kind === 'prepare' || m.message.kind === 'promise');
      cluster.deliverAll((m) => m.message.kind === 'accept' && (m.member === 0 || m.member > N - q));
      cluster.drop(() => true);
      reset(cluster);
      const read = cluster.start(N - 1, createRead('k'));
      cluster.deliverAll((m) => !m.isReply);
      cluster.drop((m) => m.member === 0);
      cluster.deliverAll();
      cluster.pass(N - 1, 600);
      cluster.deliverAll((m) => m.member === 0 || m.member > N - q);
      cluster.deliverAll();
      assert.equal(valueOf(cluster.outcomeOf(read)), 1);
      assert.equal(cluster.messages, 4 * others);
    });

    it('the next change takes one round trip from the same proposer, and two from another proposer', () => {
      const cluster = new SmallCluster(N);
      cluster.finish(0, createChange('k', add));
      assert.equal(cluster.messages, 4 * others);
      reset(cluster);
      assert.equal(resultOf(cluster.finish(0, createChange('k', add))), 2);
      assert.equal(cluster.messages, 2 * others);
      assert.equal(cluster.hints, others);
      reset(cluster);
      assert.equal(resultOf(cluster.finish(1, createChange('k', add))), 3);
      assert.equal(cluster.messages, 4 * others);
    });

    it('an erase takes two round trips once a majority has observed the end of the lifetime', () => {
      const cluster = new SmallCluster(N, { purges: false });
      const ver = putToBeErased(cluster);
      reset(cluster);
      assert.equal(cluster.finish(0, createErase('k', ver)).kind, 'ok');
      assert.equal(cluster.messages, 4 * others);
      assert.equal(valueOf(cluster.finish(2, createRead('k'))), null);
    });

    it('purging takes N - 1 more hints if the Accept of the erase reached all members', () => {
      const cluster = new SmallCluster(N);
      const ver = putToBeErased(cluster);
      reset(cluster);
      assert.equal(cluster.finish(0, createErase('k', ver)).kind, 'ok');
      assert.equal(cluster.messages, 4 * others);
      assert.equal(cluster.hints, 2 * others, 'one chosen hint and one purge hint per member');
      for (const acceptor of cluster.acceptors) assert.equal(acceptor.keys.size, 0);
    });

    it('purging takes two more round trips if the Accept of the erase missed a member', () => {
      const cluster = new SmallCluster(N);
      const ver = putToBeErased(cluster);
      cluster.start(0, createErase('k', ver));
      cluster.drop((m) => m.message.kind === 'accept' && m.member === N - 1);
      cluster.deliverAll((m) => m.message.kind !== 'accept' || m.member !== N - 1);
      cluster.drop(() => true);
      reset(cluster);
      assert.equal(cluster.finish(1, createCollect('k')).kind, 'ok');
      assert.equal(cluster.messages, 4 * others);
      for (const acceptor of cluster.acceptors as Acceptor[]) assert.equal(acceptor.keys.size, 0);
    });
  });
}

it('while too few members vote, retries are rate limited across operations, and all resume once a quorum votes', () => {
  const cluster = new SmallCluster(3);
  const [, second, third] = cluster.acceptors;
  assert.ok(second && third);
  const pass = (ms: number): void => {
    for (let passed = 0; passed < ms; passed++) {
      cluster.pass(0, 1);
      cluster.deliverAll();
    }
  };
  second.active = third.active = false;
  const puts = Array.from({ length: 100 }, (_, i) => cluster.start(0, createPut(`key ${i}`, 'value', null)));
  cluster.deliverAll();
  reset(cluster);
  pass(1000);
  assert.ok(cluster.messages <= 40, `too many messages in one second: ${cluster.messages}`);
  second.active = true;
  pass(200);
  for (const put of puts) assert.equal(resultOf(cluster.outcomeOf(put)), 'value');
});
