/** Watching the state of an actor, and listing the actors of a type. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors } from '../../../kv/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, countRows, simulateActors, TYPE } from './kit.ts';

test('a watch yields each committed state on another node, across a failover and destroy', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects, on, byRole }) => {
    const [owner, other, third] = await byRole();
    const [seen, closing] = [[] as number[], new AbortController()];
    const watching = third.run(async () => {
      for await (const { count } of subjects.watch('a', { signal: closing.signal })) seen.push(count);
    });
    const steps = [
      () => on(other).add(),
      () => on(other, 'a', { idempotencyKey: 'a write of the same state' }).read(),
      () => cluster.crash(owner),
      () => on(other).add(),
      () => on(other).remove(),
      () => closing.abort(),
    ];
    for (const step of steps) await cluster.advance(300).then((): unknown => step());
    await watching;
    assert.deepEqual(seen, [0, 1, 2, 0]);
  }));

test('a watch activates nothing, gives each watcher a copy, and skips to the latest state', () =>
  simulateActors(Counter, { nodes: 1 }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    assert.deepEqual((await n1.run(() => subjects.watch('unused').next())).value, { count: 0 });
    assert.equal(await countRows(n1), 0);
    await n1.run(async () => {
      const slow = subjects.watch('a');
      await slow.next();
      for (let i = 0; i < 3; i++) await subjects.get('a').add();
      await sleep(100);
      const [{ value: latest }, { value: first }] = await Promise.all([slow.next(), subjects.watch('a').next()]);
      assert.deepEqual([latest, first], [{ count: 3 }, { count: 3 }]);
      assert.notEqual(latest, first);
    });
  }));

test('ending a watch ends its pending next', () =>
  simulateActors(Counter, { nodes: 1 }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(async () => {
      const ended = { done: true, value: undefined };
      const watch = subjects.watch('a');
      await watch.next();
      assert.deepEqual(await Promise.all([watch.next(), watch.return()]), [ended, ended]);
      const unread = subjects.watch('a');
      assert.deepEqual(await Promise.all([unread.next(), unread.return()]), [ended, ended]);
    }),
  ));

test('keys lists the actors of one type that have state, whether or not they sleep', () =>
  simulateActors(Counter, { actors: { idleMs: 1000 } }, async ({ cluster, subjects, on }) => {
    const [n1, n2] = cluster.nodes;
    await on(n1, 'sleeping').add();
    await cluster.advance(2000);
    for (const key of ['destroyed', 'active']) await on(n1, key).add();
    await on(n1, 'destroyed').remove();
    await on(n1, 'unchanged').read();
    await n1.run(() => actors(`${TYPE}s`, Counter).get('of another type').add());
    assert.deepEqual(await n2.run(() => subjects.keys()), ['active', 'sleeping']);
  }));
