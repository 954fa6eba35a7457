/**
 * Tests one key or lock under contention from all nodes, with network latency and with callers that do not wait for
 * each other.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { localBucket } from '../../../../kv/bucket/context.ts';
import type { Settled } from '../../../../kv/bucket/requests.ts';
import { kv, locks, PaxosKV, Paxtor, Versions, withLock, type StoreError } from '../../../../kv/index.ts';
import { createCollect } from '../../../../kv/paxos/operation.ts';
import {
  simulate,
  type TestCluster,
  type TestClusterOptions,
  type TestNode,
} from '../../../../kv/tools/testing/index.ts';
import { canonicalKey } from '../../../../runtime/codec/canonical.ts';
import { innerOf } from '../../../../runtime/process/internal-self.ts';
import { GenServer, Next } from '../../../../supervisors/index.ts';

const HIGH_LATENCY = { nodes: 7, clusterSize: 5, latencyMs: [58, 72] } as const;
const LOW_LATENCY = { nodes: 3, latencyMs: [13, 17] } as const;
const SEEDS = 3;
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const codeOf = ({ code }: StoreError): string => code;

/**
 * Makes every node call `ask` at a fixed rate, without waiting for earlier calls. Returns the codes of the failures.
 */
async function stream(
  nodes: readonly TestNode[],
  { everyMs, forMs }: { everyMs: number; forMs: number },
  ask: () => Promise<unknown>,
): Promise<string[]> {
  const failed: string[] = [];
  const askOften = async (): Promise<void> => {
    const asked: Promise<unknown>[] = [];
    for (let ms = 0; ms < forMs; ms += everyMs) {
      asked.push(ask().catch((error: StoreError) => failed.push(codeOf(error))));
      await sleep(everyMs);
    }
    await Promise.all(asked);
  };
  await Promise.all(nodes.map((node) => node.run(askOften)));
  return failed;
}

/** Makes every node write sequentially for `forMs`. Returns the number of successful writes. */
async function writes(nodes: readonly TestNode[], forMs: number): Promise<number> {
  let count = 0;
  const write = async (): Promise<void> => {
    for (const end = Date.now() + forMs; Date.now() < end; await sleep(100))
      await kv.set('key', count).then(() => (count += 1), codeOf);
  };
  await Promise.all(nodes.map((node) => node.run(write)));
  return count;
}

const withSeeds = (options: TestClusterOptions, run: (cluster: TestCluster) => Promise<void>): Promise<void> =>
  simulate({ ...options, seeds: SEEDS }, run);

for (const [options, everyMs, least] of [
  [LOW_LATENCY, 10, 55],
  [HIGH_LATENCY, 50, 30],
] as const)
  test(`a stream of reads starves neither a writer nor other reads, with ${options.nodes} nodes`, () =>
    withSeeds(options, async ({ nodes }) => {
      const reads = stream(nodes, { everyMs, forMs: 10_000 }, () => kv.get('key'));
      const [failed, count] = await Promise.all([reads, writes(nodes.slice(0, 1), 10_000)]);
      assert.deepEqual(failed, []);
      assert.ok(count >= least, `the number of writes is below the minimum: ${count}`);
    }));

test('all puts in a stream of puts of one key succeed with the same value', () =>
  withSeeds({ ...HIGH_LATENCY, latencyMs: [22, 28] }, async (cluster) => {
    const answers = new Set<unknown>();
    await stream(cluster.nodes, { everyMs: 50, forMs: 3000 }, async () => {
      const answer = await PaxosKV.put('key', cluster.random());
      answers.add(answer.ok ? answer.value : answer.error);
    });
    assert.deepEqual(
      [...answers].map((answer) => typeof answer),
      ['number'],
    );
  }));

test('twenty nodes that write one key make progress because the backoff adapts to the round-trip time', () =>
  simulate({ ...HIGH_LATENCY, nodes: 20, clusterSize: 3 }, async ({ nodes }) => {
    const count = await writes(nodes, 15_000);
    assert.ok(count >= 55, `the number of writes is below the minimum: ${count}`);
  }));

