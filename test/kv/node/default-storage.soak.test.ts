/** With default options, acknowledged writes survive restarts of any number of OS processes. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Link } from '../../faults/link.ts';
import { freePort } from '../../kit/ports.ts';
import { until } from '../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../kit/cluster-program.ts';

const READY_MS = 100_000;
const KEYS = 100;
const NONE_MISSING = { missing: 0, example: null };

type Three = [NodeProgram, NodeProgram, NodeProgram];

async function createCluster(t: TestContext): Promise<ClusterProgram> {
  const cluster = await ClusterProgram.create();
  t.after(() => cluster.end());
  return cluster;
}

async function whenReady<T extends NodeProgram[]>(starts: Promise<NodeProgram>[]): Promise<T> {
  const nodes = await Promise.all(starts);
  await Promise.all(nodes.map((node) => node.ask('wholeReady', READY_MS)));
  return nodes as T;
}

function startAll(cluster: ClusterProgram): Promise<Three> {
  return whenReady([1, 2, 3].map((number) => cluster.start(number)));
}

/** Returns a function that starts a node, and the proxies through which n1 and n2 reach each other. */
async function withBreakableLink(t: TestContext, cluster: ClusterProgram) {
  const ports = [await freePort(), await freePort(), await freePort()];
  const links = [await Link.open(Math.random), await Link.open(Math.random)];
  t.after(() => Promise.all(links.map((link) => link.close())));
  links.forEach((link, i) => link.setTarget(ports[i] as number));
  const start = (number: number): Promise<NodeProgram> => {
    const portOf = (port: number, i: number): number => (number === 3 ? port : (links[i]?.port ?? port));
    const routes = Object.fromEntries(ports.map((port, i) => [cluster.name(i + 1), portOf(port, i)]));
    return cluster.start(number, { listen: { port: ports[number - 1] }, routes, epmd: undefined });
  };
  return { start, links };
}

test('a restart of a majority after conflicting puts loses and changes nothing', async (t) => {
  const { start, links } = await withBreakableLink(t, await createCluster(t));
  const [n1, n2, n3] = await whenReady<Three>([1, 2, 3].map(start));
  const untilN1Sees = (count: number) => until(async () => (await n1.status()).connected === count);
  const keys = Array.from({ length: KEYS }, (_, key) => key);
  const [first, retry] = [{ ok: true, value: 'first' }, { noQuorum: 'retry' }];
  for (const link of links) link.set({ kind: 'cut' });
  await untilN1Sees(2);
  for (const key of keys) {
    assert.deepEqual(await n2.ask('put', key, 'first', retry), first);
    if (key % 2 === 0) assert.deepEqual(await n1.ask('put', key, 'second', retry), first);
  }
  for (const link of links) link.set({ kind: 'open' });
  await untilN1Sees(3);
  await Promise.all([n2.kill(), n3.kill()]);
  await whenReady([2, 3].map(start));
  for (const key of keys) assert.deepEqual(await n1.ask('get', key, retry), first);
});

test('after all nodes were stopped one by one, a majority restarts the cluster with its keys', async (t) => {
  const cluster = await createCluster(t);
  const nodes = await startAll(cluster);
  await nodes[0].ask('load', 'k', KEYS, 10);
  for (const node of nodes) await node.stop();
  const [n1] = await Promise.all([cluster.start(1), cluster.start(2)]);
  await n1.ask('ready', READY_MS);
  assert.deepEqual(await n1.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('the store blocks while a majority lacks its buckets directory, and has all keys when it is back', async (t) => {
  const cluster = await createCluster(t);
  const [n1, n2, n3] = await startAll(cluster);
  await n3.stop();
  await n1.ask('load', 'k', KEYS, 10);
  await Promise.all([n1.stop(), n2.stop()]);
  const bucketsOf = (number: number): string => join(cluster.directory, `${number}`, 'buckets');
  const volumeOf = (number: number): string => join(cluster.directory, `volume-${number}`);
  for (const number of [1, 2]) renameSync(bucketsOf(number), volumeOf(number));
  // A missed mount leaves the mount point, which may contain a placeholder.
  mkdirSync(join(bucketsOf(2), '.keep'), { recursive: true });
  const [, , behind] = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3)]);
  const isNamed = async (number: number): Promise<boolean> =>
    (await behind.status()).conditions.some(
      (condition) => condition.code === 'data_damaged' && condition.detail.includes(bucketsOf(number)),
    );
  await until(async () => (await isNamed(1)) && isNamed(2));
  for (const answer of [await behind.ask('get', 'k0'), await behind.ask('put', 'k0', 'other')])
    assert.equal((answer as { error: unknown }).error, 'no_quorum');
  assert.deepEqual(readdirSync(bucketsOf(2)), ['.keep']);

  rmSync(bucketsOf(2), { recursive: true });
  for (const number of [1, 2]) renameSync(volumeOf(number), bucketsOf(number));
  await behind.ask('wholeReady', READY_MS);
  assert.deepEqual(await behind.ask('missing', 'k', KEYS), NONE_MISSING);
});

test('a single node that has lost its buckets directory copies the keys again', async (t) => {
  const cluster = await createCluster(t);
  const [n1, , n3] = await startAll(cluster);
  await n1.ask('load', 'k', KEYS, 10);
  await n3.kill();
  rmSync(join(cluster.directory, '3', 'buckets'), { recursive: true });
  const rejoined = await cluster.start(3);
  await until(async () => (await rejoined.status()).conditions.length === 0);
  await n1.kill();
  assert.deepEqual(await rejoined.ask('missing', 'k', KEYS), NONE_MISSING);
});
