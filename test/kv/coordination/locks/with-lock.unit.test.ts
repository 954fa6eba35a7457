/** `withLock` and `withLocks` on three healthy nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { QUEUED_MAX } from '../../../../kv/coordination/lock-server/local-queue.ts';
import { kv, leader, once, PaxosKV, Paxtor, withLock, withLocks, type Hold } from '../../../../kv/index.ts';
import type { StoreError } from '../../../../kv/index.ts';
import { Exit } from '../../../../runtime/index.ts';
import { until } from '../../../kit/wait.ts';
import { isFree, never, startHolder, untilQueued } from '../../kit/lock-requests.ts';
import { ThreeNodes } from '../../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on, newKey } = cluster;

const mustNotRun = (): never => assert.fail('The function ran without the lock.');

/** Resolves to the function that ends the holder. */
async function occupy(number: number, key: unknown): Promise<() => Promise<void>> {
  const { pid } = await startHolder(cluster, number, key);
  return () => on(number, async (self) => self.exit(pid, Exit.kill));
}

test('requests are granted in FIFO order', async () => {
  const key = newKey();
  const order: number[] = [];
  const release = await occupy(1, key);
  const waiting: Promise<unknown>[] = [];
  for (let i = 0; i < 9; i++) {
    waiting.push(on((i % 3) + 1, () => withLock(key, () => order.push(i))));
    await untilQueued(cluster, key, i + 2);
  }
  await release();
  await Promise.all(waiting);
  assert.deepEqual(order, [0, 1, 2, 3, 4, 5, 6, 7, 8]);
});

test('requests beyond the queue limit wait on their node, keep their order, and can be aborted', async () => {
  const key = newKey();
  const release = await occupy(2, key);
  const numbers = Array.from({ length: 3 * QUEUED_MAX }, (_, i) => i);
  const served: number[] = [];
  const impatient = new AbortController();
  const work = (i: number): Promise<unknown> =>
    withLock(key, i % 3 === 0 ? { signal: impatient.signal } : {}, () => served.push(i));
  const all = on(1, () => Promise.allSettled(numbers.map(work)));
  await untilQueued(cluster, key, 1 + QUEUED_MAX);
  assert.equal((await on(1, () => Paxtor.query({ prefix: key })))[0]?.waiters.length, numbers.length);
  impatient.abort();
  await untilQueued(cluster, key, 1 + QUEUED_MAX);
  await release();
  assert.equal((await all).filter(({ status }) => status === 'rejected').length, QUEUED_MAX);
  assert.deepEqual(
    served,
    numbers.filter((i) => i % 3 !== 0),
  );
});

test('shared holders run together, and do not overtake a waiting exclusive request', async () => {
  const key = newKey();
  const events: string[] = [];
  let finishReads = (): void => undefined;
  const reading = new Promise<void>((resolve) => (finishReads = resolve));
  const ask = (number: number, name: string, mode: 'shared' | 'exclusive'): Promise<void> =>
    on(number, () =>
      withLock(key, { mode }, async () => {
        events.push(`${name} starts`);
        await reading.then(() => nextTurn());
        events.push(`${name} ends`);
      }),
    );
  const all = [ask(1, 'r1', 'shared'), ask(2, 'r2', 'shared')];
  await until(() => events.length === 2);
  all.push(ask(3, 'w', 'exclusive'));
  await untilQueued(cluster, key, 3);
  all.push(ask(1, 'r3', 'shared'));
  await untilQueued(cluster, key, 4);
  assert.equal(await on(2, () => withLock(key, { mode: 'shared', ifAvailable: true }, (hold) => hold)), null);
  assert.equal(events.length, 2);
  finishReads();
  await Promise.all(all);
  assert.deepEqual(events.slice(-4), ['w starts', 'w ends', 'r3 starts', 'r3 ends']);
});