for (const [latencyMs, mostMs] of [
  [[1, 2], 400],
  [LOW_LATENCY.latencyMs, 1000],
] as const)
  test(`no node monopolizes a key while a member is unresponsive, at a latency of ${latencyMs[0]} ms`, () =>
    withSeeds({ ...LOW_LATENCY, latencyMs }, async (cluster) => {
      let longestMs = 0;
      const write = async (pauseMs: number): Promise<void> => {
        for (const endMs = Date.now() + 4000; Date.now() < endMs; await sleep(pauseMs)) {
          const beganMs = Date.now();
          await kv.set('key', 1);
          longestMs = Math.max(longestMs, Date.now() - beganMs);
        }
      };
      cluster.cut('n3');
      await Promise.all([2, 4 * latencyMs[0]].map((ms, i) => (cluster.nodes[i] as TestNode).run(() => write(ms))));
      assert.ok(longestMs < mostMs, `the duration is above the limit: ${longestMs} ms`);
    }));

for (const isWrittenAgain of [false, true])
  test(`a proposer does not use a ballot from before a key was purged${isWrittenAgain ? ', even if another node sends a Prepare' : ''}`, () =>
    simulate({ ...LOW_LATENCY, latencyMs: [1, 2] }, async (cluster) => {
      const [first, second] = cluster.nodes;
      // There are enough keys that each member collects some of them.
      const keys = [...'abcdefgh'];
      await first.run(() => Promise.all(keys.map((key) => kv.set(key, 1))));
      await second.run(() => Promise.all(keys.map((key) => kv.delete(key))));
      await cluster.advance(12_000);
      cluster.cut('n3');
      for (const key of keys) {
        if (isWrittenAgain) await second.run(() => void kv.set(key, 2).catch(codeOf));
        await cluster.advance(2.2);
        assert.equal(await first.run(() => kv.set(key, 3)), 3);
      }
    }));

test('a node does not garbage collect a key while it changes that key', () =>
  simulate(LOW_LATENCY, ({ nodes: [node] }) =>
    node.run(async (self) => {
      const key = canonicalKey('key');
      const proposer = localBucket(innerOf(self).scheduler, 'PaxosKV')?.proposer ?? assert.fail();
      await kv.set('key', 1);
      const collect = (): Promise<Settled> => new Promise((tag) => proposer.run(createCollect(key, { tag })));
      const deleted = kv.delete('key');
      await sleep(1);
      assert.equal((await collect()).kind, 'gave_up');
      await deleted;
      assert.equal((await collect()).kind, 'ok');
    }),
  ));

test('an operation that waits behind a contending operation fails promptly when the quorum is lost', () =>
  withSeeds(HIGH_LATENCY, async (cluster) => {
    const [first] = cluster.nodes;
    const busy = writes(cluster.nodes.slice(0, 2), 3000);
    const reads = stream(cluster.nodes.slice(0, 2), { everyMs: 20, forMs: 2000 }, () => kv.get('key'));
    await cluster.advance(1500);
    for (const node of cluster.nodes.slice(2)) cluster.crash(node);
    await cluster.until(() => first.quorate.status?.hasQuorum === false);
    const beganMs = cluster.now.getTime();
    await assert.rejects(
      first.run(() => kv.get('key')),
      { code: 'no_quorum' },
    );
    assert.ok(cluster.now.getTime() - beganMs < 3000);
    await Promise.all([busy, reads]);
  }));

test('a put that times out together with the put it waited for is never applied', () =>
  withSeeds({ nodes: 5, latencyMs: [0.3, 0.9] }, async (cluster) => {
    // With a member down, no put uses a fast round, whose outcome on timeout would be unknown.
    await cluster.stop('n5');
    await cluster.advance(3000);
    const nodes = cluster.nodes.slice(0, 4);
    const notApplied = new Set<unknown>();
    for (let key = 0; key < 80; key++) {
      const put = async (): Promise<void> => {
        const value = cluster.random();
        const answer = await PaxosKV.put(key, value, { timeoutMs: 2 });
        if (!answer.ok && answer.error !== 'unknown') notApplied.add(value);
      };
      await Promise.all(nodes.map((node) => node.run(() => Promise.all([put(), put(), put()]))));
      await cluster.advance(100);
      const found = await cluster.nodes[0].run(() => PaxosKV.get(key));
      assert.ok(!found.ok || !notApplied.has(found.value), `key ${key}`);
    }
    assert.ok(notApplied.size > 100);
  }));

