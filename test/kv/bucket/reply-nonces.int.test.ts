/** An answer counts when it has the ticket that a member was given. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AcceptorEngine } from '../../../kv/bucket/acceptor/acceptor-engine.ts';
import { beatenTerm, type Beat } from '../../../kv/bucket/beats.ts';
import { localBucket } from '../../../kv/bucket/local.ts';
import { pushReply, replyTerm, type RequestBatch } from '../../../kv/bucket/wire.ts';
import { PaxosKV, Paxtor, withLock, type Quorate } from '../../../kv/index.ts';
import type { Holds } from '../../../kv/locks/holds.ts';
import { LOCK_BUCKET } from '../../../kv/locks/messages.ts';
import { fieldsOf } from '../../../kv/storage/fields.ts';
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
      const holding = node.run(() => withLock('lock', ({ signal }) => eventually(() => signal.aborted || isHeard())));
      await (forgery.counts ? holding : assert.rejects(holding, { code: 'lock_lost' }));
    }));
}
