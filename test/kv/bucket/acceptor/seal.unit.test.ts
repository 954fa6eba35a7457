/**
 * Tests that a request identifies its intended receiver, so that a different acceptor with the same name and epoch does
 * not vote on it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { localBucket } from '../../../../kv/bucket/context.ts';
import {
  pushRequest,
  readReplies,
  readReplyTerm,
  requestTerm,
  recipientIdOf,
  type PendingAttempt,
} from '../../../../kv/bucket/wire.ts';
import { ZERO } from '../../../../kv/paxos/ballot.ts';
import type { Ballot, Cell, Config, Member, RegisterReply } from '../../../../kv/paxos/messages.ts';
import { fieldsOf } from '../../../../kv/storage/fields.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { nameAtom } from '../../../../runtime/term/atom.ts';
import { tuple2 } from '../../../../runtime/term/tuple.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';

test('a member refuses requests that are addressed to another cluster, member or bucket', async () => {
  await withCluster(async (cluster) => {
    const [a, b] = await cluster.startSettled(1, 2, 3);
    assert.ok(a && b);
    const acceptor = localBucket(a.node.scheduler, 'PaxosKV')?.acceptor?.core;
    const config = acceptor?.config as Config;
    const me = acceptor?.me as Member;
    const bucket = 'PaxosKV';
    const foreignSeals = [
      recipientIdOf('another', bucket, me),
      recipientIdOf(config.cluster, 'Other', me),
      recipientIdOf(config.cluster, bucket, { ...me, id: 'other' }),
    ];
    const put = async (recipientId: number, name: string, r: number): Promise<RegisterReply> => {
      const key = canonicalKey(name, true);
      const ballot: Ballot = { epoch: config.epoch, round: r, proposer: 7 };
      const fast: Cell = {
        live: true,
        once: true,
        value: 'a\u0001',
        created: ballot,
        bind: null,
        history: [],
        historyCut: ZERO,
      };
      const bytes = fieldsOf((writer) =>
        pushRequest(writer, { kind: 'prepare', epoch: config.epoch, key, ballot, fast }),
      );
      const to = tuple2(nameAtom('PaxosKV.Acceptor'), a.node.nodeAtom);
      const term = await b.node.run((self) => {
        self.send(to, requestTerm(self.pid, { recipientId, nonce: 5 }, config.epoch, 7, bytes));
        return self.receive();
      });
      const batch = readReplyTerm(term);
      assert.ok(batch);
      const replies: RegisterReply[] = [];
      const asked = new Map<number, PendingAttempt>([[r, { ballot }]]);
      readReplies(batch, asked, (reply) => replies.push(reply));
      assert.equal(replies.length, 1);
      return replies[0] as RegisterReply;
    };
    for (const [i, seal] of foreignSeals.entries()) {
      const { kind, from } = await put(seal, `strange${i}`, 1000 + i);
      assert.deepEqual({ kind, from }, { kind: 'inactive', from: -1 });
      assert.equal(acceptor?.keys.has(canonicalKey(`strange${i}`, true)), false);
    }
    const { kind, from } = await put(recipientIdOf(config.cluster, bucket, me), 'ours', 1005);
    assert.deepEqual({ kind, from }, { kind: 'taken', from: acceptor?.memberIndex });
  });
});
