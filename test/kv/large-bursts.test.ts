/** A burst on large values goes over the wire a few at a time, however small its requests are and however it ends. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { PaxosKV, Register } from '../../kv/index.ts';
import { Replies } from '../../kv/bucket/acceptor/replies.ts';
import { simulate } from '../../kv/testing/index.ts';

const KEYS = Array.from({ length: 60 }, (_, i) => i);
const LATENCY_MS = 20;
/** Of two members, where all of it would be 60. */
const MEGABYTES_MAX = 25;

/** What members answer to what a node sends before it can have heard of them. */
async function assertFew(t: TestContext, asker: string, burst: () => Promise<unknown>[]): Promise<void> {
  await simulate({ nodes: 4, clusterSize: 3, latencyMs: [LATENCY_MS, LATENCY_MS] }, async (cluster) => {
    for (const key of KEYS) await cluster.node('n1').run(() => Register.set(key, 'x'.repeat(500_000)));
    await cluster.advance(1000);
    let bytes = 0;
    const { answer } = Replies.prototype;
    t.mock.method(
      Replies.prototype,
      'answer',
      function (this: Replies, ...[batch, clock, take, send]: Parameters<typeof answer>) {
        answer.call(this, batch, clock, take, (some) => ((bytes += some.length), send(some)));
      },
    );
    const done = cluster.node(asker).run(async () => void (await Promise.all(burst())));
    await cluster.advance(2 * LATENCY_MS);
    assert.ok(bytes > 1e6 && bytes < MEGABYTES_MAX * 1e6, `${bytes} bytes`);
    await done;
    assert.equal(await cluster.node(asker).run(() => Register.set('after', 1)), 1);
  });
}

test('deletes, whose promises bring the values', (t) =>
  assertFew(t, 'n2', () => KEYS.map((key) => Register.delete(key))));

test('reads that all run out of time', (t) =>
  assertFew(t, 'n2', () => KEYS.map((key) => PaxosKV.get(key, { timeoutMs: 5 }))));

test('reads that are all aborted', (t) =>
  assertFew(t, 'n2', () => {
    const stop = new AbortController();
    const reads = KEYS.map((key) => PaxosKV.get(key, { signal: stop.signal }).catch(() => null));
    return [...reads, PaxosKV.get('none', { timeoutMs: 5 }).then(() => stop.abort())];
  }));
