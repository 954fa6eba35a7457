/** Concurrent callers of `once`, such as the requests that arrive while a service migrates. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { once, withLock, type StoreError } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { Exit } from '../../../runtime/index.ts';
import { unlessSoak } from '../../kit/soak.ts';

const codeOf = ({ code }: StoreError): string => code;
const after = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const slowly = (): Promise<string> => after(1000).then(() => 'done');
const failsSlowly = (): Promise<never> => after(1000).then(() => Promise.reject(new Error('no database')));

test('all waiting callers get the result together', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const crowd = (): Promise<string[]> =>
      Promise.all(Array.from({ length: 200 }, () => once('x', slowly, { timeoutMs: 2000 }).catch(codeOf)));
    const results = await Promise.all(cluster.nodes.map((node) => node.run(crowd)));
    assert.deepEqual(new Set(results.flat()), new Set(['done']));
  }));

test('each caller has its own timeout and signal', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    await cluster.node('n1').run(() => void once('x', slowly));
    await cluster.advance(200);
    const results = await cluster.node('n2').run(() => {
      const aborting = new AbortController();
      setTimeout(() => aborting.abort(), 150);
      const waits = [{ timeoutMs: 300 }, { timeoutMs: 100 }, { signal: aborting.signal }, {}];
      return Promise.all(waits.map((wait) => once('x', () => 'again', wait).catch(codeOf)));
    });
    assert.deepEqual(results, ['timeout', 'timeout', 'aborted', 'done']);
  }));

for (const [reason, result] of [
  [Exit.kill, 'last caller'],
  [Exit.normal, 'signaled caller'],
] as const) {
  test(`after a waiting process gets the exit signal ${reason.name}, the ${result} runs its function`, () =>
    simulate({ nodes: 1 }, async (cluster) => {
      const done = await cluster.node('n1').run(async (self) => {
        once('x', failsSlowly).catch(codeOf);
        const waits = async (): Promise<void> => {
          once('x', () => 'signaled caller').catch(codeOf);
          await after(500);
        };
        const pid = self.spawn(waits, { implicitSelf: true });
        await after(200);
        self.exit(pid, reason);
        return once('x', () => 'last caller');
      });
      assert.equal(done, result);
    }));
}

test('waiting callers reject with stopped when their node stops', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    await cluster.node('n1').run(() => void once('x', () => after(60_000)).catch(codeOf));
    await cluster.advance(200);
    const codes: string[] = [];
    const waits = (): void => void once('x', slowly).catch((error: StoreError) => codes.push(error.code));
    await cluster.node('n2').run(() => Array.from({ length: 50 }, waits));
    await cluster.advance(200);
    await cluster.stop(cluster.node('n2'));
    assert.deepEqual(codes, new Array(50).fill('stopped'));
  }));

test('work under a lock can still call once while its node stops', { skip: unlessSoak }, () =>
  simulate({ nodes: 3, seeds: 5 }, async (cluster) => {
    const outcomes: string[] = [];
    const work = async (id: number): Promise<string> => {
      for (let i = 0; i < 20; i++) await once([id, i], () => i);
      return 'done';
    };
    const begin = async (id: number): Promise<unknown> =>
      outcomes.push(await withLock(id, () => work(id)).catch(codeOf));
    await cluster.node('n1').run(() => work(0));
    await cluster.node('n1').run(() => [1, 2, 3].forEach((id) => void begin(id)));
    await cluster.advance(50);
    assert.deepEqual(outcomes, []);
    await cluster.stop(cluster.node('n1'));
    assert.deepEqual(outcomes, ['done', 'done', 'done']);
  }),
);

test('a caller whose timeout is nearly over runs its function when the previous function fails', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const second = async (): Promise<string> => {
      await once('before', () => 1);
      once('x', failsSlowly).catch(codeOf);
      return once('x', slowly, { timeoutMs: 1080 }).catch(codeOf);
    };
    assert.equal(await cluster.node('n1').run(second), 'done');
  }));

test(
  'all callers return the same result, regardless of when the first caller is partitioned',
  { skip: unlessSoak },
  async () => {
    for (let cutMs = 900; cutMs <= 1300; cutMs += 25)
      await simulate({ seed: 1, latencyMs: [10, 10] }, async (cluster) => {
        const results: unknown[] = [];
        const call = (name: string): Promise<unknown> =>
          cluster
            .node(name)
            .run(() => void once('x', () => after(1000).then(() => name)).then((value) => results.push(value), codeOf));
        await call('n1');
        await cluster.advance(cutMs);
        cluster.cut('n1');
        await call('n2');
        await cluster.advance(15_000);
        cluster.heal();
        await call('n1');
        await call('n3');
        await cluster.advance(15_000);
        assert.ok(results.length >= 3, `partitioned at ${cutMs} ms`);
        assert.equal(new Set(results).size, 1, `partitioned at ${cutMs} ms`);
      });
  },
);

test('a result that cannot be stored counts as done, and later callers get null', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await assert.rejects(
        once('x', () => slowly),
        { code: 'invalid_value', outcome: 'applied' },
      );
      assert.equal(await once('x', () => 'again'), null);
    }),
  ));
