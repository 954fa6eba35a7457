/** Many who wait in `once`, as the requests that come while a service migrates. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { once, withLock, type StoreError } from '../../../kv/index.ts';
import { simulate } from '../../../kv/testing/index.ts';
import { Exit } from '../../../runtime/index.ts';

const codeOf = ({ code }: StoreError): string => code;
const after = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const slowly = (): Promise<string> => after(1000).then(() => 'done');
const failsSlowly = (): Promise<never> => after(1000).then(() => Promise.reject(new Error('no database')));

test('all have the result at once, and not one after the other', () =>
  simulate({ nodes: 3 }, async (cluster) => {
    const crowd = (): Promise<string[]> =>
      Promise.all(Array.from({ length: 200 }, () => once('x', slowly, { timeoutMs: 2000 }).catch(codeOf)));
    const results = await Promise.all(cluster.nodes.map((node) => node.run(crowd)));
    assert.deepEqual(new Set(results.flat()), new Set(['done']));
  }));

test('each waits by its own time and signal, also the first', () =>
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
  [Exit.kill, 'of the last'],
  [Exit.normal, 'of the ended'],
] as const) {
  test(`after one that waits has ended with ${reason.name} the work is that ${result}`, () =>
    simulate({ nodes: 1 }, async (cluster) => {
      const done = await cluster.node('n1').run(async (self) => {
        once('x', failsSlowly).catch(codeOf);
        const waits = async (): Promise<void> => {
          once('x', () => 'of the ended').catch(codeOf);
          await after(500);
        };
        const pid = self.spawn(waits, { implicitSelf: true });
        await after(200);
        self.exit(pid, reason);
        return once('x', () => 'of the last');
      });
      assert.equal(done, result);
    }));
}

test('who waits on a node that stops hears that', () =>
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

test('one that has just got its lock is not ended by the beginning of a stop', () =>
  simulate({ nodes: 3, seeds: 5 }, async (cluster) => {
    const outcomes: string[] = [];
    const work = async (who: number): Promise<string> => {
      for (let i = 0; i < 20; i++) await once([who, i], () => i);
      return 'done';
    };
    const begin = async (who: number): Promise<unknown> =>
      outcomes.push(await withLock(who, () => work(who)).catch(codeOf));
    await cluster.node('n1').run(() => work(0));
    await cluster.node('n1').run(() => [1, 2, 3].forEach((who) => void begin(who)));
    await cluster.advance(50);
    assert.deepEqual(outcomes, []);
    await cluster.stop(cluster.node('n1'));
    assert.deepEqual(outcomes, ['done', 'done', 'done']);
  }));

test('who has little time left when the one before fails does the work', () =>
  simulate({ nodes: 1 }, async (cluster) => {
    const second = async (): Promise<string> => {
      await once('before', () => 1);
      once('x', failsSlowly).catch(codeOf);
      return once('x', slowly, { timeoutMs: 1080 }).catch(codeOf);
    };
    assert.equal(await cluster.node('n1').run(second), 'done');
  }));
