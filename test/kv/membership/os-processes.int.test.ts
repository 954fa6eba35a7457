/** Tests clusters of OS processes with real files. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterStatus, Health, PutResult } from '../../../kv/index.ts';
import { assertResult } from '../../kit/results.ts';
import { unlessSoak } from '../../kit/soak.ts';
import { until } from '../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../kit/cluster-program.ts';
import { namesOf } from './cluster-helpers.ts';

const READY_MS = 120_000;
const NOTHING_MISSING = { missing: 0, example: null };
const NO_QUORUM = { ok: false, error: 'no_quorum' };

async function createCluster(t: TestContext, options: object = {}): Promise<ClusterProgram> {
  const cluster = await ClusterProgram.create(options);
  t.after(() => cluster.end());
  return cluster;
}

async function startReady<const Numbers extends number[]>(
  cluster: ClusterProgram,
  ...numbers: Numbers
): Promise<{ [I in keyof Numbers]: NodeProgram }> {
  const nodes = await Promise.all(numbers.map((number) => cluster.start(number)));
  await Promise.all(nodes.map((node) => node.ask('wholeReady', READY_MS)));
  return nodes as { [I in keyof Numbers]: NodeProgram };
}

function untilStatus(node: NodeProgram, holds: (status: ClusterStatus) => boolean): Promise<void> {
  return until(
    async () => holds(await node.status()),
    async () => `${String(holds)} of ${JSON.stringify(await node.status())}`,
  );
}

function untilGone(node: NodeProgram, key: string): Promise<void> {
  const get = (): Promise<unknown> => node.ask('get', key, { default: null }).catch(() => undefined);
  return until(async () => isDeepStrictEqual(await get(), { ok: true, value: null }), `${key} to be gone`);
}

/** Puts keys sequentially while `work` runs. Resolves to the number of keys and the longest time between two puts. */
async function writeDuring(
  node: NodeProgram,
  prefix: string,
  work: () => Promise<unknown>,
): Promise<{ count: number; pauseMs: number }> {
  let [count, pauseMs, isOver] = [0, 0, false];
  const write = async (): Promise<void> => {
    for (let lastAt = performance.now(), isLast = false; !isLast;) {
      isLast = isOver;
      const result = (await node.ask('put', `${prefix}${count}`, count)) as PutResult<number>;
      pauseMs = Math.max(pauseMs, performance.now() - lastAt);
      if (result.ok) [count, lastAt] = [count + 1, performance.now()];
    }
  };
  await Promise.all([write(), work().finally(() => (isOver = true))]);
  return { count, pauseMs: Math.round(pauseMs) };
}

async function shrinkUnderLoad(t: TestContext, keys: number, limitsPauses: boolean): Promise<void> {
  const [a, b, c, d, e] = await startReady(await createCluster(t, { clusterSize: 5 }), 1, 2, 3, 4, 5);
  await a.ask('load', 'key', keys, 256);
  // From 5 to 4, all members do a state transfer while they vote. That slows the writer if CPUs are scarce.
  for (const [leaving, size, limitMs] of [
    [e, 4, 5000],
    [d, 3, 1000],
  ] as const) {
    const prefix = `to ${size} `;
    const { count, pauseMs } = await writeDuring(b, prefix, () => leaving.stop().then(() => a.ask('resize', size)));
    t.diagnostic(`to ${size} members: ${count} puts, longest pause ${pauseMs} ms`);
    if (limitsPauses) assert.ok(pauseMs <= limitMs, `a pause of ${pauseMs} ms`);
    assert.deepEqual(await c.ask('missing', prefix, count), NOTHING_MISSING);
  }
  await a.kill();
  assert.deepEqual(await c.ask('missing', 'key', keys), NOTHING_MISSING);
}

test('shrinking from 5 to 4 to 3 members under load loses nothing', { skip: unlessSoak }, (t) =>
  shrinkUnderLoad(t, 5000, false),
);

test(
  'with 50,000 keys, shrinking from 4 to 3 pauses a writer for at most 1 s, and from 5 to 4 loses nothing',
  { skip: unlessSoak },
  (t) => shrinkUnderLoad(t, 50_000, true),
);

test(
  'a node that cannot join while a member is down reports no_quorum, and joins when that member returns',
  { skip: unlessSoak },
  async (t) => {
    const cluster = await createCluster(t);
    const [a, b] = await startReady(cluster, 1, 2);
    await a.ask('put', 'key', 1);
    await b.kill();
    const c = await cluster.start(3);
    const expected = [{ code: 'no_quorum', nodes: namesOf(2), available: 1, needed: 2, joining: namesOf(3) }];
    for (const node of [a, c]) await untilStatus(node, ({ conditions }) => isDeepStrictEqual(conditions, expected));
    await cluster.start(2);
    assert.deepEqual(await c.ask('wholeReady', READY_MS), { role: 'voter' });
    assertResult(await c.ask('get', 'key'), { ok: true, value: 1 });
  },
);

