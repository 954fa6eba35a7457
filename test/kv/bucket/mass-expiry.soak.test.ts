/**
 * Tests the expiry of thousands of keys that are bound to one process or node. Few erasures may be queued at a time,
 * and the members share the work.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Maintenance } from '../../../kv/bucket/acceptor/maintenance.ts';
import { localBucket, type BucketContext } from '../../../kv/bucket/context.ts';
import type { ProposerEngine } from '../../../kv/bucket/proposer/proposer-engine.ts';
import { kv, PaxosKV, type PutOptions } from '../../../kv/index.ts';
import { ZERO } from '../../../kv/paxos/ballot.ts';
import { simulate, type TestCluster, type TestNode } from '../../../kv/tools/testing/index.ts';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { Exit, type Pid } from '../../../runtime/index.ts';
import { innerOf } from '../../../runtime/process/internal-self.ts';

const KEYS = Array.from({ length: 3000 }, (_, i) => i);

const bucketOf = (node: TestNode): Promise<BucketContext> =>
  node.run((self) => localBucket(innerOf(self).scheduler, 'PaxosKV') as BucketContext);

const setAll = (node: TestNode, options: Pick<PutOptions, 'pid' | 'node'>): Promise<unknown> =>
  node.run(() => Promise.all(KEYS.map((key) => kv.set(key, 0, options))));

const keysLeft = (cluster: TestCluster): Promise<unknown[]> => cluster.node('n1').run(() => PaxosKV.keys());

function erasesOf({ proposer }: BucketContext): number {
  const counts = (proposer as ProposerEngine).counts.list();
  return counts.reduce((sum, { kind, attempts }) => sum + (kind === 'erase' ? attempts : 0), 0);
}

test('the remaining members share the erasure of the keys of a crashed node and queue few erasures at a time', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await setAll(n1, { node: await n3.run((self) => self.node) });
    const buckets = [await bucketOf(n1), await bucketOf(n2)];
    cluster.crash(n3);
    let most = 0;
    await cluster.until(() => {
      const waiting = Math.max(...buckets.map(({ acceptor }) => acceptor?.maintenance.size ?? 0));
      most = Math.max(most, waiting);
      return most > 0 && waiting === 0;
    });
    await cluster.advance(100);
    assert.deepEqual(await keysLeft(cluster), []);
    assert.ok(most < 500, `too many waited at once: ${most}`);
    const erases = buckets.map(erasesOf);
    assert.ok(
      erases.every((count) => count > KEYS.length / 4 && count < KEYS.length * 0.8),
      erases.join(),
    );
  }));

test('a key that gets a new lifetime before its erasure is not erased', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    const pid = await n1.run((self) => self.spawn((own) => own.receive()));
    await setAll(n1, { pid });
    await n1.run((self) => {
      self.exit(pid, Exit.kill);
      return kv.set(1500, 1, { node: self.node });
    });
    await cluster.advance(5000);
    assert.deepEqual(await keysLeft(cluster), [1500]);
  }));

test('keys are erased even if the acceptors restart during a mass expiry', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    const pid = await n1.run((self) => self.spawn((own) => own.receive()));
    await setAll(n1, { pid });
    const bucket = await bucketOf(n1);
    await n1.run((self) => self.exit(pid, Exit.kill));
    await cluster.until(() => erasesOf(bucket) > 0);
    for (const node of cluster.nodes)
      await node.run((self) => self.exit(self.whereis('PaxosKV.Acceptor') as Pid, Exit.kill));
    await cluster.advance(10_000);
    assert.deepEqual(await keysLeft(cluster), []);
  }));

test('keys are not erased if only one member has observed the end of their lifetime', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await setAll(n3, { pid: await n3.run((self) => self.spawn((own) => own.receive())) });
    const bucket = await bucketOf(n2);
    cluster.cut(n2, n3);
    await cluster.until(() => erasesOf(bucket) >= KEYS.length);
    assert.equal((await n1.run(() => PaxosKV.keys())).length, KEYS.length);
  }));

test('a member stops retrying an erasure that lacks a majority, and resumes when the connected members change', () =>
  simulate({ storage: 'memory' }, async (cluster) => {
    const [n1, n2, n3] = cluster.nodes;
    await n3.run((self) => PaxosKV.put('key', 0, { pid: self.spawn((own) => own.receive()) }));
    const bucket = await bucketOf(n2);
    const triesIn = async (ms: number): Promise<number> => {
      const before = erasesOf(bucket);
      await cluster.advance(ms);
      return erasesOf(bucket) - before;
    };
    cluster.cut(n2, n3);
    await cluster.until(() => erasesOf(bucket) > 0);
    cluster.heal();
    await cluster.advance(70_000);
    assert.ok((await triesIn(120_000)) <= 2);
    cluster.crash(n1);
    assert.ok((await triesIn(10_000)) >= 3);
  }));

test('garbage collection tasks that are not yet due do not delay a mass expiry', () =>
  simulate({ nodes: 1, clusterSize: 1, storage: 'memory' }, async (cluster) => {
    const [n1] = cluster.nodes;
    const pid = await n1.run((self) => self.spawn((own) => own.receive()));
    await setAll(n1, { pid });
    const bucket = await bucketOf(n1);
    const maintenance = bucket.acceptor?.maintenance as Maintenance;
    let others = 0;
    const isDone = (): boolean => {
      while (maintenance.size < 300) maintenance.fetchLater(canonicalKey(`other ${others++}`), ZERO);
      return erasesOf(bucket) >= KEYS.length;
    };
    isDone();
    await n1.run((self) => self.exit(pid, Exit.kill));
    await cluster.until(isDone, { withinMs: 300 });
  }));
