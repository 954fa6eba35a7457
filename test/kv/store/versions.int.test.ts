/** Tests `Versions`, which stores a sequence of write-once versions per key. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CASPaxos, kv, PaxosKV, Versions } from '../../../kv/index.ts';
import { Cluster } from '../../../kv/node/cluster.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { ThreeNodes } from '../kit/three-nodes.ts';

const cluster = new ThreeNodes();
const { on, newKey } = cluster;

test('every version of a key is a separate write-once value', async () => {
  const key = newKey();
  assert.deepEqual(await Versions.set(key, 1, 'a'), 'a');
  assert.deepEqual(await on(2, () => Versions.set(key, 1, 'b')), 'a');
  assert.deepEqual(await on(2, () => Versions.set(key, 2, 'b')), 'b');
  assert.deepEqual(await on(3, () => Versions.get(key, 1)), 'a');
  assert.deepEqual(await on(3, () => Versions.get(key, 2)), 'b');
  assert.equal(await Versions.get(key, 3), null);
  assert.equal(await kv.get(key), null, 'the key without a version is another one');
});

test('append allocates the next version, and latest returns it', async () => {
  const key = newKey();
  assert.equal(await Versions.latest(key), null);
  assert.deepEqual(await Versions.append(key, 'a'), { ver: 1, value: 'a' });
  assert.deepEqual(await on(2, () => Versions.append(key, 'b')), { ver: 2, value: 'b' });
  for (const n of [1, 2, 3]) {
    assert.deepEqual(await on(n, () => Versions.latest(key)), { ver: 2, value: 'b' });
  }
  await Versions.set(key, 40, 'far');
  assert.deepEqual(await on(3, () => Versions.latest(key)), { ver: 40, value: 'far' });
  assert.deepEqual(await on(2, () => Versions.append(key, 'c')), { ver: 41, value: 'c' });
});

test('concurrent appends of the same value each get their own version', async () => {
  const key = newKey();
  const all = await Promise.all(
    Array.from({ length: 9 }, (_, i) => on(1 + (i % 3), () => Versions.append(key, 'same'))),
  );
  const versions = all.map(({ ver }) => ver);
  assert.equal(new Set(versions).size, 9);
  const latest = await Versions.latest(key);
  assert.equal(latest?.ver, Math.max(...versions));
});

test('latest skips a version that was announced but never written', async () => {
  const key = newKey();
  await Versions.append(key, 'a');
  const head = tuple(atom('$versions'), key);
  // Simulate a writer that exited between announcing a version and writing it.
  await CASPaxos.changeQuery<{ done: number; open: number[] }>(
    head,
    (present) => ({ done: present?.done ?? -1, open: [...(present?.open ?? []), 2, 3] }),
    () => null,
  );
  assert.deepEqual(await on(2, () => Versions.latest(key)), { ver: 1, value: 'a' });
  assert.deepEqual(await Versions.append(key, 'b'), { ver: 4, value: 'b' });
  assert.deepEqual(await on(3, () => Versions.latest(key)), { ver: 4, value: 'b' });
});

test('append skips a version that another writer has set, even to the same value', async () => {
  const key = newKey();
  await PaxosKV.put(tuple(atom('$version'), key, 1), 'theirs');
  assert.deepEqual(await Versions.append(key, 'theirs'), { ver: 2, value: 'theirs' });
});

test('the index of versions stays small after many writes', async () => {
  const key = newKey();
  for (let ver = 1; ver <= 30; ver++) await on(1 + (ver % 3), () => Versions.set(key, ver, ver));
  const head = await PaxosKV.get<{ open: number[] }>(tuple(atom('$versions'), key));
  assert.ok(head.ok && head.value.open.length <= 9);
});

test('invalid versions, keys and values are refused with an error that names them', async () => {
  for (const ver of [-1, 1.5, Number.NaN, '1' as never]) {
    await assert.rejects(Versions.set('key', ver, 1), /Versions.set: ver must be/);
    await assert.rejects(Versions.get('key', ver), /Versions.get: ver must be/);
  }
  await assert.rejects(Versions.append(Symbol('no'), 1), /Versions.append: .* at key/);
  await assert.rejects(
    Versions.append('key', () => 1),
    /Versions.append: .* at value/,
  );
  await assert.rejects(Versions.latest('key', { until: 1 } as object), /Versions.latest: there is no option until/);
});

test('the internal keys of Versions are not listed among the keys of the bucket', async () => {
  const key = newKey();
  await Versions.append(key, 1);
  await PaxosKV.put(key, 'own');
  const keys = await PaxosKV.keys();
  assert.ok(keys.includes(key));
  assert.ok(keys.every((one) => typeof one === 'string'));
});

test('a version that was lost in a force reset does not hide a lower version that is set afterward', () =>
  simulate({ nodes: 4, clusterSize: 3, seeds: 1, storage: 'memory' }, async (cluster) => {
    const client = cluster.node('n4');
    await client.run(() => Versions.append('log', 'kept'));
    cluster.cut('n1');
    await cluster.advance(20_000);
    for (let i = 0; i < 4; i++) await client.run(() => Versions.append('log', 'lost'));
    for (const name of ['n2', 'n3']) cluster.crash(name);
    cluster.heal();
    const restarted = Promise.all(['n2', 'n3'].map((name) => cluster.restart(name)));
    await cluster.advance(5000);
    const { cluster: id, members } = client.quorate.status ?? assert.fail();
    await cluster.node('n1').run(() => Cluster.forceReset({ cluster: id as string, members }));
    await restarted;
    await cluster.advance(20_000);
    await client.run(() => Versions.set('log', 2, 'new'));
    assert.deepEqual(await client.run(() => Versions.latest('log')), { ver: 2, value: 'new' });
  }));
