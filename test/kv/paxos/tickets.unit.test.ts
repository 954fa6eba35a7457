/** Queues of locks on the step functions: what is left of them on the members, whatever order things come in. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stepAcceptor, type AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import { createChange, createRead } from '../../../kv/paxos/operation.ts';
import {
  acquireStep,
  queueChange,
  releaseStep,
  renewStep,
  ticketsOf,
  type Manner,
  type Step,
} from '../../../kv/paxos/tickets.ts';
import { leaveStep } from '../../../kv/locks/changes.ts';
import { decide } from '../../../kv/paxos/decide.ts';
import { eraseChange, makeCell, NOTHING_HELD, type Change } from '../../../kv/paxos/change.ts';
import type { Ballot, Cell, Config, Ticket } from '../../../kv/paxos/messages.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { resultOf, SmallCluster } from './small-cluster.ts';

const pid = new Pid(nameAtom('n0@127.0.0.1'), 7, 0, 9);
const asking = (id: number, manner: Manner = 'wait', isRenewing = false): Step =>
  acquireStep({ pid, server: pid, id, permits: 1, takeoverMs: 1000, isFenced: false, sinceMs: 0 }, manner, isRenewing);
const acquire = (id: number): Change => queueChange([asking(id)]);
const firstGoes = releaseStep(({ id }) => id === 1, 0);
const idsOf = (cell: Cell | null): readonly number[] => ticketsOf(cell).map(({ id }) => id);

/** Applies changes one after the other. */
function queueOf(...changes: readonly Change[]): Cell {
  let cell: Cell | null = null;
  for (const [i, change] of changes.entries()) {
    const b: Ballot = { epoch: 1, round: i + 1, proposer: 1 };
    const { draft } = change(cell, b);
    if (draft !== null) cell = makeCell(draft, cell, b);
  }
  return cell as unknown as Cell;
}

test('a ticket that was given back while it was being queued does not come after that', () => {
  const cluster = new SmallCluster(3);
  cluster.start(0, createChange('k', acquire(1)));
  cluster.deliverAll(({ message: { kind } }) => kind === 'prepare' || kind === 'promise');
  cluster.pass(0, 30);
  assert.ok(cluster.deliverOne(({ message, member }) => message.kind === 'accept' && member === 0));
  cluster.drop(() => true);
  assert.deepEqual(idsOf(cluster.cellAt(0, 'k')), [1]);

  const finishWithout = (member: number, proposer: number, change: Change | null): Cell | null => {
    const operation = cluster.start(proposer, change === null ? createRead('k') : createChange('k', change));
    for (let i = 0; i < 20 && !cluster.outcomes.has(operation); i++) {
      cluster.drop((m) => m.member === member);
      cluster.deliverAll((m) => m.member !== member);
      cluster.pass(proposer, 100);
    }
    const outcome = cluster.outcomeOf(operation);
    resultOf(outcome);
    return outcome.kind === 'ok' ? outcome.cell : null;
  };
  finishWithout(0, 1, queueChange([firstGoes]));
  assert.deepEqual(idsOf(finishWithout(1, 2, null)), []);
});

test('a member watches every ticket, also one that is queued right after another', () => {
  const { acceptors } = new SmallCluster(3);
  const queue = [acquire(1), acquire(2), acquire(3), queueChange([firstGoes])];
  for (let length = 1; length <= queue.length; length++) {
    const effects: AcceptorEffect[] = [];
    const ballot: Ballot = { epoch: 1, round: length, proposer: 1 };
    const cell = queueOf(...queue.slice(0, length));
    stepAcceptor(acceptors[0] as never, { kind: 'accept', epoch: 1, key: 'k', ballot, cell, next: null }, effects);
    const watched = effects.find((effect) => effect.kind === 'watch');
    assert.deepEqual(idsOf(watched?.cell ?? null), idsOf(cell));
  }
});

test('a ticket gets another life and keeps its place and its token', () => {
  const before = ticketsOf(queueOf(acquire(1), acquire(2), acquire(3)));
  const b: Ballot = { epoch: 1, round: 9, proposer: 1 };
  for (const id of [1, 2]) {
    const renewed = before.with(id - 1, { ...(before[id - 1] as Ticket), life: b });
    assert.deepEqual(asking(id, 'wait', true)(before, b), renewed);
    assert.deepEqual(renewStep(pid, id)(before, b), renewed);
  }
  assert.equal(renewStep(pid, 4)(before, b), before);
});

test('the steps of one change name lives and tokens in their order, up to its ballot', () => {
  const b: Ballot = { epoch: 1, round: 9, proposer: 500 };
  const after = (...steps: Step[]): unknown =>
    queueChange(steps)(queueOf(acquire(1)), b).draft?.bind?.tickets?.map(
      ({ id, life, token }) => `${id}: ${life.proposer} ${token?.proposer ?? 'waits'}`,
    );
  assert.deepEqual(after(firstGoes, asking(2), asking(3, 'ifAvailable'), asking(4)), ['2: 498 498', '4: 500 waits']);
  assert.deepEqual(after(asking(2), asking(3, 'steal'), asking(4, 'steal')), ['4: 500 500', '2: 498 waits']);
  assert.equal(after(asking(1), asking(2, 'ifAvailable')), undefined);
});

test('a late waiter makes way only for somebody, and not once he has the lock', () => {
  const left = (...late: number[]): readonly number[] => {
    const step = leaveStep(
      ({ id }) => id === 2,
      ({ id }) => late.includes(id),
      0,
    );
    return idsOf(queueOf(...[1, 2, 3, 4].map(acquire), queueChange([step])));
  };
  assert.deepEqual(left(1, 3), [1, 4]);
  assert.deepEqual(left(3, 4), [1, 3, 4]);
});

test('an erase takes out the tickets whose end a quorum has seen, whichever it was made for', () => {
  const cell = queueOf(acquire(1), acquire(2));
  const [first, second] = ticketsOf(cell) as [Ticket, Ticket];
  const ballot = { epoch: 1, round: 9, proposer: 1 };
  const erase = { kind: 'erase', change: eraseChange(second.life), life: second.life, ballot, offers: [] } as const;
  const decided = (...seenByEach: Ticket[][]): unknown => {
    const held = { ...NOTHING_HELD, acceptedAt: second.life, acceptedEpoch: 1, cell };
    const promises = seenByEach.map((seen) => ({ ...held, seen }));
    const decision = decide(erase, promises, new SmallCluster(3).config as Config);
    return decision.kind === 'write' ? idsOf(decision.cell) : decision.outcome.kind;
  };
  assert.deepEqual(decided([first, second], [first]), [2]);
  assert.equal(decided([second], [first]), 'gave_up');
});
