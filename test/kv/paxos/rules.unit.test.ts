/** Tests each rule of the acceptor, the choice and the proposer's decision in isolation, on handwritten states. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { createAcceptor, stepAcceptor } from '../../../kv/paxos/acceptor.ts';
import { compareBallots, ZERO } from '../../../kv/paxos/ballot.ts';
import {
  EMPTY,
  eraseChange,
  HISTORY_MAX,
  historyOf,
  makeCell,
  NOTHING_HELD,
  putChange,
} from '../../../kv/paxos/change.ts';
import { decide } from '../../../kv/paxos/decide.ts';
import { choice, knownChosen, quorumSize } from '../../../kv/paxos/quorum.ts';
import { createChange } from '../../../kv/paxos/operation.ts';
import { createProposer, startOperation, stepReply } from '../../../kv/paxos/proposer.ts';
import { decideRead } from '../../../kv/paxos/read.ts';
import { adopt } from '../../../kv/paxos/transfer.ts';
import { configOf } from './small-cluster.ts';
import type { Acceptor, AcceptorEffect } from '../../../kv/paxos/acceptor.ts';
import type { DecisionInput } from '../../../kv/paxos/decide.ts';
import type { Ballot, Cell, Holding, Promised, RegisterReply, RegisterRequest } from '../../../kv/paxos/messages.ts';

const ballot = (r: number, p = 1, e = 1): Ballot => ({ epoch: e, round: r, proposer: p });
const cellOf = (value: unknown, b: Ballot): Cell => makeCell({ live: true, value, bind: null }, null, b);
const classic = (r: number, cell: Cell, more: Partial<Holding> = {}): Holding => {
  return { acceptedAt: ballot(r), fast: false, cell, chosen: false, acceptedEpoch: 1, lowWaterBefore: ZERO, ...more };
};
const fast = (r: number, cell: Cell, more: Partial<Holding> = {}): Holding => ({
  ...classic(r, cell, more),
  fast: true,
});

function newAcceptor(isDurable = false): Acceptor {
  const config = configOf(3);
  const acceptor = createAcceptor(config.members[0] as (typeof config.members)[number], isDurable);
  adopt(acceptor, config, 1);
  return acceptor;
}

function send(acceptor: Acceptor, message: RegisterRequest): RegisterReply | undefined {
  const effects: AcceptorEffect[] = [];
  stepAcceptor(acceptor, message, effects);
  const reply = effects.find((effect) => effect.kind === 'reply');
  return reply?.kind === 'reply' ? reply.message : undefined;
}

const prepare = (b: Ballot, cell: Cell | null = null): RegisterRequest => {
  return { kind: 'prepare', epoch: 1, key: 'k', ballot: b, fast: cell };
};
const accept = (b: Ballot, cell: Cell, next: Ballot | null = null): RegisterRequest => {
  return { kind: 'accept', epoch: 1, key: 'k', ballot: b, cell, next };
};

describe('ballots', () => {
  it('are ordered by epoch, then round, then proposer', () => {
    const p = 2 ** 53 - 1;
    const ascending = [ZERO, ballot(0, 1), ballot(1, 1), ballot(1, p), ballot(2, 0), ballot(p, p), ballot(1, 1, 2)];
    for (let i = 1; i < ascending.length; i++) {
      const [low, high] = [ascending[i - 1] as Ballot, ascending[i] as Ballot];
      assert.ok(compareBallots(low, high) < 0 && compareBallots(high, low) > 0);
    }
  });

  it('a quorum is more than half of the cluster size', () => {
    assert.deepEqual([1, 2, 3, 4, 5, 6, 7].map(quorumSize), [1, 2, 2, 3, 3, 4, 4]);
  });
});

describe('an acceptor', () => {
  it('accepts a fast value only if it has accepted nothing and the ballot is above its promise', () => {
    const [x, y] = [cellOf('x', ballot(1)), cellOf('y', ballot(2))];
    const fresh = newAcceptor();
    assert.equal(send(fresh, prepare(ballot(1), x))?.kind, 'taken');
    const second = send(fresh, prepare(ballot(2), y)) as Promised;
    assert.equal(second.kind, 'promise');
    assert.equal(second.cell, x);
    assert.equal((send(fresh, prepare(ballot(1), x)) as RegisterReply).kind, 'nack');

    const promised = newAcceptor();
    send(promised, prepare(ballot(2)));
    assert.equal((send(promised, prepare(ballot(1), x)) as RegisterReply).kind, 'nack');
    assert.equal(send(promised, prepare(ballot(2), y))?.kind, 'promise');
    assert.equal(send(promised, prepare(ballot(3), cellOf('z', ballot(3))))?.kind, 'taken');
  });

  it('replies to a duplicate fast Prepare as it did to the original', () => {
    const acceptor = newAcceptor();
    const x = cellOf('x', ballot(1));
    send(acceptor, prepare(ballot(1), x));
    assert.equal(send(acceptor, prepare(ballot(1), x))?.kind, 'taken');
  });

  it('refuses an Accept below its promise, accepts it otherwise, and then promises the next ballot', () => {
    const acceptor = newAcceptor();
    send(acceptor, prepare(ballot(5)));
    assert.equal(send(acceptor, accept(ballot(4), cellOf('x', ballot(4))))?.kind, 'nack');
    assert.equal(send(acceptor, accept(ballot(5), cellOf('y', ballot(5)), ballot(7)))?.kind, 'accepted');
    assert.equal(send(acceptor, prepare(ballot(6)))?.kind, 'nack');
    assert.equal(send(acceptor, prepare(ballot(7)))?.kind, 'promise');
    assert.equal(acceptor.clock, 7);
  });

  it('accepts a duplicate Accept even if it has since promised a higher ballot', () => {
    const acceptor = newAcceptor();
    const y = accept(ballot(5), cellOf('y', ballot(5)));
    send(acceptor, y);
    send(acceptor, prepare(ballot(9)));
    assert.equal(send(acceptor, y)?.kind, 'accepted');
    assert.deepEqual(acceptor.keys.get('k')?.promised, ballot(9));
  });

  it('refuses ballots below its low-water mark for unknown keys', () => {
    const acceptor = newAcceptor();
    acceptor.lowWater = ballot(5, 0, 2);
    acceptor.epoch = 2;
    const low = ballot(4, 1, 2);
    const old = { ...accept(ballot(9), cellOf('x', ballot(9))), epoch: 2 };
    assert.equal(send(acceptor, old)?.kind, 'nack');
    assert.equal(send(acceptor, { ...prepare(low, cellOf('x', low)), epoch: 2 })?.kind, 'nack');
    assert.equal(acceptor.keys.size, 0);
    const later = ballot(5, 1, 2);
    assert.equal(send(acceptor, { ...accept(later, cellOf('x', later)), epoch: 2 })?.kind, 'accepted');
    assert.equal(acceptor.keys.get('k')?.lowWaterBefore, acceptor.lowWater);
  });

  it('purges only the named tombstone, and only if it has promised no higher ballot', () => {
    const forget: RegisterRequest = { kind: 'purge', epoch: 1, key: 'k', ballot: ballot(4), lowWater: ballot(5, 0) };
    const live = newAcceptor();
    send(live, accept(ballot(4), cellOf('x', ballot(4))));
    send(live, forget);
    assert.equal(live.keys.size, 1);

    const other = newAcceptor();
    send(other, accept(ballot(6), EMPTY));
    send(other, forget);
    assert.equal(other.keys.size, 1);

    const promised = newAcceptor();
    send(promised, accept(ballot(4), EMPTY));
    send(promised, prepare(ballot(6)));
    send(promised, forget);
    assert.equal(promised.keys.size, 1);

    const exact = newAcceptor();
    send(exact, accept(ballot(4), EMPTY));
    send(exact, forget);
    assert.equal(exact.keys.size, 0);
    assert.deepEqual(exact.lowWater, ballot(5, 0));
    assert.equal(exact.clock, 5);
  });

  it('applies a chosen hint only to the exact acceptance that the hint names', () => {
    const acceptor = newAcceptor();
    send(acceptor, prepare(ballot(1), cellOf('x', ballot(1))));
    send(acceptor, { kind: 'chosen', epoch: 1, key: 'k', ballot: ballot(1), fast: false });
    assert.equal(acceptor.keys.get('k')?.chosen, false);
    send(acceptor, { kind: 'chosen', epoch: 1, key: 'k', ballot: ballot(1), fast: true });
    assert.equal(acceptor.keys.get('k')?.chosen, true);
  });

  it('reports an epoch mismatch to the proposer, and does not vote while it is inactive', () => {
    const acceptor = newAcceptor();
    assert.equal(send(acceptor, { ...prepare(ballot(1)), epoch: 0 })?.kind, 'oldEpoch');
    assert.equal(send(acceptor, { ...prepare(ballot(1)), epoch: 2 })?.kind, 'behind');
    acceptor.active = false;
    assert.equal(send(acceptor, prepare(ballot(1)))?.kind, 'inactive');
    assert.equal(acceptor.keys.size, 0);
  });

  it('persists a promise or an acceptance before it replies, if it is durable', () => {
    for (const message of [prepare(ballot(1)), accept(ballot(1), cellOf('x', ballot(1)))]) {
      const effects: AcceptorEffect[] = [];
      stepAcceptor(newAcceptor(true), message, effects);
      assert.deepEqual(
        effects.map((effect) => effect.kind),
        ['persist'],
      );
    }
  });
});

describe('the choice of a quorum', () => {
  const [x, y] = [cellOf('x', ballot(3)), cellOf('y', ballot(2))];

  it('is empty if nothing was accepted, if fast values differ, or if a member lacks the fast value', () => {
    assert.equal(choice([NOTHING_HELD, NOTHING_HELD]), null);
    assert.equal(choice([fast(3, x), fast(2, y)]), null);
    assert.equal(choice([fast(3, x), NOTHING_HELD]), null);
  });

  it('is a fast value that all replies report', () => {
    assert.deepEqual(choice([fast(3, x), fast(3, x)]), { fast: true, acceptedAt: ballot(3), cell: x });
  });

  it('is the highest classic acceptance, even if a fast acceptance has a higher ballot', () => {
    assert.equal(choice([fast(9, x), classic(2, y)])?.cell, y);
    assert.equal(choice([classic(2, y), classic(3, x)])?.cell, x);
  });

  it('is known to be chosen from a hint, a classic quorum or unanimous fast acceptances in this epoch', () => {
    const config = configOf(3);
    const known = (replies: Holding[]): boolean => knownChosen(choice(replies), replies, config);
    assert.equal(known([classic(3, x), classic(3, x)]), true);
    assert.equal(known([classic(3, x), NOTHING_HELD]), false);
    assert.equal(known([classic(3, x, { chosen: true }), NOTHING_HELD]), true);
    assert.equal(known([fast(3, x), fast(3, x)]), false);
    assert.equal(known([fast(3, x), fast(3, x), fast(3, x)]), true);
    assert.equal(known([classic(3, x, { acceptedEpoch: 0 }), classic(3, x)]), false);
  });
});

describe('a plain read', () => {
  it('completes if nothing is chosen or the cell is known to be chosen, and is unsettled otherwise', () => {
    const config = configOf(3);
    const x = cellOf('x', ballot(3));
    assert.deepEqual(decideRead([NOTHING_HELD], config), { kind: 'unsettled' });
    assert.deepEqual(decideRead([NOTHING_HELD, fast(3, x)], config), { kind: 'done', cell: null });
    assert.deepEqual(decideRead([classic(3, x), classic(3, x)], config), { kind: 'done', cell: x });
    assert.deepEqual(decideRead([classic(3, x), NOTHING_HELD], config), { kind: 'unsettled' });
    assert.deepEqual(decideRead([classic(3, EMPTY), NOTHING_HELD], config), { kind: 'unsettled' });
  });

  it('does not trust the hint of one member if another member may have purged the key since', () => {
    const config = configOf(3);
    const x = cellOf('x', ballot(3));
    const known = classic(3, x, { chosen: true });
    assert.deepEqual(decideRead([known, NOTHING_HELD], config), { kind: 'done', cell: x });
    assert.deepEqual(decideRead([known, { ...NOTHING_HELD, lowWaterBefore: ballot(2) }], config), {
      kind: 'done',
      cell: x,
    });
    assert.deepEqual(decideRead([known, { ...NOTHING_HELD, lowWaterBefore: ballot(5) }], config), {
      kind: 'unsettled',
    });
    assert.deepEqual(decideRead([known, classic(3, x, { lowWaterBefore: ballot(5) })], config), {
      kind: 'done',
      cell: x,
    });
    const missed = { ...NOTHING_HELD, lowWaterBefore: ballot(5) };
    assert.deepEqual(
      decideRead([known, missed, classic(3, x)], config),
      { kind: 'done', cell: x },
      'a quorum holds it',
    );
  });
});

describe('the decision of a proposer', () => {
  const config = configOf(3);
  const promised = (holding: Holding, more: Partial<Promised> = {}): Promised => {
    return { kind: 'promise', from: 0, epoch: 1, ballot: ballot(9), clock: 9, seen: null, ...holding, ...more };
  };
  const put = (offers: DecisionInput['offers'] = []): DecisionInput => {
    return { kind: 'put', change: putChange('mine', null), life: null, ballot: ballot(99), offers };
  };
  const offer = { ballot: ballot(5), result: 'mine' };

  it('a first attempt writes its own value if the key is empty', () => {
    const decision = decide(put(), [promised(NOTHING_HELD), promised(NOTHING_HELD)], config);
    assert.ok(decision.kind === 'write' && decision.own);
    assert.deepEqual(historyOf(decision.cell), [ballot(99)]);
  });

  it('an existing value is returned if it is known to be chosen, and is written back first otherwise', () => {
    const x = cellOf('x', ballot(3));
    assert.equal(decide(put(), [promised(classic(3, x)), promised(classic(3, x))], config).kind, 'done');
    const decision = decide(put(), [promised(classic(3, x)), promised(NOTHING_HELD)], config);
    assert.ok(decision.kind === 'write' && !decision.own && decision.cell === x);
  });

  it('a retry that finds its ballot in the history succeeds, even after later changes or an erasure', () => {
    const mine = cellOf('mine', ballot(5));
    const found = decide(put([offer]), [promised(classic(5, mine)), promised(classic(5, mine))], config);
    assert.ok(found.kind === 'write' && found.outcome.kind === 'ok' && found.outcome.result === 'mine');
    const erased = makeCell({ live: false, value: null, bind: null }, mine, ballot(7));
    const below = decide(put([offer]), [promised(classic(7, erased)), promised(classic(7, erased))], config);
    assert.ok(below.kind === 'done' && below.outcome.kind === 'ok' && below.outcome.result === 'mine');
    const change = decide(
      { ...put([offer]), kind: 'change' },
      [promised(classic(7, erased)), promised(NOTHING_HELD)],
      config,
    );
    assert.ok(change.kind === 'write' && change.outcome.kind === 'applied');
  });

  it('a retry has an unknown outcome if its ballot may have been dropped from the history or purged', () => {
    let cell = cellOf('x', ballot(6));
    for (let r = 7; r < 7 + HISTORY_MAX; r++) cell = makeCell({ live: true, value: r, bind: null }, cell, ballot(r));
    assert.deepEqual(cell.historyCut, ballot(6));
    const dropped = decide(put([offer]), [promised(classic(30, cell)), promised(classic(30, cell))], config);
    assert.deepEqual(dropped, { kind: 'done', outcome: { kind: 'unknown' } });
    const forgot = { ...NOTHING_HELD, lowWaterBefore: ballot(8, 0) };
    const forgotten = decide(put([offer]), [promised(NOTHING_HELD), promised(forgot)], config);
    assert.deepEqual(forgotten, { kind: 'done', outcome: { kind: 'unknown' } });
  });

  it('a retry learns whether its ballot was applied, however many changes other proposers made since', () => {
    const overwritten = (before: Cell): Cell => {
      let cell = before;
      for (let r = 7; r < 7 + 3 * HISTORY_MAX; r++)
        cell = makeCell({ live: true, value: r, bind: null }, cell, ballot(r, 2 + (r % 2)));
      return cell;
    };
    const retry = (cell: Cell) => {
      const held = classic(60, overwritten(cell));
      return decide({ ...put([offer]), kind: 'change' }, [promised(held), promised(held)], config);
    };
    const earlier = cellOf('x', ballot(4));
    const applied = retry(makeCell({ live: true, value: 'mine', bind: null }, earlier, ballot(5)));
    assert.ok(applied.kind === 'done' && applied.outcome.kind === 'applied');
    // In the remaining cases the offer was not applied. They include a new key, and a key that many proposers changed
    // long ago.
    let old = cellOf('x', ballot(1, 10));
    for (let p = 11; p < 40; p++) old = makeCell({ live: true, value: p, bind: null }, old, ballot(1, p));
    for (const before of [earlier, cellOf('x', ballot(6, 2)), old]) {
      const not = retry(before);
      assert.ok(not.kind === 'done' && not.outcome.kind === 'ok' && not.outcome.result !== 'mine');
    }
  });

  it('a retry completes without writing only if none of its earlier offers can still be chosen', () => {
    const x = cellOf('x', ballot(3));
    const low = decide(put([offer]), [promised(classic(3, x)), promised(classic(3, x))], config);
    assert.equal(low.kind, 'write');
    const high = decide(put([offer]), [promised(classic(7, x)), promised(classic(7, x))], config);
    assert.equal(high.kind, 'done');
    const read: DecisionInput = { ...put([offer]), change: () => ({ draft: null, result: null }) };
    assert.equal(decide(read, [promised(NOTHING_HELD), promised(NOTHING_HELD)], config).kind, 'write');
    assert.equal(
      decide({ ...read, offers: [] }, [promised(NOTHING_HELD), promised(NOTHING_HELD)], config).kind,
      'done',
    );
  });

  it('an erase needs observations from a quorum, and writes the cell to members that lack it', () => {
    const v = ballot(3);
    const x = makeCell({ live: true, value: 'x', bind: { pid: null, node: 'n', key: null, until: null } }, null, v);
    const seen = v;
    const erase: DecisionInput = { kind: 'erase', change: eraseChange(v), life: v, ballot: ballot(99), offers: [] };
    const both = [promised(classic(3, x), { seen }), promised(classic(3, x), { seen })];
    const decision = decide(erase, both, config);
    assert.ok(decision.kind === 'write' && decision.own && !decision.cell.live);
    const one = decide(erase, [promised(classic(3, x), { seen }), promised(classic(3, x))], config);
    assert.deepEqual(one, { kind: 'done', outcome: { kind: 'gave_up' } });
    const lacking = decide(erase, [promised(classic(3, x), { seen }), promised(NOTHING_HELD)], config);
    assert.ok(lacking.kind === 'write' && lacking.cell === x && lacking.outcome.kind === 'gave_up');
    const otherLife = ballot(2);
    const stale = [promised(classic(3, x), { seen: otherLife }), promised(classic(3, x), { seen: otherLife })];
    assert.equal(decide(erase, stale, config).kind, 'done');
  });

  it('a collect writes a tombstone for a key that is not live, and is abandoned for a live key', () => {
    const collect: DecisionInput = { ...put(), kind: 'collect' };
    assert.equal(decide(collect, [promised(NOTHING_HELD), promised(NOTHING_HELD)], config).kind, 'write');
    const x = cellOf('x', ballot(3));
    assert.deepEqual(decide(collect, [promised(classic(3, x)), promised(NOTHING_HELD)], config), {
      kind: 'done',
      outcome: { kind: 'gave_up' },
    });
  });
});

describe('a proposer', () => {
  it('ignores a reply that claims a fast acceptance if it offered no fast value', () => {
    const proposer = createProposer(1);
    Object.assign(proposer, { config: configOf(3), connected: 0b111 });
    const change = createChange('k', () => ({ draft: null, result: null }));
    startOperation(proposer, change, 0, []);
    for (const kind of ['taken', 'promise'] as const) {
      stepReply(
        proposer,
        { kind, from: 1, epoch: 1, ballot: change.ballot, clock: 1, ...NOTHING_HELD, seen: null },
        1,
        [],
      );
      assert.equal(change.answered, kind === 'promise' ? 0b10 : 0);
    }
  });
});
