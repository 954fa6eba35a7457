/** Runs complete operations on the step functions: the textbook cases, dueling proposers, repair and faults. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OvertakenPuts } from '../../../kv/bucket/proposer/contention.ts';
import { createChange, createCollect, createErase, createPut, createRead } from '../../../kv/paxos/operation.ts';
import { TOMBSTONE, type Change } from '../../../kv/paxos/change.ts';
import { observe } from '../../../kv/paxos/lifetimes.ts';
import { stepConfig, stepConnected } from '../../../kv/paxos/proposer.ts';
import { createAcceptor, type Acceptor } from '../../../kv/paxos/acceptor.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import { resultOf, SmallCluster, type InFlight } from './small-cluster.ts';
import type { Needs } from '../../../kv/bucket/context.ts';
import type { Outcome } from '../../../kv/paxos/decide.ts';
import type { Config } from '../../../kv/paxos/messages.ts';
import type { Proposer, ProposerEffect } from '../../../kv/paxos/proposer-state.ts';

const add: Change = (cell) => {
  const value = (cell !== null && cell.live ? (cell.value as number) : 0) + 1;
  return { draft: { live: true, value, bind: null }, result: value };
};

const to =
  (...members: number[]) =>
  (m: InFlight): boolean =>
    members.includes(m.member);
const toOrFrom =
  (proposer: number, ...members: number[]) =>
  (m: InFlight): boolean =>
    m.proposer === proposer && members.includes(m.member);

const isOfFirstPhase = ({ message }: InFlight): boolean => ['prepare', 'promise', 'taken'].includes(message.kind);

function valueOf(outcome: Outcome): unknown {
  assert.equal(outcome.kind, 'ok');
  return outcome.kind === 'ok' && outcome.cell?.live === true ? outcome.cell.value : null;
}

describe('the textbook cases', () => {
  it('a single proposer gets its value chosen', () => {
    const cluster = new SmallCluster(3);
    assert.equal(resultOf(cluster.finish(0, createPut('k', 'x', null))), 'x');
    assert.equal(valueOf(cluster.finish(2, createRead('k'))), 'x');
  });

  it('a later proposer with a higher ballot adopts the value that an earlier proposer got accepted', () => {
    const cluster = new SmallCluster(3);
    const x = cluster.start(0, createPut('k', 'x', null));
    // X reaches members 0 and 1 only; its Accept is at member 1 alone when Y begins.
    cluster.drop(to(2));
    cluster.deliverAll(isOfFirstPhase);
    cluster.pass(0, 30);
    cluster.deliverOne((m) => m.message.kind === 'accept' && m.member === 1);
    cluster.drop((m) => m.proposer === 0);
    const y = cluster.start(1, createPut('k', 'y', null));
    cluster.deliverAll(to(1, 2));
    cluster.pass(1, 30);
    cluster.deliverAll(to(1, 2));
    cluster.pass(1, 600);
    cluster.deliverAll(to(1, 2));
    assert.equal(resultOf(cluster.outcomeOf(y)), 'x');
    assert.equal(cluster.outcomes.has(x), false);
  });

  it('a fast round that completes after a timeout has the result of its offer', () => {
    const cluster = new SmallCluster(3);
    const put = cluster.start(0, createPut('k', 'x', null));
    cluster.deliverAll(to(0, 1));
    cluster.pass(0, 30);
    cluster.drop((m) => !isOfFirstPhase(m));
    cluster.pass(0, 600);
    assert.equal(put.phase, 'waiting');
    cluster.deliverAll(isOfFirstPhase);
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
  });

  it('all members learn that a fast value is chosen even if the last reply arrives late', () => {
    const cluster = new SmallCluster(3);
    const put = cluster.start(0, createPut('k', 'x', null));
    cluster.deliverAll((m) => isOfFirstPhase(m) && !(m.isReply && m.member === 2));
    cluster.pass(0, 30); // The proposer stops waiting for member 2 and sends an Accept.
    cluster.deliverOne((m) => m.isReply && m.member === 2);
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
    cluster.deliverAll();
    for (const { keys } of cluster.acceptors) assert.equal(keys.get('k')?.chosen, true);
  });

  it('a proposer does not wait for a member that has reported that it is inactive, and uses it again later', () => {
    const cluster = new SmallCluster(3);
    const third = cluster.acceptors[2] as Acceptor;
    third.active = false;
    cluster.finish(0, createPut('first', 1, null));
    const isPrompt = (key: string): boolean => {
      const put = cluster.start(0, createPut(key, 1, null));
      cluster.deliverAll((m) => m.member !== 2);
      const prompt = cluster.outcomes.has(put);
      cluster.deliverAll();
      return prompt;
    };
    assert.equal(isPrompt('second'), true);
    third.active = true;
    cluster.pass(0, 100);
    assert.equal(isPrompt('third'), false);
    assert.equal(third.keys.get('third')?.fast, true);
  });

  it('two puts that collide on the fast path agree, and the loser gets the value of the winner', () => {
    const cluster = new SmallCluster(3);
    const x = cluster.start(0, createPut('k', 'x', null));
    const y = cluster.start(2, createPut('k', 'y', null));
    cluster.deliverOne(toOrFrom(0, 0));
    cluster.deliverOne(toOrFrom(2, 2));
    cluster.deliverAll();
    for (let i = 0; i < 6; i++) {
      cluster.pass(0, 100);
      cluster.deliverAll();
      cluster.pass(2, 100);
      cluster.deliverAll();
    }
    assert.equal(resultOf(cluster.outcomeOf(x)), 'y');
    assert.equal(resultOf(cluster.outcomeOf(y)), 'y');
  });

  it('an overtaken put is woken early only once and only with a quorum, so that it cannot loop forever', () => {
    const cluster = new SmallCluster(3);
    const x = cluster.start(0, createPut('k', 'x', null));
    cluster.drop(to(0, 1, 2));
    cluster.finish(2, createChange('k', add));
    const proposer = cluster.proposers[0] as Proposer;
    const overtaken = new OvertakenPuts({ acceptor: { core: cluster.acceptors[0] } } as Needs<'acceptor'>, proposer);
    for (const place of [1, 2]) stepConnected(proposer, place, false, 0, []);
    overtaken.add(x);
    assert.equal(overtaken.take('k'), null);
    proposer.connected = 0b011;
    assert.equal(overtaken.take('k'), x);
    overtaken.add(x);
    assert.equal(overtaken.take('k'), null);
  });
});

describe('proposing and repairing', () => {
  it('a proposal is accepted by a quorum in one round and the third member learns it later', () => {
    const cluster = new SmallCluster(3);
    const put = cluster.start(0, createPut('k', 'v', null));
    cluster.drop(to(2));
    cluster.deliverAll();
    cluster.pass(0, 30);
    cluster.drop(to(2));
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(put)), 'v');
    assert.equal(cluster.cellAt(2, 'k'), null);
    assert.equal(valueOf(cluster.finish(2, createRead('k', { startsClassic: true }))), 'v');
  });

  it('a read repairs: it writes the value it found back to a quorum before it answers', () => {
    const cluster = new SmallCluster(3);
    const put = cluster.start(0, createChange('k', add));
    cluster.deliverAll(isOfFirstPhase);
    // Only the proposer's own member receives the Accept, and then the proposer fails.
    cluster.deliverOne((m) => m.message.kind === 'accept' && m.member === 0);
    cluster.drop((m) => m.proposer === 0);
    assert.equal(valueOf(cluster.finish(1, createRead('k'))), 1);
    assert.equal(cluster.outcomes.has(put), false);
    const holders = [0, 1, 2].filter((member) => cluster.cellAt(member, 'k')?.value === 1);
    assert.ok(holders.length >= 2);
  });

  it('a change that another proposer repaired after its replies were lost is not applied again by its retry', () => {
    const cluster = new SmallCluster(3);
    const change = cluster.start(0, createChange('k', add));
    cluster.deliverAll(isOfFirstPhase);
    cluster.deliverOne((m) => m.message.kind === 'accept' && m.member === 1);
    cluster.drop((m) => m.proposer === 0);
    assert.equal(valueOf(cluster.finish(2, createRead('k', { startsClassic: true }))), 1);
    // The attempt times out, the back-off ends, and the retry has a higher ballot.
    cluster.pass(0, 600);
    cluster.pass(0, 300);
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(change)), 1);
    assert.equal(valueOf(cluster.finish(1, createRead('k'))), 1);
  });
});

describe('operations under faults', () => {
  it('an operation without a reachable quorum sends nothing and fails with no_quorum', () => {
    const cluster = new SmallCluster(3);
    (cluster.proposers[0] as { connected: number }).connected = 0b001;
    assert.equal(cluster.finish(0, createPut('k', 1, null)).kind, 'no_quorum');
    assert.equal(cluster.messages, 0);
    assert.equal(cluster.cellAt(0, 'k'), null);
  });

  it('a put that gets no replies by its deadline fails with unknown, and a read fails with no_quorum', () => {
    const cluster = new SmallCluster(3);
    const put = cluster.start(0, createPut('k', 1, null, { deadlineMs: 100 }));
    const read = cluster.start(0, createRead('j', { deadlineMs: 100 }));
    cluster.drop(() => true);
    cluster.pass(0, 101);
    assert.equal(cluster.outcomeOf(put).kind, 'unknown');
    assert.equal(cluster.outcomeOf(read).kind, 'no_quorum');
  });

  it('an erase with only one observation is abandoned and changes nothing', () => {
    const cluster = new SmallCluster(3);
    const bind = { pid: null, node: 'gone', key: null, until: null };
    const put = cluster.finish(0, createPut('k', 1, bind));
    assert.ok(put.kind === 'ok' && put.cell !== null);
    observe(cluster.acceptors[0] as Acceptor, 'k', put.cell.created, []);
    assert.equal(cluster.finish(0, createErase('k', put.cell.created)).kind, 'gave_up');
    assert.equal(valueOf(cluster.finish(1, createRead('k'))), 1);
  });

  it('a change drops its prepared ballot and builds on the new value if another proposer changed the key', () => {
    const cluster = new SmallCluster(3);
    cluster.finish(0, createChange('k', add));
    for (let i = 0; i < 40; i++) cluster.finish(1, createChange('k', add));
    assert.equal(resultOf(cluster.finish(0, createChange('k', add))), 42);
  });

  it('a change drops its prepared ballot if the key was erased and purged meanwhile', () => {
    const cluster = new SmallCluster(3);
    cluster.finish(0, createChange('k', add));
    cluster.finish(
      1,
      createChange('k', () => ({ draft: TOMBSTONE, result: undefined })),
    );
    cluster.finish(1, createCollect('k'));
    assert.ok(cluster.acceptors.every(({ keys }) => !keys.has('k')));
    assert.equal(resultOf(cluster.finish(0, createChange('k', add))), 1);
  });

  it('a change remembers its refused offer if a member that may have accepted it does not reply', () => {
    const cluster = new SmallCluster(3);
    cluster.finish(0, createChange('k', add));
    for (let i = 0; i < 40; i++) cluster.finish(1, createChange('k', add));
    const change = cluster.start(0, createChange('k', add));
    cluster.drop(to(2));
    cluster.deliverAll();
    assert.equal(change.offers.length, 0);
    cluster.pass(0, 25);
    assert.equal(change.offers.length, 1);
    cluster.pass(0, 500);
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(change)), 42);
  });

  it('a put that encounters a newer epoch continues in the new configuration and remembers its first offer', () => {
    const cluster = new SmallCluster(3);
    const next: Config = { ...cluster.config, epoch: 2, prev: cluster.config };
    const put = cluster.start(0, createPut('k', 'x', null));
    // Member 0 accepts the fast value. All members then adopt epoch 2 before the other two receive the Prepare.
    cluster.deliverOne(to(0));
    for (const acceptor of cluster.acceptors) adopt(acceptor, next, 1);
    cluster.deliverAll();
    assert.deepEqual(
      cluster.adopted.map((config) => config.epoch),
      [2, 2],
    );
    const out: ProposerEffect[] = [];
    const proposer = cluster.proposers[0] as Proposer;
    stepConfig(proposer, next, 0b111, 0, out);
    assert.equal(put.offers.length, 1);
    assert.equal(put.ballot.epoch, 2);
    const [sent] = out;
    assert.ok(sent?.kind === 'send' && sent.message.kind === 'prepare' && sent.message.fast === null);
    for (let member = 0; member < 3; member++) {
      cluster.inFlight.push({ proposer: 0, member, message: sent.message, isReply: false });
    }
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
    assert.equal(cluster.cellAt(1, 'k')?.created.epoch, 2);
  });

  it('a proposer does not wait for a member that is in an older epoch', () => {
    const cluster = new SmallCluster(3);
    const next: Config = { ...cluster.config, epoch: 2, prev: cluster.config };
    for (const member of [0, 1]) adopt(cluster.acceptors[member] as Acceptor, next, 1);
    const proposer = cluster.proposers[0] as Proposer;
    stepConfig(proposer, next, 0b111, 0, []);
    const put = cluster.start(0, createPut('k', 'x', null));
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
  });

  it('if a quorum is in an older epoch, the next attempt starts after a backoff instead of the attempt timeout', () => {
    for (const create of [() => createPut('k', 'x', null), () => createRead('k')]) {
      const cluster = new SmallCluster(3);
      const next: Config = { ...cluster.config, epoch: 2, prev: cluster.config };
      adopt(cluster.acceptors[0] as Acceptor, next, 1);
      stepConfig(cluster.proposers[0] as Proposer, next, 0b111, 0, []);
      const operation = cluster.start(0, create());
      cluster.deliverAll();
      assert.equal(operation.phase, 'waiting');
      for (const member of [1, 2]) adopt(cluster.acceptors[member] as Acceptor, next, 1);
      cluster.pass(0, 5);
      cluster.deliverAll();
      assert.equal(cluster.outcomeOf(operation).kind, 'ok');
    }
  });

  it('a vote counts only while the member that the configuration lists is connected', () => {
    const cluster = new SmallCluster(3);
    const proposer = cluster.proposers[0] as Proposer;
    const put = cluster.start(0, createPut('k', 'x', null));
    cluster.deliverAll((m) => !m.isReply);
    for (const place of [1, 2]) stepConnected(proposer, place, false, 0, []);
    cluster.deliverAll();
    assert.equal(cluster.outcomes.has(put), false, 'replies from disconnected members do not count');
    for (const place of [1, 2]) stepConnected(proposer, place, true, 0, []);
    cluster.pass(0, 500);
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
  });

  it('a proposer does not wait for a node whose id is not in the configuration', () => {
    const cluster = new SmallCluster(3);
    const stranger = createAcceptor({ name: 'n2', id: 'other' }, false);
    adopt(stranger, cluster.config, 0);
    cluster.acceptors[2] = stranger;
    const put = cluster.start(0, createPut('k', 'x', null));
    cluster.deliverAll();
    assert.equal(resultOf(cluster.outcomeOf(put)), 'x');
  });

  it('a tombstone that all members accepted is purged, and a later put creates a higher version', () => {
    const cluster = new SmallCluster(3, { purges: true });
    const bind = { pid: null, node: 'gone', key: null, until: null };
    const put = cluster.finish(0, createPut('k', 1, bind));
    assert.ok(put.kind === 'ok' && put.cell !== null);
    for (const member of [0, 1, 2]) observe(cluster.acceptors[member] as Acceptor, 'k', put.cell.created, []);
    cluster.finish(1, createErase('k', put.cell.created));
    for (const acceptor of cluster.acceptors) assert.equal(acceptor.keys.has('k'), false);
    const again = cluster.finish(2, createPut('k', 2, null));
    assert.ok(again.kind === 'ok' && again.cell !== null && again.result === 2);
    assert.ok(again.cell.created.round > put.cell.created.round);
  });
});

for (const idle of [0, 1, 2])
  it(`a change that two members refuse is known not to be applied if member ${idle} is inactive`, () => {
    const cluster = new SmallCluster(3);
    cluster.finish(0, createChange('k', add));
    cluster.finish(
      1,
      createChange('k', () => ({ draft: TOMBSTONE, result: null })),
    );
    cluster.finish(1, createCollect('k'));
    (cluster.acceptors[idle] as Acceptor).active = false;
    assert.equal(resultOf(cluster.finish(0, createChange('k', add))), 1);
  });
