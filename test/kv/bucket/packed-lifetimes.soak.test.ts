/**
 * Tests that keys with lifetimes are packed in the key table like other keys, and still expire while they are packed.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BoundKeys } from '../../../kv/bucket/acceptor/bound-keys.ts';
import { kv, PaxosKV, type PutOptions } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/tools/testing/index.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';

const KEYS = Array.from({ length: 2400 }, (_, i) => i);
const QUARTER = KEYS.length / 4;
const ONE_VOTER = { nodes: 2, clusterSize: 1, storage: 'disk' } as const;

async function putAll(cluster: TestCluster, optionsOf: (key: number) => PutOptions | undefined): Promise<void> {
  await cluster.node('n1').run(async () => {
    for (const key of KEYS) assert.ok((await PaxosKV.put(key, 0, optionsOf(key))).ok);
  });
}

const INTERRUPTIONS: Readonly<Record<string, (cluster: TestCluster) => Promise<unknown>>> = {
  'no interruption': () => Promise.resolve(),
  'a restart of the acceptor': ({ nodes }) =>
    nodes[0].run((self) => self.exit(self.whereis('PaxosKV.Acceptor') as Pid, Exit.kill)),
  'a restart from the disk': (cluster) => (cluster.crash('n1'), cluster.restart('n1')),
};

for (const [what, happen] of Object.entries(INTERRUPTIONS)) {
  test(`packed keys expire with their process, parent key, TTL and node after ${what}`, () =>
    simulate(ONE_VOTER, async (cluster) => {
      const [n1, n2] = [cluster.node('n1'), cluster.node('n2')];
      const pid = await n2.run((self) => self.spawn((own) => own.receive()));
      await n1.run(() => kv.set('root', 0));
      const until = cluster.now.getTime() + 120_000;
      await putAll(cluster, (key) => [{ pid }, { key: 'root' }, { until }, { node: pid.node }][key % 4]);
      const leftAfter = async (done: unknown): Promise<number> => {
        await done;
        await cluster.advance(3000);
        return (await n1.run(() => PaxosKV.keys())).filter((key) => key !== 'root').length / QUARTER;
      };
      assert.equal(await leftAfter(happen(cluster)), 4);
      assert.equal(await leftAfter(n2.run((self) => self.exit(pid, Exit.kill))), 3);
      assert.equal(await leftAfter(n1.run(() => kv.delete('root'))), 2);
      assert.equal(await leftAfter(cluster.advance(until - cluster.now.getTime())), 1);
      assert.equal(await leftAfter(cluster.stop(n2)), 0);
    }));
}

test('distant expiry times are accurate to 100 ms, even if one of them was extended', () =>
  simulate({ nodes: 1, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const n1 = cluster.node('n1');
    const firstMs = cluster.now.getTime() + 1_500_000;
    await n1.run(() => kv.set('later', 0, { until: firstMs }));
    await putAll(cluster, (key) => ({ until: firstMs + key * 200 }));
    await n1.run(() => kv.set('later', 1, { until: firstMs + 1_000_000 }));
    for (const ended of [0, 1, 2, 777, KEYS.length]) {
      await cluster.advance(firstMs + ended * 200 - 100 - cluster.now.getTime());
      assert.equal((await n1.run(() => PaxosKV.keys())).length, KEYS.length - ended + 1);
    }
  }));

async function restartInTurn(cluster: TestCluster): Promise<number> {
  for (const node of cluster.nodes) {
    await cluster.stop(node);
    await cluster.restart(node);
  }
  await cluster.advance(10_000);
  return (await cluster.node('n1').run(() => PaxosKV.keys())).length;
}

test('a member in a state transfer does not treat a parent key that has not arrived yet as deleted', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    await cluster.node('n1').run(async () => {
      await Promise.all(
        KEYS.slice(0, 500).map((key) => PaxosKV.put(key, 0).then(() => PaxosKV.put([key], 0, { key }))),
      );
      await kv.set('raises the low-water mark', 0);
      await kv.delete('raises the low-water mark');
    });
    await cluster.advance(20_000);
    assert.equal(await restartInTurn(cluster), 1000);
  }));

test('a key that is bound to another node is erased even if no member saw that node stop', () =>
  simulate({ storage: 'disk' }, async (cluster) => {
    const n1 = cluster.node('n1');
    const other = await cluster.node('n2').run((self) => self.node);
    await n1.run(() => PaxosKV.put('key', 0, { node: other }));
    await cluster.advance(5000);
    assert.deepEqual(await n1.run(() => PaxosKV.keys()), ['key']);
    for (const node of cluster.nodes) cluster.crash(node);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    await cluster.advance(10_000);
    assert.deepEqual(await n1.run(() => PaxosKV.keys()), []);
  }));

test('BoundKeys stores any number of keys together with their lifetimes', () => {
  const keys = new BoundKeys();
  const count = 200_000;
  for (let round = 0; round < count; round++) keys.add(String(round), { epoch: 1, round, proposer: 2 ** 52 });
  for (let round = 0; round < count; round += 2) keys.delete(String(round));
  const left = [...keys];
  assert.equal(left.length, count / 2);
  assert.ok(left.every(([key, { round }]) => round % 2 === 1 && key === String(round)));
  for (const [key] of left) keys.delete(key);
  assert.ok(keys.isEmpty);
});

test('a child key is erased even if one member missed the deletion of its parent and another member is down', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const n2 = cluster.node('n2');
    const children = KEYS.slice(0, 8);
    await n2.run(async () => {
      await kv.set('parent', 1);
      for (const child of children) await PaxosKV.put(child, 1, { key: 'parent' });
    });
    await cluster.advance(500);
    cluster.cut('n3');
    await cluster.advance(20_000);
    await n2.run(() => kv.delete('parent'));
    cluster.crash('n1');
    await cluster.advance(100);
    cluster.heal();
    await cluster.advance(30_000);
    for (const child of children) assert.equal((await n2.run(() => PaxosKV.get(child))).ok, false);
  }));
