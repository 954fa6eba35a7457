/**
 * Tests that a burst of operations on large values is sent a few at a time, even if the requests are small or the
 * callers abandon them.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { kv, PaxosKV, type Quorate } from '../../../../kv/index.ts';
import { Replies } from '../../../../kv/bucket/acceptor/replies.ts';
import { Batches } from '../../../../kv/bucket/proposer/batches.ts';
import { localBucket } from '../../../../kv/bucket/context.ts';
import { createOperationOf } from '../../../../kv/bucket/requests.ts';
import { encodeKey, encodeValue } from '../../../../kv/key.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { realEnv } from '../../../../runtime/env.ts';
import { run } from '../../../../runtime/index.ts';
import { until } from '../../../kit/wait.ts';
import { withCluster } from '../../kit/in-process-cluster.ts';
import { kvOf } from '../../kit/bind-to-node.ts';

const KEYS = Array.from({ length: 60 }, (_, i) => i);
const LATENCY_MS = 20;

function countReplies(t: TestContext, count: (bytes: number) => void): void {
  const { answer } = Replies.prototype;
  t.mock.method(
    Replies.prototype,
    'answer',
    function (this: Replies, ...[batch, take, send]: Parameters<typeof answer>) {
      return answer.call(this, batch, take, (some) => (count(some.length), send(some)));
    },
  );
}

/** Asserts that a node sends only a few requests of the burst before the first reply can arrive. */
async function assertFew(t: TestContext, burst: () => Promise<unknown>[]): Promise<void> {
  await simulate({ nodes: 3, latencyMs: [LATENCY_MS, LATENCY_MS] }, async (cluster) => {
    for (const key of KEYS) await cluster.node('n1').run(() => kv.set(key, 'x'.repeat(500_000)));
    await cluster.advance(1000);
    const { mock } = t.mock.method(Batches.prototype, 'add');
    const done = cluster.node('n2').run(async () => void (await Promise.all(burst())));
    await cluster.advance(1.5 * LATENCY_MS);
    assert.ok(
      mock.callCount() > 0 && mock.callCount() < KEYS.length / 3,
      `the number of requests is outside the expected range: ${mock.callCount()}`,
    );
    await done;
    assert.equal(await cluster.node('n2').run(() => kv.set('after', 1)), 1);
  });
}

test('deletes of large values are throttled, because their promises carry the values', (t) =>
  assertFew(t, () => KEYS.map((key) => kv.delete(key))));

test('reads of large values are throttled even if they all time out', (t) =>
  assertFew(t, () => KEYS.map((key) => PaxosKV.get(key, { timeoutMs: 5 }))));

test('reads of large values are throttled even if they are all aborted', (t) =>
  assertFew(t, () => {
    const stop = new AbortController();
    const reads = KEYS.map((key) => PaxosKV.get(key, { signal: stop.signal }).catch(() => null));
    return [...reads, run((self) => self.receive({ timeoutMs: 5, otherwise: null })).then(() => stop.abort())];
  }));

test('members throttle large replies to a non-voting node, which cannot know the sizes in advance', (t) =>
  withCluster(async (cluster) => {
    const [member] = await cluster.startSettledWith({ threads: 0, clusterSize: 1 }, 1);
    const client = await cluster.start(4, { threads: 0, clusterSize: 1, peers: [cluster.name(1)] });
    await client.ready();
    for (const key of KEYS) await kvOf(member as Quorate).set(key, 'x'.repeat(500_000));
    let [inTurn, most] = [0, 0];
    countReplies(t, (bytes) => {
      if (inTurn === 0) setImmediate(() => (inTurn = 0));
      most = Math.max(most, (inTurn += bytes));
    });
    await Promise.all(KEYS.map((key) => kvOf(client).delete(key, { timeoutMs: 60_000 })));
    assert.ok(most > 500_000 && most < 5e6, `expected 0.5 to 5 MB in one turn, not ${most} bytes`);
  }));

test('a steady stream of reads recovers after a burst that timed out', () =>
  simulate({ nodes: 3, latencyMs: [10, 10] }, (cluster) =>
    cluster.node('n2').run(async () => {
      await kv.set('large', 'x'.repeat(500_000));
      const read = async (): Promise<boolean> => (await PaxosKV.get('large', { timeoutMs: 300 })).ok;
      const reads = Array.from({ length: 200 }, read);
      for (let i = 0; i < 120; i++) {
        await run((self) => self.receive({ timeoutMs: 15, otherwise: null }));
        reads.push(read());
      }
      const answers = await Promise.all(reads);
      assert.deepEqual([answers[199], answers.slice(-20).includes(false)], [false, false]);
    }),
  ));

test('an oversized key or value is refused before it is fully encoded', (t) => {
  const get = t.mock.fn();
  const sparse = Object.defineProperty([], 5e6, { get, enumerable: true });
  for (const encode of [encodeKey, encodeValue]) assert.match(JSON.stringify(encode(sparse)), /the limit is 1048576/);
  assert.equal(get.mock.callCount(), 0);
});

test('a single-member cluster spreads a burst of large reads from another thread over several event loop turns', () =>
  withCluster(async (cluster) => {
    const [member] = await cluster.startSettledWith({ threads: 0, clusterSize: 1 }, 1);
    assert.ok(member);
    await kvOf(member).set('large', 'x'.repeat(500_000));
    const proposer = localBucket(member.node.scheduler, 'PaxosKV')?.proposer;
    const request = { kind: 'get', key: canonicalKey('large'), timeoutMs: 60_000 } as const;
    let answered = 0;
    for (const _ of KEYS) proposer?.run(createOperationOf(request, realEnv, realEnv.now(), () => answered++));
    assert.ok(answered < 10, `too many operations were answered at once: ${answered}`);
    await until(() => answered === KEYS.length);
  }));