test('a key keeps its throughput when changes arrive faster than they can be applied', () =>
  simulate({ ...LOW_LATENCY, latencyMs: [30, 70] }, async (cluster) => {
    const doneAtMs: number[] = [];
    const endMs = cluster.now.getTime() + 15_000;
    await stream(cluster.nodes.slice(0, 1), { everyMs: 20, forMs: 15_000 }, async () => {
      await kv.set('key', 1, { timeoutMs: 3000 });
      doneAtMs.push(Date.now());
    });
    const { length } = doneAtMs.filter((ms) => ms > endMs - 5000 && ms < endMs);
    assert.ok(length >= 30, `${length} in the last five seconds`);
  }));

test('Versions.latest succeeds while another node appends continuously', () =>
  simulate({ ...LOW_LATENCY, latencyMs: [60, 70] }, async ({ nodes: [writer, reader] }) => {
    let highest = 0;
    const appends = stream([writer], { everyMs: 200, forMs: 8000 }, async () => {
      const { ver } = await Versions.append('log', 'line');
      highest = Math.max(highest, ver);
    });
    const reads = stream([reader], { everyMs: 500, forMs: 5000 }, async () => {
      const before = highest;
      assert.ok(((await Versions.latest('log', { timeoutMs: 1000 }))?.ver ?? 0) >= before);
    });
    assert.deepEqual(await Promise.all([appends, reads]), [[], []]);
  }));

test('a lock is granted while many requests are still being queued, and aborted requests do not block it', () =>
  simulate({ latencyMs: [30, 70] }, async (cluster) => {
    let grants = 0;
    const leaving = new AbortController();
    const want = (): Promise<unknown> =>
      withLock('lock', { signal: leaving.signal }, () => void (grants += 1)).catch(codeOf);
    const crowds = cluster.nodes.map((node) => node.run(() => Promise.all(Array.from({ length: 150 }, want))));
    await cluster.advance(20_000);
    assert.ok(grants >= 10, `the number of grants is below the minimum: ${grants}`);
    leaving.abort();
    await Promise.all(crowds);
    await cluster.nodes[0].run(() => withLock('lock', { timeoutMs: 4000 }, () => undefined));
  }));

for (const options of [{ timeoutMs: 2000 }, { ifAvailable: true }])
  test(`an overloaded lock is still granted to some callers that use ${Object.keys(options).join()}`, () =>
    withSeeds({ latencyMs: LOW_LATENCY.latencyMs }, async (cluster) => {
      const fromMs = cluster.now.getTime() + 5000;
      let grants = 0;
      const failed = await stream(cluster.nodes, { everyMs: 50, forMs: 15_000 }, () =>
        withLock('lock', options, (lock) => void (grants += Number(lock !== null && Date.now() > fromMs))),
      );
      assert.ok(grants >= 15, `the number of grants is below the minimum: ${grants}`);
      assert.ok(failed.every((code) => code === 'timeout'));
    }));

test('lock waiters keep their order through an outage and while other waiters time out', () =>
  withSeeds({ latencyMs: LOW_LATENCY.latencyMs }, async (cluster) => {
    const [node] = cluster.nodes;
    const served: number[] = [];
    let count = 0;
    cluster.cut(node);
    const asked = stream([node], { everyMs: 200, forMs: 10_000 }, () => {
      const i = count++;
      withLock('lock', { timeoutMs: 500 }, () => undefined).catch(codeOf);
      return withLock('lock', { timeoutMs: 60_000 }, () => void served.push(i));
    });
    await cluster.advance(5500);
    cluster.heal();
    assert.deepEqual(await asked, []);
    assert.deepEqual(
      served,
      Array.from({ length: count }, (_, i) => i),
    );
  }));

test('a slow change in the past does not cost a lock waiter its place in the queue', () =>
  simulate({ latencyMs: [1, 2] }, async (cluster) => {
    const [node] = cluster.nodes;
    const served: number[] = [];
    cluster.cut(node);
    const done = node.run(
      async () => {
        const { waits } = await withLock('lock', async () => {
          await sleep(60_000);
          const wait = (timeoutMs: number): Promise<unknown> =>
            withLock('lock', { timeoutMs }, () => served.push(timeoutMs)).catch(codeOf);
          const all = Promise.all([10_000, 10_600, Infinity].map(wait));
          await sleep(10_300);
          return { waits: all };
        });
        await waits;
      },
      { withinMs: 100_000 },
    );
    await cluster.advance(600);
    cluster.heal();
    await done;
    assert.deepEqual(served, [10_600, Infinity]);
  }));