for (const storage of ['disk', 'memory']) {
  test(
    `a rolling restart under load that waits for ready() loses nothing: ${storage}`,
    { skip: unlessSoak },
    async (t) => {
      const cluster = await createCluster(t, { storage });
      const members = await startReady(cluster, 1, 2, 3);
      const [client] = await startReady(cluster, 4);
      await client.ask('load', 'key', 2000, 256);
      const { count } = await writeDuring(client, 'during', async () => {
        for (const [i, node] of members.entries()) {
          // After the graceful shutdown of n3, the non-voting node has its vote.
          node.signal(i === 2 ? 'SIGTERM' : 'SIGKILL');
          await node.ended;
          const [again] = await startReady(cluster, i + 1);
          assertResult(await again.ask('put', `first of ${i}`, 1), { ok: true, value: 1 });
          assert.equal(await again.ask('useName', `name ${i}`), true);
        }
      });
      assert.deepEqual(await client.ask('missing', 'key', 2000), NOTHING_MISSING);
      assert.deepEqual(await client.ask('missing', 'during', count), NOTHING_MISSING);
    },
  );

  test(`a member whose system thread is killed votes again: ${storage}`, { skip: unlessSoak }, async (t) => {
    const [a, b, c] = await startReady(await createCluster(t, { storage }), 1, 2, 3);
    await a.ask('put', 'key', 1);
    await a.ask('killThread');
    await until(
      () => a.stderr.match(/quorum_reached/g)?.length === 2,
      () => a.stderr,
    );
    await a.ask('wholeReady', READY_MS);
    await b.kill();
    for (const node of [a, c]) assertResult(await node.ask('get', 'key'), { ok: true, value: 1 });
  });
}

test('the store is available with one of three nodes killed, and returns no_quorum with two killed', async (t) => {
  const [a, b, c] = await startReady(await createCluster(t), 1, 2, 3);
  await a.ask('put', 'kept', 'yes');
  await c.ask('bind', 'bound', 'to a process of n3');
  await c.kill();
  assertResult(await b.ask('put', 'kept', 'no'), { ok: true, value: 'yes' });
  for (const node of [a, b]) await untilGone(node, 'bound');
  await b.kill();
  await untilStatus(a, ({ hasQuorum }) => !hasQuorum);
  assertResult(await a.ask('get', 'kept'), NO_QUORUM);
  await assert.rejects(a.ask('put', 'kept', 'no', { noQuorum: 'fail' }), { code: 'no_quorum' });
});

test('a key that is bound to a process is erased on every node after the process or its thread exits', async (t) => {
  const nodes = await startReady(await createCluster(t, { threads: 2 }), 1, 2, 3);
  const [a, b] = nodes;
  const places = { process: null, worker: { thread: 2 }, isolated: { isolated: true }, system: { thread: 1 } };
  for (const [key, place] of Object.entries(places)) {
    await (place === null ? b.ask('bind', key, 'bound') : b.ask('bindThread', key, place));
    assertResult(await a.ask('get', key), { ok: true, value: 'bound' });
    await b.ask('unbind', key);
    for (const node of nodes) await untilGone(node, key);
    assertResult(await a.ask('put', key, 'again'), { ok: true, value: 'again' });
  }
});

test('a key that is bound to a process on a paused node is erased within seconds', { skip: unlessSoak }, async (t) => {
  const [a, , c] = await startReady(await createCluster(t), 1, 2, 3);
  assert.deepEqual(await c.ask('bind', 'bound', 1), { ok: true, value: 1 });
  const pausedAt = performance.now();
  c.signal('SIGSTOP');
  await untilGone(a, 'bound');
  const tookMs = performance.now() - pausedAt;
  assert.ok(tookMs > 3000 && tookMs < 20_000, `it took ${tookMs.toFixed()} ms`);
});

test(
  'a node that runs on one thread is considered down after a pause of 10 to 40 s',
  { skip: unlessSoak },
  async (t) => {
    const [a, ...others] = await startReady(await createCluster(t, { threads: 0 }), 1, 2, 3);
    const pausedAt = performance.now();
    for (const other of others) other.signal('SIGSTOP');
    await until(async () => !((await a.ask('health')) as Health).ready);
    const tookMs = performance.now() - pausedAt;
    assert.ok(tookMs > 10_000 && tookMs < 40_000, `it took ${tookMs.toFixed()} ms`);
  },
);