test('a semaphore admits as many holders as it has permits', async () => {
  const key = newKey();
  let [holders, most] = [0, 0];
  const work = async (): Promise<void> => {
    most = Math.max(most, ++holders);
    await until(() => most >= 3);
    await kv.get(key);
    holders -= 1;
  };
  await Promise.all(Array.from({ length: 24 }, (_, i) => on((i % 3) + 1, () => withLock(key, { permits: 3 }, work))));
  assert.equal(most, 3);
});

test('a request leaves the queue at its timeout or abort', async () => {
  const key = newKey();
  const release = await occupy(1, key);
  await on(2, async () => {
    await assert.rejects(withLock(key, { timeoutMs: 20 }, mustNotRun), { code: 'timeout', outcome: 'not-applied' });
    await Paxtor.query();
    const controller = new AbortController();
    const waiting = withLock(key, { signal: controller.signal }, mustNotRun);
    await untilQueued(cluster, key, 2);
    const cause = new Error('no longer needed');
    controller.abort(cause);
    await assert.rejects(waiting, { code: 'aborted', cause });
  });
  await untilQueued(cluster, key, 1);
  await release();
});

test('an aborted steal has an unknown outcome, unless it was aborted before the call', () =>
  on(1, async () => {
    const controller = new AbortController();
    const options = { steal: true, signal: controller.signal };
    const stealing = withLock(newKey(), options, mustNotRun);
    controller.abort();
    await assert.rejects(stealing, { code: 'aborted', outcome: 'unknown' });
    await assert.rejects(withLock(newKey(), options, mustNotRun), { code: 'aborted', outcome: 'not-applied' });
  }));

test('an error of the function is rethrown, and the lock is released', async () => {
  const key = newKey();
  const error = new Error('on purpose');
  const work = (): never => {
    throw error;
  };
  await on(1, () => assert.rejects(withLock(key, work), error));
  assert.equal(await isFree(cluster, 2, key), true);
});

/** Resolves to the rejection of a call whose lock is stolen, and whose function then ends with `end`. */
async function rejectionAfterSteal(end: (hold: Hold) => unknown): Promise<StoreError> {
  const key = newKey();
  let isRunning = false;
  const work = async (hold: Hold): Promise<unknown> => {
    isRunning = true;
    await until(() => hold.signal.aborted);
    return end(hold);
  };
  const rejection = on(1, () => withLock(key, work).then(mustNotRun, (error: StoreError) => error));
  await until(() => isRunning);
  await on(2, () => withLock(key, { steal: true }, () => undefined));
  return rejection;
}

test('the result of a function that has lost its lock is discarded', async () => {
  const { code, cause } = await rejectionAfterSteal(() => 'result');
  assert.deepEqual([code, cause], ['lock_lost', undefined]);
});

test('an error that the function throws after the loss is the cause of lock_lost', async () => {
  const error = new Error('rollback failed');
  const { code, cause } = await rejectionAfterSteal(() => Promise.reject(error));
  assert.equal(code, 'lock_lost');
  assert.equal(cause, error);
  assert.equal((await rejectionAfterSteal(({ signal }) => signal.throwIfAborted())).cause, undefined);
});

test('withLocks does not deadlock, whatever the order of the keys', async () => {
  const [a, b, c] = [newKey(), newKey(), newKey()];
  const held = new Set<unknown>();
  const work = (keys: string[]): Promise<void> =>
    withLocks(keys, async (holds) => {
      assert.deepEqual(
        holds.map(({ key }) => key),
        keys,
      );
      assert.ok(keys.every((key) => !held.has(key) && held.add(key)));
      await nextTurn();
      for (const key of keys) held.delete(key);
    });
  const orders = [
    [a, b],
    [b, a],
    [c, b, a],
    [b, c],
    [c, a],
    [a, c],
  ];
  await Promise.all(Array.from({ length: 60 }, (_, i) => on((i % 3) + 1, () => work(orders[i % 6] as string[]))));
  await on(2, () => withLocks([a, a], ([first, second]) => assert.equal(first, second)));
});

