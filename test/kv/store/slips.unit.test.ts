/** Tests that common mistakes work or say what to write, that iterators end while they wait, and the bound on calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { capacityOf } from '../../../kv/calls/capacity.ts';
import { kv, PaxosKV, withLock } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { spawn } from '../../../runtime/index.ts';
import { HEAP_BYTES_MAX, scheduler } from '../../../runtime/internal.ts';
import { Task } from '../../../supervisors/index.ts';

const DONE = { done: true, value: undefined };
const onOneNode = (fn: () => Promise<void>): Promise<void> =>
  simulate({ seed: 1, nodes: 1 }, ({ nodes: [n1] }) => n1.run(fn));

test('a mistaken option or value is refused with what to write instead', () =>
  onOneNode(async () => {
    const set = (options: unknown) => () => kv.set('key', 1, options as never);
    const cases: [() => unknown, string][] = [
      ...['ttl', 'TTL', 'EX', 'px', 'ttlSeconds', 'ttl_ms', 'expiresIn'].map((name): [() => unknown, string] => [
        set({ [name]: 60 }),
        'Did you mean ttlMs, in milliseconds?',
      ]),
      [set({ timeout: 5 }), 'Did you mean timeoutMs'],
      [set({ bukcet: 'a' }), 'Did you mean bucket?'],
      [set({ colour: 1 }), 'no option colour. The options are'],
      [set({ NX: true }), 'kv.compareAndSet(key, null, value)'],
      [set('EX'), '{ ttlMs: 60_000 }'],
      [set({ ttlMs: '5000' }), 'write 5000'],
      [set({ timeoutMs: '5000' }), 'write 5000'],
      [set({ timeoutMs: new Date() }), 'not a Date'],
      [set({ ttlMs: new Date() }), 'pass it as until'],
      [set({ ttlMs: PaxosKV.now() + 60_000 }), 'pass it as until'],
      [set({ until: PaxosKV.now() / 1000 }), 'in seconds'],
      [() => kv.set('key', undefined), 'pass null'],
      [() => kv.compareAndSet('key', null, undefined), 'pass null'],
      [() => kv.get(undefined), 'pass a string'],
      [() => kv.set('key', Promise.resolve(1)), 'Await it'],
      [() => kv.set('key', new URL('file:///')), '{ ...instance }'],
      [() => kv.update('key', () => undefined), 'return the new value'],
      [() => kv.update('key', async () => 1), 'must be synchronous'],
      [() => withLock('key', { timeout: 5 } as never, () => 1), 'Did you mean timeoutMs'],
      [() => spawn(() => undefined, { trap_exit: true } as never), 'Did you mean trapExit?'],
    ];
    for (const [call, advice] of cases)
      await assert.rejects(
        async () => call(),
        ({ message }: Error) => message.includes(advice),
        advice,
      );
    assert.equal(await kv.get('key'), null);
  }));

test('until takes a Date, and an update may mutate and return its argument', () =>
  simulate({ seed: 1, nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(() => kv.set('key', [1], { until: new Date(PaxosKV.now() + 5000) }));
    await n1.run(() => kv.update<number[]>('key', (list) => (list?.push(2), list)));
    assert.deepEqual(await n1.run(() => kv.get('key')), [1, 2]);
    await cluster.advance(6000);
    assert.equal(await n1.run(() => kv.get('key')), null);
  }));

test('a read with holding fences the key against earlier holders', () =>
  onOneNode(async () => {
    const earlier = await withLock('lock', ({ key, token }) => ({ key, token, isExclusive: true, state: 'held' }));
    const late = { holding: earlier as never };
    await withLock('lock', async (lock) => {
      await kv.set('key', 1, late);
      assert.equal(await kv.get('key', { holding: lock }), 1);
      await assert.rejects(kv.set('key', 2, late), { code: 'fenced' });
    });
  }));

test('ending an iterator ends its pending next', () =>
  simulate({ seed: 1, nodes: 3 }, async (cluster) => {
    const [n1] = cluster.nodes;
    cluster.cut(n1);
    await n1.run(async () => {
      const never = (): Promise<never> => new Promise(() => undefined);
      const iterators = [kv.watch('key'), kv.list(), PaxosKV.scan(), Task.asyncStream([1], never)];
      for (const iterator of iterators) {
        const [pending, startedMs] = [iterator.next(), PaxosKV.now()];
        await new Promise((resolve) => setTimeout(resolve, 10));
        assert.deepEqual([await iterator.return?.(undefined), await pending], [DONE, DONE]);
        assert.ok(PaxosKV.now() - startedMs < 100);
      }
      await assert.rejects(PaxosKV.keys(), { code: 'no_quorum' });
    });
  }));

test('without capacity a call is refused and has no effect, and finished calls return their capacity', () =>
  onOneNode(async () => {
    const [calls, watches] = [capacityOf(scheduler(), 'calls'), capacityOf(scheduler(), 'watches')];
    const overloaded = { code: 'overloaded', outcome: 'not-applied' };
    for (const capacity of [calls, watches]) capacity.add(HEAP_BYTES_MAX);
    const refused = [kv.set('key', 1), kv.update('key', () => 1), kv.list().next(), kv.watch('key').next()];
    await Promise.all(refused.map((call) => assert.rejects(call, overloaded)));
    const put = await PaxosKV.put('key', 1);
    assert.equal(!put.ok && put.error, 'overloaded');
    for (const capacity of [calls, watches]) capacity.add(-HEAP_BYTES_MAX);
    assert.equal(await kv.get('key'), null);
    const watch = kv.watch('key');
    await Promise.all([watch.next(), kv.set('key', 1), kv.update('key', () => 2), kv.set('key', 3), PaxosKV.keys()]);
    await watch.return?.();
    assert.deepEqual([calls.load, watches.load], [0, 0]);
  }));