test('without a quorum, ifAvailable is refused even behind many waiters, and leaves no request behind', () =>
  simulate({}, async (cluster) => {
    const [node] = cluster.nodes;
    const refused = (): Promise<void> =>
      assert.rejects(withLock('lock', { ifAvailable: true }, String), { code: 'no_quorum' });
    cluster.cut(node);
    let granted = 0;
    await node.run(async () => {
      for (let i = 0; i < 150; i++) withLock('lock', () => (granted += 1)).catch(codeOf);
      await refused();
      await sleep(30_000);
      for (let i = 0; i < 20; i++) await refused();
    });
    cluster.heal();
    await cluster.until(() => granted === 150);
    assert.deepEqual(await node.run(() => Paxtor.query()), []);
  }));

test('a lock request just after an outage does not fail together with a change that waited through the outage', () =>
  simulate({ latencyMs: [1, 2] }, async (cluster) => {
    const [node] = cluster.nodes;
    const share = (ifAvailable: boolean): Promise<boolean> =>
      node.run(() => withLock('lock', { mode: 'shared', ifAvailable }, (lock) => lock !== null));
    cluster.cut(node);
    const first = share(false);
    await cluster.advance(4995);
    cluster.heal();
    assert.deepEqual(await Promise.all([first, share(true)]), [true, true]);
  }));

test('hundreds of requests for a shared lock are granted within a few round trips', () =>
  simulate({ latencyMs: LOW_LATENCY.latencyMs }, async (cluster) => {
    let holders = 0;
    const share = (): Promise<void> => withLock('lock', { mode: 'shared' }, () => ((holders += 1), sleep(1000)));
    const crowd = cluster.nodes[0].run(() => Promise.all(Array.from({ length: 500 }, share)));
    await cluster.advance(500);
    assert.equal(holders, 500);
    await crowd;
  }));

test("writes with noQuorum: 'retry' keep their order when they are close to their timeout", () =>
  simulate({ ...LOW_LATENCY, latencyMs: [15, 25], seeds: 10 }, async ({ nodes: [node] }) => {
    const done: number[] = [];
    const set = (i: number): Promise<unknown> =>
      kv.set('key', i, { noQuorum: 'retry', timeoutMs: 2000 }).then(() => done.push(i), codeOf);
    await node.run(() => Promise.all(Array.from({ length: 50 }, (_, i) => set(i))));
    assert.ok(done.length > 40);
    assert.deepEqual(
      done,
      done.toSorted((a, b) => a - b),
    );
  }));

test('a lock request with ifAvailable does not overtake requests that are still being queued', () =>
  simulate({ latencyMs: [5, 10] }, ({ nodes: [node] }) =>
    node.run(async () => {
      const leaving = new AbortController();
      const { signal } = leaving;
      const left = once(signal, 'abort');
      const modes = [...new Array<'shared'>(30).fill('shared'), 'exclusive'] as const;
      const crowd = modes.map((mode) => locks.request('lock', { mode, signal }, () => left).catch(() => undefined));
      assert.equal(await locks.request('lock', { mode: 'shared', ifAvailable: true }, (lock) => lock), null);
      leaving.abort();
      await Promise.all(crowd);
    }),
  ));

class Counter extends GenServer<number> {
  override init(): ReturnType<typeof Next.ok<number>> {
    return Next.ok(0);
  }
  override handleCall(_request: unknown, _from: unknown, count: number): ReturnType<typeof Next.reply<number, number>> {
    return Next.reply(count, count + 1);
  }
}

test('an eager singleton is back within seconds of a crash, while all nodes call it', () => {
  const named = (): ReturnType<typeof Paxtor.name> => Paxtor.name('counter', Counter, { eager: true });
  return withSeeds({ ...HIGH_LATENCY, leaseMs: 1500, program: named }, async (cluster) => {
    const { node } = await cluster.nodes[0].run(() => Paxtor.whereis(named()));
    const host = cluster.node(node.split('@')[0] as string);
    const [other, ...rest] = cluster.nodes.filter((one) => one !== host);
    await cluster.advance(5000);
    for (const one of [host, other]) cluster.crash(one as TestNode);
    const crashedMs = cluster.now.getTime();
    let backMs = Infinity;
    await stream(rest, { everyMs: 200, forMs: 6000 }, async () => {
      await GenServer.call(named(), 'add');
      backMs = Math.min(backMs, cluster.now.getTime() - crashedMs);
    });
    assert.ok(backMs < 5000, `the duration is above the limit: ${backMs} ms`);
  });
});
