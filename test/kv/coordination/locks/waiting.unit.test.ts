/** Waiting for a lock, in simulated time: aborts at every instant, and the warning about a nested request. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { leader, locks, once, Paxtor, withLock, withLocks, type StoreError } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import { holding, never, request, sleep } from '../../kit/lock-requests.ts';
import { isSoak } from '../../../kit/soak.ts';

const CALLS: Readonly<Record<string, (signal: AbortSignal, fn: () => void) => Promise<unknown>>> = {
  withLock: (signal, fn) => withLock('b', { signal }, fn),
  withLocks: (signal, fn) => withLocks(['a', 'b', 'c'], { signal }, fn),
  'Paxtor.lock': (signal, fn) => Paxtor.lock('b', { signal }).then((hold) => (fn(), hold.release())),
};

for (const [name, call] of Object.entries(CALLS))
  test(`${name} either runs or rejects when it is aborted at any instant, and leaves nothing behind`, () =>
    simulate({ latencyMs: [1, 2] }, async (cluster) => {
      const [n1, n2] = cluster.nodes;
      const results = new Set<string>();
      for (let abortMs = 0; abortMs < 120; abortMs += isSoak ? 1 : 4) {
        const other = await holding(n2, 'b');
        await n2.run(() => void sleep(25).then(other.finish));
        await n1.run(async () => {
          const controller = new AbortController();
          let runs = 0;
          setTimeout(() => controller.abort(), abortMs);
          const result = await call(controller.signal, () => (runs += 1)).then(
            () => 'ran',
            ({ code }: StoreError) => code,
          );
          await sleep(100);
          results.add(`${result} ${runs}`);
        });
        assert.deepEqual(await n2.run(() => Paxtor.query()), [], `aborted after ${abortMs} ms`);
      }
      assert.deepEqual([...results], ['aborted 0', 'ran 1']);
    }));

test('a request without a quorum waits, unless it has ifAvailable or steal', () =>
  simulate({}, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    const [waiting, trying, stealing] = [
      await request(n1, 'a'),
      await request(n1, 'b', { ifAvailable: true }),
      await request(n1, 'c', { steal: true }),
    ];
    await cluster.advance(30_000);
    assert.deepEqual([waiting.hold, waiting.result], [null, null]);
    assert.deepEqual([trying.result, stealing.result], ['no_quorum', 'no_quorum']);
    cluster.heal();
    await cluster.until(() => waiting.hold !== null);
  }));

const stuckWarnings = ({ story }: TestCluster): string[] => story.filter((line) => line.includes('lock_wait_stuck'));

const NESTED: Readonly<Record<string, () => Promise<unknown>>> = {
  withLock: () => withLock('job', () => withLock('job', never)),
  withLocks: () => withLock('job', () => withLocks(['a', 'job'], never)),
  'locks.request': () => locks.request('job', () => locks.request('job', never)),
};

for (const [name, nest] of Object.entries(NESTED))
  test(`a request nested on its own key logs one warning with the call site: ${name}`, () =>
    simulate({}, async (cluster) => {
      await cluster.nodes[0].run(() => void nest().catch(() => undefined));
      await cluster.advance(isSoak ? 120_000 : 60_000);
      const warnings = stuckWarnings(cluster);
      assert.equal(warnings.length, 1);
      assert.match(warnings[0] ?? '', /n1 warn.*job.*waiting\.unit\.test\.[jt]s:\d+/);
    }));

test('waiting for another node, or for a busy lock that keeps changing hands, logs no warning', () =>
  simulate({}, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    await holding(n2, 'remote');
    await request(n1, 'remote');
    await n1.run(async () => {
      const work = (i: number): Promise<void> => sleep(100 * i).then(() => withLock('busy', () => sleep(3000)));
      await Promise.all(Array.from({ length: 10 }, (_, i) => work(i)));
    });
    assert.deepEqual(stuckWarnings(cluster), []);
  }));

test('every function that waits for a lock refuses timeoutMs: 0', () =>
  simulate({ nodes: 1 }, ({ nodes: [node] }) =>
    node.run(async () => {
      const options = { timeoutMs: 0 };
      const calls = [
        () => withLock('free', options, String),
        () => withLocks(['free'], options, String),
        () => Paxtor.lock('free', options),
        () => leader.campaign('free', null, options),
        () => once('free', String, options),
      ];
      for (const call of calls)
        await assert.rejects(call, {
          code: 'invalid_value',
          details: { outcome: 'not-applied', path: 'options.timeoutMs' },
        });
    }),
  ));
