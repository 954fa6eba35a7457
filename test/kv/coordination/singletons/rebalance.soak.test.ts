/** Balanced singletons move to a node that has joined, at a bounded rate, and otherwise stay where they are. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NAMES_SERVER } from '../../../../kv/coordination/singletons/messages.ts';
import { Paxtor, type SingletonOptions } from '../../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../../kv/tools/testing/index.ts';
import type { Pid } from '../../../../runtime/index.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../../../supervisors/index.ts';
import { recordLog, sleep, Where } from './kit.ts';

/** The time after which a node that has joined has received the first singletons. */
const SETTLED_MS = 45_000;

const BALANCED = { placement: 'balanced' } as const;

class Other extends Where {}

/** Replies after the given number of milliseconds. */
class Slow extends GenServer<null, Call<number, Pid>> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }

  override async handleCall(ms: number): Promise<CallResult<null, Pid>> {
    await sleep(ms);
    return Next.reply(this.self.pid, null);
  }
}

/** Calls `count` singletons from n1, one at a time. */
function callAll(cluster: TestCluster, count: number, options: SingletonOptions = BALANCED): Promise<Pid[]> {
  return cluster.nodes[0].run(async () => {
    const pids = [];
    for (let key = 0; key < count; key++) pids.push(await Where.call(Paxtor.name(key, Where, options), null));
    return pids;
  });
}

function countsOf(pids: readonly Pid[]): number[] {
  return ['n1', 'n2', 'n3'].map((name) => pids.filter(({ node }) => node.startsWith(name)).length);
}

function countMoved(before: readonly Pid[], after: readonly Pid[]): number {
  return before.filter((pid, i) => !pid.equals(after[i])).length;
}

/** Runs `start` while n3 is down, and starts n3 again. */
async function withoutN3<T>(cluster: TestCluster, start: () => Promise<T>): Promise<T> {
  await cluster.stop('n3');
  const result = await start();
  await cluster.restart('n3');
  return result;
}

test('after a rolling restart, singletons are spread again, no call fails, and then nothing moves', () =>
  simulate({}, async (cluster) => {
    await callAll(cluster, 24);
    for (const node of cluster.nodes) {
      await cluster.stop(node);
      if (node !== cluster.nodes[0]) await callAll(cluster, 24);
      await cluster.restart(node);
    }
    const before = await callAll(cluster, 24);
    assert.equal(countsOf(before)[2], 0);
    await cluster.advance(29_000);
    for (const endMs = cluster.now.getTime() + 12_000; cluster.now.getTime() < endMs;) await callAll(cluster, 24);
    const after = await callAll(cluster, 24);
    assert.ok(Math.min(...countsOf(after)) >= 6, String(countsOf(after)));
    assert.ok(countMoved(before, after) <= 12);
    await cluster.advance(SETTLED_MS);
    assert.equal(countMoved(after, await callAll(cluster, 24)), 0);
  }));

test('a node receives nothing during its first 30 s, and then at most 25 singletons per node and round', () =>
  simulate({}, async (cluster) => {
    const before = await withoutN3(cluster, () => callAll(cluster, 240));
    const countStopped = (): number =>
      before.filter((pid) => !cluster.node(pid.node.slice(0, 2)).quorate.node.isAlive(pid)).length;
    await cluster.advance(29_000);
    assert.equal(countStopped(), 0);
    await cluster.until(() => countStopped() > 0);
    await cluster.advance(4900);
    assert.ok(countStopped() <= 50, String(countStopped()));
    await cluster.advance(20_000);
    assert.ok(countStopped() >= 70 && countStopped() <= 80, String(countStopped()));
  }));

test('an imbalance in a stable cluster moves nothing', () =>
  simulate({}, async (cluster) => {
    // A node counts as new until its first offer, and this placement asks all nodes.
    await cluster.nodes[0].run(() => Paxtor.whereis(Paxtor.name('first', Where, { placement: 'hash' })));
    const before = await callAll(cluster, 24);
    const { node } = cluster.nodes[2].quorate;
    for (const pid of before) if (pid.node === node.name) await cluster.nodes[2].run(() => Where.stop(pid));
    await cluster.advance(SETTLED_MS);
    const after = await callAll(cluster, 24);
    assert.equal(countMoved(before, after), countsOf(before)[2]);
  }));

for (const [what, options] of Object.entries<SingletonOptions>({
  'the default options': {},
  "placement: 'local'": { placement: 'local' },
  "placement: 'hash'": { placement: 'hash' },
  'a placement function': { placement: () => 'n2@127.0.0.1' },
  'eager: true': { eager: true },
}))
  test(`singletons with ${what} are not rebalanced`, () =>
    simulate({}, async (cluster) => {
      const before = await withoutN3(cluster, () => callAll(cluster, 8, options));
      await cluster.advance(SETTLED_MS);
      assert.equal(countMoved(before, await callAll(cluster, 8, options)), 0);
    }));

test('the only singleton of its class stays while others leave its node', () =>
  simulate({}, async (cluster) => {
    const callLone = (): Promise<Pid> =>
      cluster.nodes[0].run(() => Other.call(Paxtor.name('lone', Other, BALANCED), null));
    const lone = await withoutN3(cluster, async () => (await callAll(cluster, 12), callLone()));
    await cluster.advance(SETTLED_MS);
    assert.notEqual(countsOf(await callAll(cluster, 12))[2], 0);
    assert.ok(lone.equals(await callLone()));
  }));

test('a singleton is not moved during a call', () =>
  simulate({}, async (cluster) => {
    const callSlow = (ms: number): Promise<Pid[]> =>
      cluster.nodes[0].run(
        () =>
          Promise.all(
            [0, 1, 2, 3, 4, 5].map((key) => Slow.call(Paxtor.name(key, Slow, BALANCED), ms, { timeoutMs: 60_000 })),
          ),
        { withinMs: 60_000 },
      );
    const before = await withoutN3(cluster, () => callSlow(0));
    assert.deepEqual(await callSlow(SETTLED_MS + 5000), before);
    await cluster.advance(10_000);
    assert.notEqual(countsOf(await callSlow(0))[2], 0);
  }));

test('a class that only one node can run is logged once, and is spread when other nodes can run it', () =>
  simulate({}, async (cluster) => {
    const log = recordLog(cluster);
    // Simulated nodes share their classes, so the other nodes are kept from making offers instead.
    const hidden = cluster.nodes.slice(1).map(({ quorate: { node } }) => ({ node, pid: node.whereis(NAMES_SERVER) }));
    for (const node of cluster.nodes.slice(1)) await node.run((self) => self.unregister(NAMES_SERVER));
    assert.deepEqual(countsOf(await callAll(cluster, 24)), [24, 0, 0]);
    await cluster.advance(SETTLED_MS);
    assert.equal(log.all('singleton_class_unregistered', { classId: 'Where' }).length, 1);
    for (const { node, pid } of hidden) node.register(NAMES_SERVER, pid as Pid);
    await cluster.advance(SETTLED_MS);
    assert.deepEqual(countsOf(await callAll(cluster, 24)), [8, 8, 8]);
  }));
