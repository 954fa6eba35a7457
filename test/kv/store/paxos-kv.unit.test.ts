/** Tests the write-once API `PaxosKV`: puts, gets, lifetimes and listings. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PaxosKV, type PutOptions, type StoreError } from '../../../kv/index.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { run, self as currentProcess } from '../../../runtime/index.ts';
import { isDown } from '../../../runtime/process/message.ts';
import { atom, nameAtom } from '../../../runtime/term/atom.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { eventually, settled } from '../kit/in-process-cluster.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';
import { assertResult } from '../../kit/results.ts';

const NOT_FOUND = { ok: false, error: 'not_found', outcome: 'not-applied' };
const cluster = new ThreeNodes();
const { on, newKey } = cluster;

async function untilErased(key: unknown): Promise<void> {
  for (const number of [1, 2, 3]) {
    let last: unknown;
    await eventually(
      async () => {
        last = await on(number, () => PaxosKV.get(key));
        return JSON.stringify(last) === JSON.stringify(NOT_FOUND);
      },
      () => `node ${number} has ${JSON.stringify(last)}`,
    );
  }
}

async function put(key: unknown, value: unknown, options: PutOptions): Promise<void> {
  assertResult(await PaxosKV.put(key, value, options), { ok: true, value });
}

test('the first of several concurrent puts wins, and every caller gets its value', async () => {
  const key = newKey();
  const answers = await Promise.all([1, 2, 3, 1, 2, 3].map((n, i) => on(n, () => PaxosKV.put(key, i))));
  const values = new Set(answers.map((a) => (a.ok ? a.value : a.error)));
  assert.equal(values.size, 1);
  for (const n of [1, 2, 3]) assert.deepEqual(await on(n, () => PaxosKV.get(key)), answers[0]);
});

test('many keys that all nodes put concurrently have the same value on every node', async () => {
  const puts = Array.from({ length: 600 }, (_, i) =>
    on(1 + (i % 3), () => PaxosKV.put(tuple(atom('many'), i % 200), i)),
  );
  await Promise.all(puts);
  for (let i = 0; i < 200; i += 17) {
    const [a, b] = await Promise.all([1, 2].map((n) => on(n, () => PaxosKV.get(tuple(atom('many'), i)))));
    assert.deepEqual(a, b);
    assert.equal(a?.ok === true && (a.value as number) % 200, i);
  }
});

test('keys and values can be any terms, equal keys are the same key, and values are copied', async () => {
  const key = newKey();
  const value = {
    list: [1, 'two', tuple(atom('three'), 3n)],
    map: new Map([[1, 2]]),
    nothing: null,
    bytes: Buffer.from([1, 2]),
  };
  await put({ b: 1, a: key }, value, {});
  value.list.push('later');
  const found = await on(2, () => PaxosKV.get({ a: key, b: 1 }));
  assert.equal(found.ok && (found.value as typeof value).list.length, 3);
  assert.deepEqual(found.ok && (found.value as typeof value).map, new Map([[1, 2]]));
  if (found.ok) (found.value as typeof value).list.length = 0;
  const again = await on(2, () => PaxosKV.get({ a: key, b: 1 }));
  assert.equal(again.ok && (again.value as typeof value).list.length, 3);
});

test('a byte array is a different key from the string that it encodes, and is listed as bytes', async () => {
  const text = newKey();
  const bytes = new TextEncoder().encode(text);
  await put(text, 'text', {});
  await put(bytes, 'bytes', {});
  assertResult(await on(2, () => PaxosKV.get(bytes)), { ok: true, value: 'bytes' });
  const keys = await PaxosKV.keys();
  assert.ok(
    keys.includes(text) && keys.some((key) => key instanceof Uint8Array && bytes.every((b, i) => key[i] === b)),
  );
});

test('keys accepts the name of a bucket in place of the options', async () => {
  const key = newKey();
  await put(key, 1, {});
  assert.ok((await PaxosKV.keys('PaxosKV')).includes(key));
  assert.ok((await PaxosKV.keys(nameAtom('PaxosKV'))).includes(key));
  await assert.rejects(PaxosKV.keys('Elsewhere'), { code: 'no_bucket' });
});

test('a key that is bound to self() is deleted when that process exits', async () => {
  const key = newKey();
  await run(async () => {
    assertResult(await PaxosKV.put(key, 1, { pid: currentProcess() }), { ok: true, value: 1 });
    const owner = await PaxosKV.pid(key);
    assert.ok(owner.ok && currentProcess().pid.equals(owner.value));
  });
  await untilErased(key);
});

test('a get of a missing key returns not_found, or the default if one is given', async () => {
  assertResult(await PaxosKV.get(newKey()), NOT_FOUND);
  assertResult(await PaxosKV.get(newKey(), { default: undefined }), { ok: true, value: undefined });
});

test('an invalid key, value or option returns invalid_value with its path, and nothing is stored', async () => {
  const key = newKey();
  const refused = async (path: string, call: Promise<unknown>): Promise<void> => {
    const { ok, error, path: found } = (await call) as { ok: boolean; error: string; path: string };
    assertResult({ ok, error, found }, { ok: false, error: 'invalid_value', found: path });
  };
  await refused('value.users[1].socket', PaxosKV.put(key, { users: [1, { socket: () => 1 }] }));
  await refused('key', PaxosKV.put(Symbol('no'), 1));
  await refused('key', PaxosKV.put(new Set([1, 1n]), 1));
  await refused('value', PaxosKV.put(key, 'x'.repeat(2 ** 20)));
  await refused('options.pid', PaxosKV.put(key, 1, { pid: 'n1' as unknown as Pid }));
  await refused('options.until', PaxosKV.put(key, 1, { until: Number.NaN }));
  await refused('options.untill', PaxosKV.put(key, 1, { untill: 1 } as PutOptions));
  await refused('options.noQuorum', PaxosKV.get(key, { noQuorum: 'maybe' as 'fail' }));
  await refused('options.node', PaxosKV.put(key, 1, { node: 'n'.repeat(256) }));
  await refused('options.node', PaxosKV.put(key, 1, { node: 'n3' }));
  await refused('options.key.at', PaxosKV.put(key, 1, { key: { at: () => 1 } }));
  await refused('options.bucket', PaxosKV.get(key, { bucket: 'b'.repeat(250) }));
  await refused('options.signal', PaxosKV.put(key, 1, { signal: 'now' as unknown as AbortSignal }));
  const yearsAgo = PaxosKV.put(key, 1, { until: PaxosKV.now() - 3 * 365 * 86_400_000 });
  await refused('options.until', yearsAgo);
  assert.match(
    ((await yearsAgo) as { message: string }).message,
    /was in 20\d\d: it must not be more than two years ago/,
  );
  const inSeconds = await PaxosKV.put(key, 1, { until: PaxosKV.now() / 1000 + 60 });
  assert.match((inSeconds as { message: string }).message, /was in 1970: is it a duration, or is it in seconds\?/);
  const { message } = (await PaxosKV.put(key, { users: [() => 1] })) as { message: string };
  assert.match(message, /a function at value\.users\[0\]/, 'the message names the same place');
  assertResult(await PaxosKV.get(key), NOT_FOUND);
});

test('a put to a bucket that does not run on this node returns no_bucket', async () => {
  assertResult(await PaxosKV.put(newKey(), 1, { bucket: 'Elsewhere' }), { ok: false, error: 'no_bucket' });
});

test('a key is erased when the process that it is bound to exits, and can then be put again', async () => {
  const key = newKey();
  const owner = cluster.nodes[1].node;
  const pid = owner.spawn(async (self) => void (await self.receive()));
  await put(key, 'first', { pid });
  const found = await on(3, () => PaxosKV.pid(key));
  assert.ok(found.ok && pid.equals(found.value));
  assertResult(await PaxosKV.node(key), NOT_FOUND, 'it is not bound to a node');
  owner.send(pid, 'end');
  await untilErased(key);
  await put(key, 'second', {});
  assertResult(await on(2, () => PaxosKV.get(key)), { ok: true, value: 'second' });
});

test('a put that is bound to a dead process succeeds, and the key is erased at once', async () => {
  const key = newKey();
  const { node } = cluster.nodes[0];
  const pid = node.spawn(() => undefined);
  await eventually(() => !node.isAlive(pid));
  await put(key, 'short', { pid });
  await untilErased(key);
});

test('a key expires at the time given by until', async () => {
  const [key, past] = [newKey(), newKey()];
  const until = PaxosKV.now() + 400;
  await put(key, 1, { until });
  await put(past, 1, { until: PaxosKV.now() - 1000 });
  assertResult(await PaxosKV.get(key), { ok: true, value: 1 });
  await untilErased(past);
  await untilErased(key);
  assert.ok(PaxosKV.now() >= until, 'the key expired too early');
});

test('erasing a key also erases the keys that are bound to it, recursively', async () => {
  const [parent, child, grandchild] = [newKey(), newKey(), newKey()];
  const { node } = cluster.nodes[0];
  const pid = node.spawn(async (self) => void (await self.receive()));
  await put(parent, 1, { pid });
  await put(child, 2, { key: parent });
  await put(grandchild, 3, { key: child });
  node.send(pid, 'end');
  for (const key of [parent, child, grandchild]) await untilErased(key);
  await put(child, 4, { key: newKey() });
  await untilErased(child);
});

test('a key that is bound to a node exists while that node is connected', async () => {
  const key = newKey();
  await put(key, 1, { node: nameAtom(cluster.name(3)) });
  assertResult(await PaxosKV.node(key), { ok: true, value: cluster.name(3) });
  assertResult(await on(3, () => PaxosKV.get(key)), { ok: true, value: 1 });
});

test('one broken connection erases no key, because an erasure needs the observations of a majority', async () => {
  const key = newKey();
  const [a, b] = cluster.nodes;
  const pid = b.node.spawn(async (self) => void (await self.receive()));
  await put(key, 'stays', { pid });
  let hasSeen = false;
  await a.node.run(async (self) => {
    const isSeen = isDown(self.monitor(pid));
    await a.node.disconnect(cluster.name(2));
    hasSeen = nameAtom('noconnection') === (await self.receive(isSeen, { timeoutMs: 5000 })).reason;
  });
  assert.ok(hasSeen, 'node 1 received a DOWN message for the process');
  await settled(...cluster.nodes);
  // This is longer than node 1 waits before it tries to erase the key.
  const end = performance.now() + 400;
  while (performance.now() < end) {
    for (const n of [1, 2, 3]) assertResult(await on(n, () => PaxosKV.get(key)), { ok: true, value: 'stays' });
  }
  b.node.send(pid, 'end');
  await untilErased(key);
});

test('a put that is bound to an absent node succeeds, and the key is erased at once', async () => {
  const key = newKey();
  await put(key, 1, { node: 'ghost@127.0.0.1' });
  await untilErased(key);
});

test('a key with several lifetimes is erased when the first of them ends', async () => {
  const key = newKey();
  const { node } = cluster.nodes[0];
  const pid = node.spawn(async (self) => void (await self.receive()));
  await put(key, 1, { pid, until: PaxosKV.now() + 3_600_000, node: nameAtom(cluster.name(2)) });
  node.send(pid, 'end');
  await untilErased(key);
});

test('keys lists each live key once, and omits erased keys', async () => {
  const [kept, lost] = [tuple(atom('kept'), 1), newKey()];
  await put(kept, 1, {});
  await put(lost, 1, { until: PaxosKV.now() });
  await untilErased(lost);
  const keys = await on(2, () => PaxosKV.keys());
  assert.equal(keys.filter((key) => JSON.stringify(key) === JSON.stringify(kept)).length, 1);
  assert.ok(!keys.includes(lost));
  const strict = await PaxosKV.keys({ strict: true });
  assert.equal(strict.ok && strict.value.length, keys.length);
});

test('scan and keys return each of thousands of keys once, and support a prefix and a limit', async () => {
  const prefix = `${newKey()}:`;
  const all = Array.from({ length: 9000 }, (_, i) => `${prefix}${i}`);
  await Promise.all(all.map((key) => PaxosKV.put(key, 1)));
  const scanned: unknown[] = [];
  for await (const key of PaxosKV.scan({ prefix })) scanned.push(key);
  assert.deepEqual(scanned.sort(), all.sort());
  assert.deepEqual((await PaxosKV.keys({ prefix })).sort(), all);
  assert.equal((await PaxosKV.keys({ prefix, limit: 7 })).length, 7);
  assert.throws(() => PaxosKV.scan({ limit: 0 }), {
    code: 'invalid_value',
    message: /limit must be a positive integer/,
  });
  const controller = new AbortController();
  await assert.rejects(
    async () => {
      for await (const _ of PaxosKV.scan({ prefix, signal: controller.signal })) controller.abort();
    },
    { code: 'aborted' },
  );
});

test('an aborted operation rejects and says whether it may have taken effect', async () => {
  const aborted = AbortSignal.abort();
  await assert.rejects(
    PaxosKV.put(newKey(), 1, { signal: aborted }),
    (e) => hasCode(e, 'aborted') && (e as StoreError).outcome === 'not-applied',
  );
  const controller = new AbortController();
  const put = PaxosKV.put(newKey(), 1, { signal: controller.signal });
  controller.abort();
  await assert.rejects(put, (e) => hasCode(e, 'aborted') && (e as StoreError).outcome === 'unknown');
});
