/** An answer counts when it has the ticket that a member was given. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { AcceptorEngine } from '../../../kv/bucket/acceptor/acceptor-engine.ts';
import { Joining } from '../../../kv/bucket/acceptor/joining.ts';
import type { SnapshotPage } from '../../../kv/bucket/acceptor/snapshots.ts';
import { beatenTerm, type Beat } from '../../../kv/bucket/beats.ts';
import { fieldsOf } from '../../../kv/storage/fields.ts';
import { localBucket } from '../../../kv/bucket/local.ts';
import { pushReply, replyTerm, type RequestBatch } from '../../../kv/bucket/wire.ts';
import type { SystemMessage } from '../../../kv/cluster/messages/system-messages.ts';
import { Tickets } from '../../../kv/cluster/messages/tickets.ts';
import { Cluster, PaxosKV, Paxtor, type Quorate } from '../../../kv/index.ts';
import type { Holds } from '../../../kv/locks/holds.ts';
import { LOCK_BUCKET } from '../../../kv/locks/messages.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { realEnv } from '../../../runtime/env.ts';
import type { LocalNode } from '../../../runtime/index.ts';
import { eventually, PATIENT, withInside, type InsideCluster } from '../kit/cluster-inside.ts';

const FORGERIES = [
  { ticket: 'wrong', counts: false },
  { ticket: 'right', counts: true },
] as const;

/** Sends that in the place of the member. */
type Answer = (question: Beat | RequestBatch, term: (ticket: number, place: number) => unknown) => void;

/** Gives the first of three members. What the acceptors of the others answer is up to `replace`. */
async function startAmongForgers(
  cluster: InsideCluster,
  { ticket, counts, bucket }: (typeof FORGERIES)[number] & { bucket: string },
  replace: (acceptor: AcceptorEngine, answer: Answer) => void,
): Promise<LocalNode> {
  const [one, ...others] = (await cluster.startSettledWith(counts ? PATIENT : {}, 1, 2, 3)) as [Quorate, ...Quorate[]];
  for (const { node } of others) {
    await node.run(() => Paxtor.query());
    const acceptor = localBucket(node.scheduler, bucket)?.acceptor;
    assert.ok(acceptor instanceof AcceptorEngine);
    replace(acceptor, (question, term) => {
      const shown = ticket === 'right' ? question.ticket : 1;
      node.send(question.from, term(shown, acceptor.core.place));
    });
  }
  return one.node;
}

for (const forgery of FORGERIES) {
  const which = `with the ${forgery.ticket} ticket ${forgery.counts ? 'counts' : 'does not count'}`;

  test(`a vote ${which}`, () =>
    withInside(async (cluster) => {
      const node = await startAmongForgers(cluster, { ...forgery, bucket: 'PaxosKV' }, (acceptor, answer) => {
        acceptor.onRequests = (batch) => {
          for (const { ballot } of localBucket(node.scheduler, 'PaxosKV')?.proposer?.core.running.values() ?? []) {
            const { epoch, round: clock } = ballot;
            const bytes = fieldsOf((writer) => pushReply(writer, { kind: 'taken', from: 0, epoch, ballot, clock }));
            answer(batch, (ticket, place) => replyTerm(ticket, place, epoch, clock, bytes));
          }
        };
      });
      const put = node.run(() => PaxosKV.put('key', 1, { timeoutMs: forgery.counts ? 30_000 : 1500 }));
      assert.equal((await put.catch(() => ({ ok: false }))).ok, forgery.counts);
    }));

  test(`an answer to a beat ${which}`, () =>
    withInside(async (cluster) => {
      const node = await startAmongForgers(cluster, { ...forgery, bucket: LOCK_BUCKET }, (acceptor, answer) => {
        acceptor.onBeat = (beat) =>
          answer(beat, (ticket, place) => beatenTerm({ ...beat, ticket, place, count: 0, lives: [] }));
      });
      const isHeard = (): boolean => {
        const holds = localBucket(node.scheduler, LOCK_BUCKET)?.locks as Holds;
        return holds.heartbeat.leftMs({ sinceMs: -Infinity, doubters: null }) > 0;
      };
      const holding = node.run(() =>
        Paxtor.withLock('lock', ({ signal }) => eventually(() => signal.aborted || isHeard())),
      );
      await (forgery.counts ? holding : assert.rejects(holding, { code: 'lock_lost' }));
    }));
}

/** Each has all that comes from members' nodes be as true as a forger there can make it: all but the ticket. */
const SPOILERS: Readonly<Record<string, (t: TestContext) => void>> = {
  'a vote on who is a member': (t) => spoil(t, 'voted'),
  'what a new member is given of the configurations': (t) => spoil(t, 'snapshotGiven'),
  'a page of a merge': (t) => {
    const { take } = Joining.prototype;
    t.mock.method(Joining.prototype, 'take', function (this: Joining, page: SnapshotPage) {
      take.call(this, { ...page, ticket: 'guessed' });
    });
  },
};

function spoil(t: TestContext, kind: SystemMessage['kind']): void {
  const { stamp } = Tickets.prototype;
  t.mock.method(Tickets.prototype, 'stamp', function (this: Tickets, to: string, message: SystemMessage) {
    return stamp.call(this, to, message.kind === kind ? ({ ...message, ticket: 'guessed' } as SystemMessage) : message);
  });
}

for (const [what, begin] of Object.entries(SPOILERS))
  test(`${what} counts only with the ticket`, (t) =>
    simulate({ nodes: 4, clusterSize: 3, seeds: 1 }, async (cluster) => {
      const replace = (): Promise<unknown> =>
        cluster.node('n1').run(() => Cluster.replaceMember('n3@127.0.0.1', 'n4@127.0.0.1', { timeoutMs: 60_000 }));
      await cluster.advance(5000);
      begin(t);
      await assert.rejects(replace(), { code: 'timeout' });
      t.mock.restoreAll();
      await replace();
    }));

test("one member's ticket does not answer for another, and who was not asked has none", () => {
  const tickets = new Tickets(realEnv);
  const ballot = { epoch: 1, round: 1, proposer: 1 };
  const question = { kind: 'vote', chain: '$c', epoch: 1, ballot, base: null, config: null } as const;
  const [toTwo] = ['n2', 'n3'].map((name) => tickets.stamp(name, question));
  const answer = { ...toTwo, kind: 'voted', id: 'an id', reply: { kind: 'accepted' } } as SystemMessage;
  assert.deepEqual(
    ['n2', 'n3', 'n4'].map((name) => tickets.admits(name, answer)),
    [true, false, false],
  );
});
