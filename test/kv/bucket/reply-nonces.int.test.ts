/** Tests that a reply counts only if it carries the nonce that the member was given. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AcceptorEngine } from '../../../kv/bucket/acceptor/acceptor-engine.ts';
import { localBucket } from '../../../kv/bucket/context.ts';
import { pushReply, replyTerm } from '../../../kv/bucket/wire.ts';
import { PaxosKV, type Quorate } from '../../../kv/index.ts';
import { fieldsOf } from '../../../kv/storage/fields.ts';
import type { LocalNode } from '../../../runtime/index.ts';
import { LONG_LEASE, withCluster } from '../kit/in-process-cluster.ts';

/** Makes the member answer every request of `asker` with `taken`, without voting. */
function forgeReplies(member: LocalNode, asker: LocalNode, hasNonce: boolean): void {
  const acceptor = localBucket(member.scheduler, 'PaxosKV')?.acceptor;
  assert.ok(acceptor instanceof AcceptorEngine);
  acceptor.onRequests = (batch) => {
    for (const { ballot } of localBucket(asker.scheduler, 'PaxosKV')?.proposer?.core.running.values() ?? []) {
      const { epoch, round: clock } = ballot;
      const bytes = fieldsOf((writer) => pushReply(writer, { kind: 'taken', from: 0, epoch, ballot, clock }));
      member.send(batch.from, replyTerm(hasNonce ? batch.nonce : 1, acceptor.core.memberIndex, epoch, clock, bytes));
    }
  };
}

for (const hasNonce of [false, true]) {
  test(hasNonce ? 'a vote with the right nonce counts' : 'a vote with a wrong nonce does not count', () =>
    withCluster(async (cluster) => {
      const nodes = await cluster.startSettledWith(hasNonce ? LONG_LEASE : {}, 1, 2, 3);
      const [{ node }, ...others] = nodes as [Quorate, ...Quorate[]];
      for (const other of others) await other.node.run(() => PaxosKV.waitForBucket('PaxosKV'));
      for (const other of others) forgeReplies(other.node, node, hasNonce);
      const put = node.run(() => PaxosKV.put('key', 1, { timeoutMs: hasNonce ? 30_000 : 1500 }));
      assert.equal((await put.catch(() => ({ ok: false }))).ok, hasNonce);
    }),
  );
}
