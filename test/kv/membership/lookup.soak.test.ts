/**
 * Tests simulated clusters whose `peers` option is a lookup function. A node can get a new address at each start, as a
 * pod does.
 */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { kv } from '../../../kv/index.ts';
import { LeaseWorld } from '../kit/lease-world.ts';

const SEEDS = [1, 2, 3];

class Pods {
  readonly world: LeaseWorld;
  /** What the lookup of a node returns. By default, it is all running nodes. */
  answerFor: (node: number) => readonly number[] = () => this.running;
  readonly #addresses = new Map<number, string>();

  constructor(t: TestContext, nodes: number, seed = 1) {
    this.world = new LeaseWorld({
      nodes,
      seed,
      optionsOf: (node) => ({
        name: this.#addresses.get(node) ?? '',
        locks: false,
        replaceAfterMs: 5000,
        peers: () => this.answerFor(node).map((other) => this.#addresses.get(other) ?? ''),
        resolve: (name) => {
          const found = this.running.find((other) => name.endsWith(`@${this.#addresses.get(other)?.split(':')[0]}`));
          return found === undefined ? null : { host: `n${found}`, port: 1 };
        },
      }),
    });
    t.after(() => this.world.end());
  }

  get running(): number[] {
    return this.world.sites.flatMap(({ life, place }) => (life === null ? [] : place + 1));
  }

  /** The ids of the clusters that the running nodes belong to. */
  get clusters(): string[] {
    return [...new Set(this.world.sites.flatMap(({ quorate }) => quorate?.status?.cluster ?? []))];
  }

  start(node: number, address = node): void {
    this.#addresses.set(node, `10.0.0.${address}:4370`);
    this.world.start(this.world.site(node));
  }

  kill(node: number): void {
    this.world.crash(this.world.site(node), false);
  }

  /** Waits until all running nodes are ready in one cluster with three voters. */
  async settle(): Promise<void> {
    await this.world.startReady(...this.running);
    const isSettled = (node: number): boolean => {
      const { conditions, connected } = this.world.quorate(node).status ?? {};
      return conditions?.length === 0 && connected === 3;
    };
    await this.world.until(() => this.running.every(isSettled), 60_000);
    assert.equal(this.clusters.length, 1);
  }

  async bootstrap(): Promise<void> {
    for (const node of [1, 2, 3]) this.start(node);
    await this.settle();
    await this.world.on(1, () => kv.set('apple', 'kept'));
  }

  async assertKept(): Promise<void> {
    await this.settle();
    for (const node of this.running) assert.equal(await this.world.on(node, () => kv.get('apple')), 'kept');
  }
}

test('six nodes bootstrap one cluster, regardless of when they start and when the lookup finds them', async (t) => {
  for (const seed of SEEDS) {
    const pods = new Pods(t, 6, seed);
    const { world } = pods;
    const lagsMs = world.sites.map(() => world.random.between(0, 4000));
    const startsMs = world.sites.map(() => world.random.between(0, (seed - 1) * 3000));
    pods.answerFor = (node) =>
      pods.running.filter((other) => world.nowMs >= (startsMs[other - 1] ?? 0) + (lagsMs[node - 1] ?? 0));
    for (const [i, atMs] of startsMs.entries()) world.clockwork.after(atMs, () => pods.start(i + 1));
    await world.until(() => pods.running.length === 6);
    await pods.settle();
    assert.deepEqual(
      world.logged.entries.filter(({ level }) => level === 'error'),
      [],
    );
    world.end();
  }
});

test('fewer nodes than clusterSize wait, although they are a majority of it', async (t) => {
  const pods = new Pods(t, 3);
  for (const node of [1, 2]) pods.start(node);
  await pods.world.advance(10_000);
  assert.deepEqual(pods.world.quorate(1).status?.conditions, [{ code: 'bootstrap_waiting', nodes: [], needed: 3 }]);
  pods.start(3);
  await pods.settle();
});

test('nodes whose lookups return different lists wait until the lists are equal', async (t) => {
  const pods = new Pods(t, 5);
  pods.answerFor = (node) => (node <= 2 ? [1, 2, 3] : node === 3 ? pods.running : [3, 4, 5]);
  for (const node of [1, 2, 3, 4, 5]) pods.start(node);
  await pods.world.advance(10_000);
  assert.deepEqual(pods.clusters, []);
  pods.answerFor = () => pods.running;
  await pods.settle();
});

test('empty nodes do not bootstrap while one of the nodes that they found is partitioned', async (t) => {
  const pods = new Pods(t, 7);
  await pods.bootstrap();
  for (const node of [1, 2, 3]) pods.world.isolate(node);
  for (const node of [4, 5, 6, 7]) pods.start(node);
  await pods.world.advance(10_000);
  assert.equal(pods.clusters.length, 1);
  pods.world.network.heal();
  await pods.assertKept();
});

test('empty nodes that find only each other are found by the cluster before they bootstrap', async (t) => {
  for (const seed of SEEDS) {
    const pods = new Pods(t, 6, seed);
    await pods.bootstrap();
    await pods.world.advance(seed * 650);
    pods.answerFor = (node) => (node <= 3 ? pods.running : [4, 5, 6]);
    for (const node of [4, 5, 6]) pods.start(node);
    await pods.assertKept();
    pods.world.end();
  }
});

test('a voter that restarts empty does not bootstrap while its lookup finds only itself or fails', async (t) => {
  const pods = new Pods(t, 3);
  await pods.bootstrap();
  pods.kill(3);
  pods.world.site(3).directories.clear();
  pods.answerFor = (node) => (node === 3 ? [3] : [1, 2]);
  pods.start(3, 13);
  await pods.world.advance(6000);
  pods.answerFor = () => assert.fail('no answer');
  await pods.world.advance(6000);
  assert.equal(pods.world.quorate(3).status?.cluster, null);
  pods.answerFor = () => pods.running;
  await pods.assertKept();
});

test('voters keep their data when they return one at a time with new addresses', async (t) => {
  const pods = new Pods(t, 3);
  await pods.bootstrap();
  for (const node of [1, 2, 3]) {
    await pods.world.finish(pods.world.stop(pods.world.site(node)));
    pods.start(node, 10 + node);
    await pods.assertKept();
  }
});

for (const [what, addresses] of [
  ['new addresses', [11, 12, 13]],
  ["each other's addresses", [2, 3, 1]],
  ['one address that another voter had', [11, 12, 1]],
] as const) {
  test(`voters keep their data when all return at once with ${what}`, async (t) => {
    const pods = new Pods(t, 3);
    await pods.bootstrap();
    for (const node of [1, 2, 3]) pods.kill(node);
    for (const [i, address] of addresses.entries()) pods.start(i + 1, address);
    await pods.assertKept();
    assert.deepEqual(
      pods.world.quorate(1).status?.members.toSorted(),
      addresses.map((address) => `quorate-4370@10.0.0.${address}`).sort(),
    );
  });
}