test('withLocks keeps no lock unless it gets all of them', async () => {
  const [a, b, c] = ['all 1', 'all 2', 'all 3'];
  const release = await occupy(1, b);
  assert.equal(await on(2, () => withLocks([a, b, c], { ifAvailable: true }, (holds) => holds)), null);
  await on(2, () => assert.rejects(withLocks([c, b, a], { timeoutMs: 50 }, mustNotRun), { code: 'timeout' }));
  await on(2, () => Paxtor.query());
  for (const key of [a, c]) assert.equal(await isFree(cluster, 3, key), true);
  await release();
});

test('withLocks rejects and keeps nothing if it loses one lock while it waits for another', async () => {
  const [first, second] = ['partial 1', 'partial 2'];
  const release = await occupy(1, second);
  const rejected = on(2, () => assert.rejects(withLocks([second, first], mustNotRun), { code: 'lock_lost' }));
  await untilQueued(cluster, second, 2);
  await on(3, () => withLock(first, { steal: true }, () => undefined));
  await rejected;
  await release();
  for (const key of [first, second]) await untilQueued(cluster, key, 0);
});

test('keys are copied at the call, so later mutations have no effect', () =>
  on(1, async () => {
    const key = ['a', 'b'];
    await kv.set(key, 'first');
    const locked = withLocks(key, (holds) => holds.map((hold) => hold.key));
    const [watch, observed] = [PaxosKV.watch(key), leader.observe(key)];
    const calls = [leader.campaign(key, 'first'), once(key, () => 'first')];
    key.fill('other');
    assert.deepEqual(await locked, ['a', 'b']);
    await Promise.all(calls);
    assert.equal(await once(['a', 'b'], () => 'second'), 'first');
    for (const events of [watch, observed, leader.observe(['a', 'b'])]) {
      assert.equal(((await events.next()).value as { value?: unknown } | null)?.value, 'first');
      await events.return?.();
    }
  }));

test('an invalid option is refused by name', async () => {
  const cases = [
    [{ mod: 'shared' }, 'mod'],
    [{ mode: 'none' }, 'mode'],
    [{ permits: 0 }, 'permits'],
    [{ permits: 2, mode: 'shared' }, 'permits'],
    [{ ifAvailable: true, steal: true }, 'steal'],
    [{ timeoutMs: -1 }, 'timeoutMs'],
    [{ takeover: 'soon' }, 'takeover'],
  ] as const;
  for (const [options, name] of cases)
    await assert.rejects(withLock('x', options as never, never), { code: 'invalid_value', message: RegExp(name) });
});

test('invalid arguments are refused', async () => {
  const calls = [
    () => withLock('x', never as never, { ifAvailable: true } as never),
    () => withLock(undefined, never),
    () => withLock(never, never),
    () => withLocks('x' as never, never),
    () => Paxtor.lock('x', { self: 5 } as never),
    () => Paxtor.query(5 as never),
  ];
  for (const call of calls) await assert.rejects(call, { code: 'invalid_value' });
});

test('the error for a slip in the arguments says what to write', async () => {
  type Loose = (...args: unknown[]) => Promise<unknown>;
  const [lock, campaign] = [withLock, leader.campaign] as unknown as [Loose, Loose];
  const slips = [
    [() => lock('x', never, { timeoutMs: 1 }), 'withLock(key, options, fn)'],
    [() => lock('x'), 'withLock(key, fn)'],
    [() => lock(never), 'withLock(key, fn)'],
    [() => lock(undefined, never), 'withLock(key, fn)'],
    [() => lock(['x', 'y'], 5000, never), 'withLocks([a, b], fn)'],
    [() => lock('x', { timeout: 1 }, never), 'timeoutMs'],
    [() => lock('x', { timeoutMs: '1' }, never), 'a number of milliseconds'],
    [() => campaign('x', never), 'leader.campaign(name, null)'],
    [() => once('x', {} as never, never as never), 'once(name, fn, options)'],
  ] as const;
  for (const [call, remedy] of slips)
    await assert.rejects(call, ({ code, message }: StoreError) => code === 'invalid_value' && message.includes(remedy));
  assert.equal(await on(1, () => lock(newKey(), undefined, () => 'ran')), 'ran');
});
