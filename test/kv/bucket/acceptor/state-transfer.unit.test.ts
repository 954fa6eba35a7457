/**
 * How a member that merges gets the pages of another one's table, over links that are slow, break, and lead to a
 * process that was restarted.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Joining } from '../../../../kv/bucket/acceptor/joining.ts';
import {
  readSnapshot,
  readSnapshotAsk,
  Snapshots,
  type SnapshotPage,
} from '../../../../kv/bucket/acceptor/snapshots.ts';
import type { BucketView } from '../../../../kv/membership/view.ts';
import { foundConfig, nextConfig } from '../../../../kv/membership/config.ts';
import { createAcceptor, stepAcceptor, type Acceptor } from '../../../../kv/paxos/acceptor.ts';
import { ZERO } from '../../../../kv/paxos/ballot.ts';
import type { Member } from '../../../../kv/paxos/messages.ts';
import { adopt } from '../../../../kv/paxos/transfer.ts';
import { decodeTerm, encodeTerm, termToText } from '../../../../runtime/codec/terms.ts';
import { decodeValue } from '../../../../kv/key.ts';
import { realEnv, type Env } from '../../../../runtime/env.ts';
import { createDown } from '../../../../runtime/process/message.ts';
import type { RemoteName, Self } from '../../../../runtime/process/self.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { Exit } from '../../../../runtime/term/exit-reason.ts';
import { Pid } from '../../../../runtime/term/pid.ts';
import { Ref } from '../../../../runtime/term/ref.ts';

const NODE = nameAtom('n2@h');
const [one, two]: readonly Member[] = [1, 2].map((n) => ({ name: `n${n}@h`, id: `r${n}`, boot: 1 }));
const first = foundConfig({ cluster: 'c', clusterSize: 2, members: [one, two] as Member[], bucket: 'B' });
const next = nextConfig(first, { kind: 'replace', member: { ...(two as Member), boot: 2 } });

const keyOf = (i: number): string => termToText(i);

/** Tables have no order. */
function byNumber([a]: readonly unknown[], [b]: readonly unknown[]): number {
  return Number(decodeValue(a)) - Number(decodeValue(b));
}

