/** `actors.keys`: its order, its pages, its options and what it reads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { actors, type ActorKeysOptions } from '../../../kv/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, Journal, keysUpTo, onOneNode, simulateActors, simulated, TYPE } from './kit.ts';
import { APPLIED_MS } from './registers.ts';

async function store(keys: readonly string[]): Promise<void> {
  await Promise.all(keys.map((key) => simulated<Counter>().get(key).add()));
}

async function collect(keys: AsyncIterable<string>): Promise<string[]> {
  const all = [];
  for await (const key of keys) all.push(key);
  return all;
}

test('keys are listed in the order of their UTF-8 bytes, by prefix, after a key and up to a limit', () =>
  onOneNode(Counter, {}, async (subjects) => {
    const ordered = ['', 'a', 'a\0', 'a10', 'a9', 'b', 'é', '\uffee', '😀'];
    for (const key of ordered.toReversed()) await subjects.get(key).add();
    await actors(`${TYPE}s`, Counter).get('a of another type').add();
    await subjects.get('a that was only read').read();
    await subjects.get('a that was destroyed').add();
    await subjects.get('a that was destroyed').remove();
    for (const prefix of [undefined, '', 'a', 'a1', 'c', '😀'])
      for (const after of [undefined, '', 'a', 'a2', 'z', '😀'])
        for (const limit of [undefined, 1, 2]) {
          const follows = (key: string): boolean =>
            after === undefined || Buffer.compare(Buffer.from(key), Buffer.from(after)) > 0;
          const expected = ordered.filter((key) => key.startsWith(prefix ?? '') && follows(key)).slice(0, limit);
          const listing = subjects.keys({ prefix, after, limit });
          assert.deepEqual([await listing, await collect(listing)], [expected, expected]);
        }
  }));

test('keys that agree in more bytes than are ordered are each listed once', () =>
  onOneNode(Counter, {}, async (subjects) => {
    const stem = 'é'.repeat(1000);
    const keys = ['a1', 'a2', 'a3', 'b'].map((end) => stem + end);
    await store(keys);
    await sleep(APPLIED_MS);
    const paged: string[] = [];
    while (paged.length < keys.length + 1) {
      const [next] = await subjects.keys({ prefix: `${stem}a`, after: paged.at(-1), limit: 1 });
      if (next === undefined) break;
      paged.push(next);
    }
    assert.deepEqual(paged, keys.slice(0, 3));
  }));

test('an iteration requests one page at a time', (t) =>
  onOneNode(Counter, {}, async (subjects) => {
    const keys = keysUpTo(600).sort();
    await store(keys);
    const { mock } = t.mock.method(channelAt(currentScheduler(), TYPE).committed, 'page');
    const listed = [];
    for await (const key of subjects.keys()) assert.equal(mock.callCount(), Math.ceil(listed.push(key) / 500));
    assert.deepEqual(listed, keys);
  }));

test('a listing with a small limit skips the records of many destroyed actors in a few pages', (t) =>
  onOneNode(Counter, {}, async (subjects) => {
    await store(keysUpTo(60));
    await Promise.all(keysUpTo(60).map((key) => subjects.get(key).remove()));
    await store(['x', 'y']);
    const { mock } = t.mock.method(channelAt(currentScheduler(), TYPE).committed, 'page');
    assert.deepEqual(await subjects.keys({ limit: 1 }), ['x']);
    assert.equal(mock.callCount(), 6);
  }));

test('a listing reads no state', (t) =>
  onOneNode(Journal, {}, async (subjects, { registers }) => {
    await subjects.get('a').note('x'.repeat(10_000));
    await sleep(APPLIED_MS);
    const { mock } = t.mock.method(registers, 'page');
    const countBytesRead = async (): Promise<number> =>
      JSON.stringify(await Promise.all(mock.calls.flatMap(({ result }) => result ?? []))).length;
    assert.deepEqual(await subjects.keys(), ['a']);
    assert.ok((await countBytesRead()) < 1000);
    await subjects.scan();
    assert.ok((await countBytesRead()) > 10_000);
  }));

test('the result can be used as a promise of all keys', () =>
  onOneNode(Counter, {}, async (subjects) => {
    await subjects.get('a').add();
    const options = { prefix: 'a' };
    const keys: Promise<string[]> = subjects.keys(options);
    options.prefix = 'changed after the call';
    let ends = 0;
    const results = await Promise.all([
      keys,
      keys.then((all) => all),
      keys.catch(() => []),
      keys.finally(() => ends++),
    ]);
    assert.deepEqual([results[0], new Set(results).size, ends], [['a'], 1, 1]);
    assert.equal(await subjects.keys({ limit: 0 }).catch(() => 'caught'), 'caught');
  }));

test('an invalid option is refused by name', () =>
  onOneNode(Counter, {}, async (subjects) => {
    const invalid = {
      prefix: [['a'], 'a'.repeat(1025)],
      after: [null, 7],
      limit: [0, 1.5, '1'],
      signal: [1],
      start: ['a'],
    };
    for (const [name, values] of Object.entries(invalid))
      for (const value of values) {
        const listing = subjects.keys({ [name]: value } as ActorKeysOptions);
        const error = { code: 'invalid_value', details: { outcome: 'not-applied', path: `options.${name}` } };
        await assert.rejects(listing, error);
        await assert.rejects(collect(listing), error);
      }
  }));

test('a listing ends when its signal aborts, and fails without a quorum', () =>
  simulateActors(Counter, {}, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    await n1.run(async () => {
      await store(['a', 'b']);
      const abort = new AbortController();
      const keys = subjects.keys({ signal: abort.signal })[Symbol.asyncIterator]();
      assert.equal((await keys.next()).value, 'a');
      abort.abort();
      await assert.rejects(keys.next(), { code: 'aborted' });
      await assert.rejects(subjects.keys({ signal: abort.signal }), { code: 'aborted' });
    });
    cluster.cut(n1);
    await n1.run(() => assert.rejects(subjects.keys(), { code: 'no_quorum' }));
  }));
