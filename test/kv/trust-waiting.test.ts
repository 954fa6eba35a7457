/** What the processes of the store keep for those who wait for an answer has a bound. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosKV } from '../../kv/index.ts';
import { OBSERVER } from '../../kv/observe/reporter.ts';
import { CLUSTER } from '../../kv/server/cast.ts';
import { REFUSED } from '../../kv/server/gate.ts';
import { GenServer } from '../../supervisors/index.ts';
import { withInside } from './kit/cluster-inside.ts';

const withNode = (fn: () => Promise<void>): Promise<void> =>
  withInside(async (cluster) => {
    const quorate = await cluster.start(1, { clusterSize: 1, join: () => [] });
    await quorate.ready();
    await quorate.node.run(fn);
  });

test('a request to the cluster that is large is refused', () =>
  withNode(async () => {
    const call = { kind: 'request', request: { kind: 'resize', clusterSize: 1 }, timeoutMs: 100, token: 'x' };
    assert.notDeepEqual(await GenServer.call(CLUSTER, call), REFUSED);
    assert.deepEqual(await GenServer.call(CLUSTER, { ...call, token: 'x'.repeat(10_000) }), REFUSED);
  }));

test('only some look at all processes at once', () =>
  withNode(async () => {
    const questions = Array.from({ length: 100 }, (_, i) => ({ kind: 'process', id: `0.${i}` }));
    const asked = [...questions, { kind: 'trees' }].map((question) => GenServer.sendRequest(OBSERVER, question));
    assert.deepEqual(await GenServer.receiveResponse(asked[100] as never), { kind: 'reply', reply: null });
    assert.notEqual(await GenServer.call(OBSERVER, { kind: 'trees' }), null);
  }));

test('a lifetime beyond all dates is refused', () =>
  withNode(async () => {
    const put = await PaxosKV.put('key', 1, { until: 1e16 });
    assert.equal(put.ok || put.error, 'invalid_value');
  }));
