/** Tests the bounds on what the store's processes retain for callers that wait for a reply. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, PaxosKV, type Quorate } from '../../../kv/index.ts';
import { REPORTER } from '../../../kv/tools/dashboard/reporter.ts';
import { CLUSTER } from '../../../kv/servers/casts.ts';
import { REFUSED } from '../../../kv/servers/store-server.ts';
import type { Self } from '../../../runtime/index.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { GenServer } from '../../../supervisors/index.ts';
import { withCluster } from '../kit/in-process-cluster.ts';

const withPeer = (fn: (self: Self, quorate: Quorate) => Promise<void>): Promise<void> =>
  withCluster(async (cluster) => {
    const quorate = await cluster.start(1, { clusterSize: 1 });
    await quorate.ready();
    const peer = await cluster.stranger('peer@inside');
    await peer.run((self) => fn(self, quorate)).finally(() => peer.stop());
  });

const codeOf = (answer: unknown): unknown => (answer as { code?: string }).code;
const resize = (clusterSize: number): object => ({
  kind: 'request',
  request: { kind: 'resize', clusterSize },
  timeoutMs: 60_000,
});

test('an oversized cluster request from a peer is refused', () =>
  withPeer(async (self, { node }) => {
    const server = tuple(CLUSTER, node.scheduler.nodeName);
    assert.equal(await GenServer.call(server, resize(1), { self }), null);
    assert.deepEqual(await GenServer.call(server, { ...resize(1), token: 'x'.repeat(10_000) }, { self }), REFUSED);
  }));

test('a peer can have at most 1,000 pending requests, and the limit does not apply to the node itself', () =>
  withPeer(async (self, { node }) => {
    const server = tuple(CLUSTER, node.scheduler.nodeName);
    const request = { kind: 'replaceMember', leaving: node.name, joining: 'absent@inside' };
    const waiting = { kind: 'request', request, timeoutMs: 60_000 };
    for (let i = 0; i < 1000; i++) GenServer.sendRequest(server, waiting, { self });
    assert.equal(codeOf(await GenServer.call(server, waiting, { self, timeoutMs: 60_000 })), 'overloaded');
    await assert.rejects(
      node.run(() => Cluster.replaceMember('a@inside', 'b@inside')),
      { code: 'no_member' },
    );
  }));

test('the number of concurrent dashboard queries that scan all processes is limited', () =>
  withPeer(async (self, { node }) => {
    const server = tuple(REPORTER, node.scheduler.nodeName);
    const questions = Array.from({ length: 100 }, (_, i) => ({ kind: 'process', id: `0.${i}` }));
    const asked = [...questions, { kind: 'trees' }].map((question) =>
      GenServer.sendRequest(server, question, { self }),
    );
    assert.deepEqual(await GenServer.receiveResponse(asked[100] as never, { self }), { kind: 'reply', reply: null });
    assert.notEqual(await GenServer.call(server, { kind: 'trees' }, { self }), null);
  }));

test('an expiry time outside the range of Date is refused', () =>
  withPeer(async (_self, { node }) => {
    const put = await node.run(() => PaxosKV.put('key', 1, { until: 1e16 }));
    assert.equal(put.ok || put.error, 'invalid_value');
  }));
