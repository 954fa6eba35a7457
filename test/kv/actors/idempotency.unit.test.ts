/** The idempotency keys of calls and messages. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorWith } from '../../kit/errors.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, keysUpTo, onOneNode, runs, simulateActors } from './kit.ts';

test('an idempotency key runs a method once, from any node and after a crash or destroy', () =>
  simulateActors(Counter, {}, async ({ cluster, on, byRole }) => {
    const [owner, other] = await byRole();
    const options = { idempotencyKey: 'order 1' };
    assert.deepEqual(await Promise.all(cluster.nodes.map((node) => on(node, 'a', options).add())), [1, 1, 1]);
    cluster.crash(owner);
    assert.equal(await on(other, 'a', { idempotencyKey: 'order 2' }).add(), 2);
    await on(other, 'a', options).remove();
    assert.equal(await on(other, 'a', options).add(), 1);
    assert.equal(await on(other).read(), 0);
  }));

test('an idempotency key is refused with other arguments, but not with the same ones in another form', () => {
  class Shop extends Counter {
    order({ amount }: { amount: number; item: string }, _note?: string): number {
      return this.add(amount);
    }
  }
  return simulateActors(Shop, { nodes: 1, actors: { idleMs: 500 } }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0], 'a', { idempotencyKey: 'order' });
    assert.equal(await stub.order({ amount: 10, item: 'tea' }), 10);
    await cluster.advance(2000);
    await assert.rejects(stub.order({ amount: 20, item: 'tea' }), { code: 'key_reused', outcome: 'not-applied' });
    assert.equal(await stub.order({ item: 'tea', amount: 10 }, undefined), 10);
    assert.equal(await stub.add(5), 15);
  });
});

test('a throw does not use up an idempotency key', () => {
  class Flaky extends Counter {
    addSecondTime(): number {
      if (this.add() > 0 && runs.length === 1) throw new RangeError('first time');
      return this.state.count;
    }
  }
  return simulateActors(Flaky, { nodes: 1 }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0], 'a', { idempotencyKey: 'order' });
    await assert.rejects(stub.addSecondTime(), RangeError);
    assert.deepEqual([await stub.addSecondTime(), await stub.addSecondTime()], [1, 1]);
  });
});

test('every key is kept for its retention, however many there are', () =>
  onOneNode(Counter, { idleMs: 500, retentionMs: 20_000 }, async (subjects) => {
    const addAll = (): Promise<number[]> =>
      Promise.all(keysUpTo(600).map((idempotencyKey) => subjects.get('a', { idempotencyKey }).add()));
    const results = await addAll();
    await sleep(18_000);
    assert.deepEqual(await addAll(), results);
    assert.equal(runs.length, 600);
  }));

test('after its retention a key is free, unless firstSentAt shows that the call is a retry', () =>
  simulateActors(Counter, { nodes: 1, actors: { retentionMs: 3000 } }, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    const old = on(n1, 'a', { idempotencyKey: 'order', firstSentAt: cluster.now.getTime() });
    assert.deepEqual([await old.add(), await old.add()], [1, 1]);
    await cluster.advance(3500);
    await assert.rejects(old.add(), { code: 'too_old', outcome: 'unknown' });
    assert.equal(await on(n1, 'a', { idempotencyKey: 'order' }).add(), 2);
  }));

test('a firstSentAt in the future is refused', () =>
  simulateActors(Counter, { nodes: 1 }, async ({ cluster, on }) => {
    const stub = on(cluster.nodes[0], 'a', { idempotencyKey: 'order', firstSentAt: 1000 * cluster.now.getTime() });
    await assert.rejects(stub.add(), errorWith('invalid_value', { path: 'firstSentAt' }));
  }));

test('calls and messages share their keys, also if a message is delayed', () =>
  onOneNode(Counter, {}, async (subjects) => {
    const [first, second] = [{ idempotencyKey: 'first' }, { idempotencyKey: 'second' }];
    await Promise.all([first, first, { ...first, delayMs: 500 }].map((options) => subjects.send('a', options).add()));
    await sleep(100);
    assert.deepEqual([await subjects.get('a', first).add(), await subjects.get('a', second).add()], [1, 2]);
    await subjects.send('a', second).add();
    await sleep(1000);
    assert.deepEqual([runs.length, await subjects.parked()], [2, []]);
  }));

test('a message that reuses a key with other arguments is parked at once, and blocks nothing', () =>
  onOneNode(Counter, {}, async (subjects) => {
    for (const amount of [1, 10]) await subjects.send('a', { idempotencyKey: 'order' }).add(amount);
    await subjects.send('a').add(100);
    await sleep(100);
    const [parked] = await subjects.parked();
    assert.deepEqual([parked?.args, parked?.isBlocking, await subjects.peek('a')], [[10], false, { count: 101 }]);
    errorWith('key_reused', {})(parked?.error);
  }));

test('a key whose result was too large to keep still runs its method once', () => {
  class Reporting extends Counter {
    report(): string {
      return String(this.add()).repeat(300_000);
    }
  }
  return onOneNode(Reporting, {}, async (subjects) => {
    const options = { idempotencyKey: 'report' };
    await subjects.get('a', options).report();
    await assert.rejects(subjects.get('a', options).report(), { code: 'too_old' });
    await subjects.send('a', options).report();
    await sleep(2000);
    assert.deepEqual([runs.length, await subjects.parked()], [1, []]);
  });
});
