/**
 * Tests the `ttlMs` option, `kv.list` and `kv.watch`. The other functions of `kv` are tested in registers.int.test.ts.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, kv, PaxosKV, Versions, waitForBucket, type KvEntry, type WriteOptions } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { atom, tuple } from '../../../runtime/index.ts';

const OPTIONS = { seed: 1, nodes: 3 } as const;

async function collect<T>(entries: AsyncIterable<KvEntry<T>>): Promise<KvEntry<T>[]> {
  const all: KvEntry<T>[] = [];
  for await (const entry of entries) all.push(entry);
  return all;
}

const keysOf = (entries: readonly KvEntry[]): Set<unknown> => new Set(entries.map(({ key }) => key));
const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => `item:${i}`);
const setAll = (keys: readonly unknown[]): Promise<unknown> => Promise.all(keys.map((key) => kv.set(key, key)));

test('a key expires ttlMs after set, update, compareAndSet, touch or put', () =>
  simulate(OPTIONS, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const keys = ['set', 'update', 'compareAndSet', 'touch', 'put'];
    const ttl = { ttlMs: 10_000 };
    await n1.run(async () => {
      await kv.set('set', 1, ttl);
      await kv.update('update', () => 1, ttl);
      await kv.compareAndSet('compareAndSet', null, 1, ttl);
      await kv.set('touch', 1);
      await kv.touch('touch', ttl);
      await PaxosKV.put('put', 1, ttl);
    });
    const read = (): Promise<unknown[]> => n2.run(() => Promise.all(keys.map((key) => kv.get(key))));
    await cluster.advance(9000);
    assert.deepEqual(await read(), [1, 1, 1, 1, 1]);
    await cluster.advance(1500);
    assert.deepEqual(await read(), [null, null, null, null, null]);
  }));

test('a write without ttlMs keeps the TTL, and touch renews or removes it', () =>
  simulate(OPTIONS, async (cluster) => {
    const [n1] = cluster.nodes;
    const keys = ['kept', 'renewed', 'removed'];
    await n1.run(() => Promise.all(keys.map((key) => kv.set(key, 1, { ttlMs: 10_000 }))));
    await cluster.advance(6000);
    await n1.run(() => Promise.all([kv.set('kept', 2), kv.touch('renewed', { ttlMs: 10_000 }), kv.touch('removed')]));
    const read = (): Promise<unknown[]> => n1.run(() => Promise.all(keys.map((key) => kv.get(key))));
    await cluster.advance(6000);
    assert.deepEqual(await read(), [null, 1, 1]);
    await cluster.advance(6000);
    assert.deepEqual(await read(), [null, null, 1]);
  }));

test('an invalid ttlMs is rejected and nothing is stored', () =>
  simulate(OPTIONS, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const invalid = [0, -1, NaN, Infinity, 1e300, '1000', null, 1000n].map((ttlMs) => ({ ttlMs }));
      for (const options of [...invalid, { ttlMs: 1000, until: PaxosKV.now() + 1000 }]) {
        const refusal = { code: 'invalid_value', details: { outcome: 'not-applied', path: 'options.ttlMs' } };
        await assert.rejects(kv.set('key', 1, options as WriteOptions), refusal);
      }
      assert.equal(await kv.get('key'), null);
    }),
  ));

test('list yields each live key once with its value, without the keys that Versions uses', () =>
  simulate(OPTIONS, async ({ nodes: [n1, n2] }) => {
    const keys = [...numbered(100), 1.5, ['user', 7], tuple(atom('room'), 1), { id: 1 }];
    await n1.run(async () => {
      await setAll([...keys, 'deleted']);
      await kv.delete('deleted');
      await kv.set('falsy', 0);
      await PaxosKV.put('once', 'first');
      await Versions.append('log', 'started');
    });
    const expected = [...keys.map((key) => ({ key, value: key })), { key: 'falsy', value: 0 }];
    const entries = await n2.run(() => collect(kv.list()));
    assert.deepEqual(new Set(entries), new Set([...expected, { key: 'once', value: 'first' }]));
  }));

test('list selects by prefix and bucket, and stops at the limit', () =>
  simulate({ seed: 1, nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await Bucket.startLink({ bucket: 'other' });
      await waitForBucket('other');
      await setAll([...numbered(50), 'unrelated', ['user', 1], ['room', 1]]);
      await kv.set('item:0', 'other', { bucket: 'other' });
      assert.deepEqual(keysOf(await collect(kv.list({ prefix: 'item:' }))), new Set(numbered(50)));
      assert.deepEqual(keysOf(await collect(kv.list({ prefix: ['user'] }))), new Set([['user', 1]]));
      assert.deepEqual(await collect(kv.list({ bucket: 'other' })), [{ key: 'item:0', value: 'other' }]);
      for (const limit of [1, 40]) assert.equal((await collect(kv.list({ limit }))).length, limit);
    }),
  ));

test('keys that are deleted during a listing are skipped and do not count toward the limit', () =>
  simulate(OPTIONS, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await setAll(numbered(100));
      const order = await collect(kv.list());
      const entries = kv.list({ limit: 60 });
      await entries.next();
      const deleted = order.slice(40, 70).map(({ key }) => key);
      await Promise.all(deleted.map((key) => kv.delete(key)));
      const rest = keysOf(await collect(entries));
      assert.deepEqual([rest.size, deleted.filter((key) => rest.has(key))], [59, []]);
    }),
  ));

test('list reads only a few values ahead of its consumer', () =>
  simulate(OPTIONS, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await setAll(numbered(200));
      const entries = kv.list();
      await entries.next();
      await Promise.all(numbered(200).map((key) => kv.set(key, 'new')));
      const stale = (await collect(entries)).filter(({ value }) => value !== 'new');
      assert.ok(stale.length < 32, `${stale.length} values were read ahead`);
    }),
  ));

test('list throws for invalid options, after an abort and without a quorum', () =>
  simulate(OPTIONS, async (cluster) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      await setAll(numbered(5));
      assert.throws(() => kv.list({ limit: 0 }), { code: 'invalid_value' });
      const abort = new AbortController();
      const entries = kv.list({ signal: abort.signal });
      await entries.next();
      abort.abort();
      await assert.rejects(entries.next(), { code: 'aborted' });
    });
    cluster.crash('n2');
    cluster.crash('n3');
    await n1.run(() => assert.rejects(collect(kv.list()), { code: 'no_quorum' }));
  }));

test('watch reports the current value, a change and the expiry of a key', () =>
  simulate(OPTIONS, async (cluster) => {
    const [n1, n2] = cluster.nodes;
    const seen: unknown[] = [];
    const watch = async (): Promise<void> => {
      for await (const event of kv.watch({ prefix: 'item:' }))
        seen.push(event.kind === 'value' ? event.value : event.kind);
    };
    await n1.run(() => kv.set('item:1', 'first'));
    await n2.run(() => void watch());
    await cluster.until(() => seen.length === 1);
    await n1.run(() => kv.set('item:1', 'second', { ttlMs: 5000 }));
    await cluster.until(() => seen.length === 3);
    assert.deepEqual(seen, ['first', 'second', 'erased']);
  }));