/** A member with a table, a joiner that asks it, and what is under way between them. */
class Transfer {
  nowMs = 0;
  readonly joining: Joining;
  /** Asks that have not arrived yet. */
  asks: unknown[] = [];
  pages = 0;
  largestBytes = 0;
  /** What a faulty member says instead. */
  spoilt: Partial<SnapshotPage> = {};
  /** What the member does when its pause is over; null: it makes none. */
  goOn: (() => void) | null = null;
  readonly #env: Env = {
    ...realEnv,
    now: () => this.nowMs,
    setTimer: (_ms, fn) => ((this.goOn = fn), { cancel: () => (this.goOn = null) }),
  };
  readonly #acceptor: Acceptor = createAcceptor(one as Member, false);
  #snapshots: Snapshots;
  #watched: { readonly ref: Ref; readonly target: RemoteName } | null = null;
  #refs = 0;

  constructor(values: readonly unknown[]) {
    adopt(this.#acceptor, first);
    for (const [i, value] of values.entries()) {
      const b = { epoch: 1, round: i + 1, proposer: 5 };
      const encoded = termToText(value);
      const cell = { live: true, once: true, value: encoded, created: b, bind: null, history: [], historyCut: ZERO };
      stepAcceptor(this.#acceptor, { kind: 'accept', epoch: 1, key: keyOf(i), ballot: b, cell, next: null }, []);
    }
    adopt(this.#acceptor, next);
    this.#snapshots = this.#serve();
    const self = {
      node: NODE.name,
      pid: new Pid(NODE, 7, 0, 9),
      send: (_to: unknown, term: unknown) => void this.asks.push(term),
      monitor: (target: RemoteName) => {
        const ref = new Ref(NODE, 1, [(this.#refs += 1), 0, 0]);
        this.#watched = { ref, target };
        return ref;
      },
      demonitor: () => true,
    };
    this.joining = new Joining({ bucket: 'B', env: this.#env }, self as unknown as Self, next, first, 1);
  }

  /** As at every look of the acceptor. */
  sweep(): void {
    const view = { present: [one, two] } as unknown as BucketView;
    this.joining.ask(view, true);
  }

  /** The member answers what it was asked; at most so many pages. */
  answer(pagesMax = Infinity): void {
    for (let left = pagesMax; left > 0 && this.asks.length > 0; left--) {
      const ask = readSnapshotAsk(decodeTerm(encodeTerm(this.asks.shift())));
      if (ask !== null) this.#snapshots.onAsk(ask);
    }
  }

  /** Somebody else writes. */
  vote(): void {
    const ballot = { epoch: next.epoch, round: this.#acceptor.clock + 1, proposer: 5 };
    stepAcceptor(this.#acceptor, { kind: 'prepare', epoch: next.epoch, key: keyOf(0), ballot, fast: null }, []);
  }

  /** What was under way is lost, and the joiner hears of it. */
  break(): void {
    this.asks = [];
    assert.ok(this.#watched);
    this.joining.onMessage(createDown(this.#watched.ref, this.#watched.target, Exit.noconnection, undefined));
  }

  /** The member's process was restarted: its table is there, the copies that it served are not. */
  restart(): void {
    this.break();
    this.#snapshots = this.#serve();
  }

  assertWhole(values: readonly unknown[]): void {
    const [state] = this.joining.states;
    assert.deepEqual(
      Array.from(state?.entries ?? [], ([key, { cell }]) => [key, decodeValue(cell?.value)]).sort(byNumber),
      values.map((value, i) => [keyOf(i), value]),
    );
  }

  #serve(): Snapshots {
    return new Snapshots(this.#env, this.#acceptor, (_to, term) => {
      const bytes = encodeTerm(term);
      this.pages += 1;
      this.largestBytes = Math.max(this.largestBytes, bytes.length);
      this.joining.take({ ...(readSnapshot(decodeTerm(bytes), 0) as SnapshotPage), ...this.spoilt });
    });
  }
}

const small = Array.from({ length: 20_000 }, (_, i) => i);

test('a table that takes longer than the time between two looks arrives, and each page once', () => {
  const transfer = new Transfer(small);
  for (let look = 0; transfer.joining.states.length === 0 && look < 100; look++) {
    transfer.sweep();
    transfer.answer(2);
    transfer.nowMs += 2000;
  }
  transfer.assertWhole(small);
  assert.equal(transfer.pages, 1 + 20_000 / 500);
});

test('several pages are under way at a time; few where they, and so votes, would wait behind each other', () => {
  const transfer = new Transfer(Array.from({ length: 60 }, () => 'x'.repeat(100_000)));
  const underWayAfter = (pages: number, eachMs: number): number => {
    for (let page = 0; page < pages; page++) {
      transfer.nowMs += eachMs;
      transfer.answer(1);
    }
    return transfer.asks.length;
  };
  transfer.sweep();
  assert.equal(underWayAfter(10, 1), 8);
  assert.ok(underWayAfter(20, 80) <= 2);
  assert.equal(underWayAfter(20, 1), 8);
});

test('after a broken connection the transfer goes on where it was', () => {
  const transfer = new Transfer(small);
  transfer.sweep();
  transfer.answer(30);
  const { percent } = transfer.joining;
  assert.ok(percent > 50, `${percent} %`);
  transfer.break();
  transfer.nowMs += 20_000;
  transfer.sweep();
  assert.equal(transfer.joining.percent, percent);
  transfer.answer();
  transfer.assertWhole(small);
  assert.equal(transfer.pages, 41);
});

test('a member that was restarted, or has dropped the copy, is asked from the first page on', () => {
  const transfer = new Transfer(small);
  transfer.sweep();
  transfer.answer(30);
  transfer.restart();
  transfer.sweep();
  transfer.answer();
  transfer.assertWhole(small);
});

test('pages are asked for again when nothing has come for long', () => {
  const transfer = new Transfer(small);
  transfer.sweep();
  transfer.answer(30);
  transfer.asks = [];
  transfer.nowMs += 20_000;
  transfer.sweep();
  assert.deepEqual(transfer.asks, []);
  transfer.nowMs += 20_000;
  transfer.sweep();
  transfer.answer();
  transfer.assertWhole(small);
});

test('a page with large values has few of them', () => {
  const large = Array.from({ length: 50 }, (_, i) => ({ text: `${i}`.repeat(50_000), list: [new Uint8Array(10_000)] }));
  const transfer = new Transfer(large);
  transfer.sweep();
  transfer.answer();
  transfer.assertWhole(large);
  assert.ok(transfer.largestBytes < 400_000, `${transfer.largestBytes} bytes`);
  assert.ok(transfer.pages > 10, `${transfer.pages} pages`);
});

test('a member pauses between its pages while others write, and only then', () => {
  const transfer = new Transfer(small);
  transfer.sweep();
  transfer.answer(1);
  transfer.vote();
  transfer.answer();
  assert.equal(transfer.pages, 2);
  transfer.nowMs += 1000;
  transfer.vote();
  transfer.goOn?.();
  assert.equal(transfer.pages, 3);
  transfer.nowMs += 1000;
  transfer.goOn?.();
  transfer.answer();
  transfer.assertWhole(small);
});

test('only members are served, and each has one copy at most', () => {
  const acceptor = createAcceptor(one as Member, false);
  for (const config of [first, next]) adopt(acceptor, config);
  const copies: number[] = [];
  const snapshots = new Snapshots(realEnv, acceptor, (_to, term) =>
    copies.push((readSnapshot(term, 0) as SnapshotPage).copy),
  );
  const ask = (node: string, id: number): void =>
    snapshots.onAsk({ from: new Pid(nameAtom(node), id, 0, 9), config: next, page: 0, ticket: 't' });
  ask('stranger@h', 1);
  assert.deepEqual(copies, []);
  for (const id of [1, 1, 2, 1]) ask('n2@h', id);
  assert.equal(new Set(copies).size, 3);
});

test('a table that ends before its size, or not with it, is not taken for whole', () => {
  for (const spoilt of [{ last: true }, { last: false }, { size: 1001 }]) {
    const values = small.slice(0, 1000);
    const transfer = new Transfer(values);
    transfer.sweep();
    transfer.spoilt = spoilt;
    assert.throws(() => transfer.answer(), /a snapshot of n1@h that does not end after the 100[01] entries/);
    transfer.spoilt = {};
    transfer.sweep();
    transfer.answer();
    transfer.assertWhole(values);
  }
});
