/** Buckets in a tree of the application, which is stopped before its node: what deploys with new names do to them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, createMemoryStorage, PaxosKV, Register, type Quorate } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/testing/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';
import { eventually, settled, withInside } from '../kit/cluster-inside.ts';
import { reasonMessages } from '../../kit/log.ts';

const JOBS = { bucket: 'jobs' } as const;
const VALUE = 'x'.repeat(100_000);

/** What programs do, on nodes by their names. */
class Programs {
  log = '';
  readonly cluster: TestCluster;
  readonly #storage: 'memory' | 'disk';

  constructor(cluster: TestCluster, storage: 'memory' | 'disk') {
    this.cluster = cluster;
    this.#storage = storage;
  }

  async startTree(name: string): Promise<void> {
    const children = [Bucket.childSpec({ ...JOBS, ephemeral: this.#storage === 'memory' })];
    const node = this.cluster.node(name);
    node.quorate.on('log', (_level, text) => void (this.log += `${text}\n`));
    await node.run(async (self) => self.unlink(await Supervisor.startLink({ children }, { name: 'tree' })));
  }

  /** The trees, then their nodes. How long that took, in milliseconds. */
  async stop(...names: string[]): Promise<number> {
    const beganMs = this.cluster.now.getTime();
    await Promise.all(names.map((name) => this.cluster.node(name).run(() => Supervisor.stop('tree'))));
    await Promise.all(names.map((name) => this.cluster.stop(name)));
    return this.cluster.now.getTime() - beganMs;
  }

  async assertKept(name: string): Promise<void> {
    const read = (): Promise<unknown> => Register.get(0, { ...JOBS, noQuorum: 'retry', timeoutMs: 120_000 });
    assert.ok((await this.cluster.node(name).run(read)) === VALUE, `it is lost: ${this.log}`);
    assert.doesNotMatch(this.log, /could not hand/);
  }
}

interface Deploy {
  readonly storage: 'memory' | 'disk';
  readonly seats: number;
  readonly latencyMs?: readonly [number, number];
}

/** Members with values that take seconds to merge, and as many new nodes, which do not run yet. */
function withDeploy(
  { storage, seats, latencyMs = [100, 120] }: Deploy,
  body: (programs: Programs, turns: readonly (readonly [old: string, heir: string])[]) => Promise<void>,
): Promise<void> {
  const options = {
    seed: 1,
    nodes: 2 * seats,
    clusterSize: seats,
    latencyMs,
    locks: false,
    storage,
  } as const;
  return simulate(options, async (cluster) => {
    const programs = new Programs(cluster, storage);
    const turns = Array.from({ length: seats }, (_, i) => [`n${i + 1}`, `n${seats + i + 1}`] as const);
    for (const [, heir] of turns) await cluster.stop(heir);
    for (const [old] of turns) await programs.startTree(old);
    for (const [old] of turns) await cluster.node(old).run(() => PaxosKV.waitForBucket('jobs'));
    for (let key = 0; key < 60; key++) await cluster.node('n1').run(() => Register.set(key, VALUE, JOBS));
    await body(programs, turns);
  });
}

/** Each begins with the old node of that turn running, and ends when an orchestrator would begin the next. */
const ORDERS: Readonly<Record<string, (programs: Programs, old: string, heir: string) => Promise<unknown>>> = {
  'the heir runs it first': async (programs, old, heir) => {
    await programs.cluster.restart(heir);
    await programs.startTree(heir);
    await programs.stop(old);
  },
  'the heir starts it when the old node is gone': async (programs, old, heir) => {
    await programs.cluster.restart(heir);
    await programs.stop(old);
    await programs.startTree(heir);
  },
  'the old node stops first, and only ready() is awaited': async (programs, old, heir) => {
    await programs.stop(old);
    await programs.cluster.restart(heir);
    void programs.cluster.advance(500).then(() => programs.startTree(heir));
  },
};

for (const storage of ['memory', 'disk'] as const)
  for (const [order, turn] of Object.entries(ORDERS))
    test(`it outlives a deploy, one node after the other: ${order}, ${storage}`, async () => {
      await withDeploy({ storage, seats: 3 }, async (programs, turns) => {
        for (const [old, heir] of turns) await turn(programs, old, heir);
        await programs.assertKept('n4');
      });
    });

for (const names of ['the same', 'new'] as const)
  for (const stops of ['its tree first', 'only the node'] as const)
    test(`it outlives a deploy with ${names} names, where each stops ${stops} and starts the tree late`, () =>
      withDeploy({ storage: 'memory', seats: 3, latencyMs: [0.1, 5] }, async (programs, turns) => {
        const { cluster } = programs;
        for (const [old, heir] of turns) {
          const next = names === 'new' ? heir : old;
          await (stops === 'only the node' ? cluster.stop(old) : programs.stop(old));
          await cluster.restart(next);
          void cluster.advance(10_000).then(() => programs.startTree(next));
        }
        await cluster.advance(11_000);
        await programs.assertKept(names === 'new' ? 'n4' : 'n1');
        assert.doesNotMatch(programs.log, /what is left|anew/);
      }));

test('nor is it lost while the heir starts the buckets before it, however many they are', () =>
  withDeploy({ storage: 'disk', seats: 3 }, async (programs) => {
    const { cluster } = programs;
    await programs.stop('n1');
    await cluster.restart('n4');
    const stopped = programs.stop('n2');
    for (const bucket of ['a', 'b', 'c']) {
      await cluster.advance(10_000);
      await cluster.node('n4').run(async (self) => self.unlink(await Bucket.startLink({ bucket })));
    }
    await programs.startTree('n4');
    await stopped;
    await programs.assertKept('n4');
  }));

test('a heir that does not start it is waited for a while, and named', () =>
  withDeploy({ storage: 'disk', seats: 3 }, async (programs, turns) => {
    for (const [old, heir] of turns.slice(0, 2)) {
      assert.ok((await programs.stop(old)) < 16_000);
      await programs.cluster.restart(heir);
    }
    assert.doesNotMatch(programs.log, /could not hand/);
    await programs.stop('n3');
    assert.match(programs.log, /could not hand bucket jobs over, as n5@\S+ has not started it.* start this node again/);
  }));

test('a restarted member is waited for once, however many buckets it drops, and not for those on disk', async () => {
  for (const storage of ['memory', 'disk'] as const)
    await simulate({ seed: 1, locks: false, storage: 'memory' }, async (cluster) => {
      const children = ['a', 'b', 'c', 'd'].map((bucket) =>
        Bucket.childSpec({ bucket, ephemeral: storage === 'memory' }),
      );
      for (const node of cluster.nodes)
        await node.run(async (self) => self.unlink(await Supervisor.startLink({ children }, { name: 'tree' })));
      await cluster.advance(5000);
      const programs = new Programs(cluster, storage);
      await programs.stop('n1');
      await cluster.restart('n1');
      const tookMs = await programs.stop('n2');
      assert.ok(tookMs < (storage === 'disk' ? 2000 : 17_000), `${storage}: it took ${tookMs} ms`);
    });
});

test('one that cannot be handed over is not waited for, and the log says what would help', async () => {
  for (const storage of ['memory', 'disk'] as const)
    for (const seats of [1, 3])
      await withDeploy({ storage, seats }, async (programs, turns) => {
        for (const [, heir] of turns) await programs.cluster.restart(heir).then(() => programs.startTree(heir));
        const tookMs = await programs.stop(...turns.map(([old]) => old));
        assert.match(programs.log, /could not hand bucket jobs over.* buckets of startQuorate/, `${storage}, ${seats}`);
        assert.ok(tookMs < seats * 6000, `${storage}, ${seats}: it took ${tookMs} ms`);
      });
});

test('its stop does not wait for a new member that has stopped it already', () =>
  withDeploy({ storage: 'memory', seats: 3 }, async (programs) => {
    const { cluster } = programs;
    await ORDERS['the heir runs it first']?.(programs, 'n1', 'n4');
    await cluster.node('n4').run(() => PaxosKV.waitForBucket('jobs'));
    await cluster.node('n4').run(() => Supervisor.stop('tree'));
    await cluster.advance(30_000);
    const beganMs = cluster.now.getTime();
    await cluster.node('n2').run(() => Supervisor.stop('tree'));
    assert.ok(cluster.now.getTime() - beganMs < 1000);
  }));

test('nor for a member that cannot save its record, and so gets no seat', () =>
  withInside(async (cluster) => {
    const kept = createMemoryStorage();
    let savesLeft = Infinity;
    const save: typeof kept.save = (record) =>
      savesLeft-- > 0 ? kept.save(record) : Promise.reject(new Error('ENOSPC'));
    const recordStorage = { ...kept, save };
    const nodes = await Promise.all([cluster.start(1), cluster.start(2), cluster.start(3, { recordStorage })]);
    const start = ({ node }: Quorate): Promise<void> =>
      node.run(async (self) => self.unlink(await Bucket.startLink(JOBS)));
    await Promise.all(nodes.slice(0, 2).map(start));
    await eventually(() => nodes[2].status?.buckets.some(({ bucket }) => bucket === 'jobs') === true);
    await settled(...nodes);
    savesLeft = 1; // the number of its boot
    await start(nodes[2]);
    await eventually(() => /n3\S* cannot write to the data directory/.test(reasonMessages(nodes[0])));
    await nodes[0].node.run(() => Supervisor.stop('jobs', undefined, { timeoutMs: 10_000 }));
    savesLeft = Infinity;
  }));

test('a bucket without a quorum is told by those that ran it, also when they have stopped it, and by nobody else', () =>
  withDeploy({ storage: 'disk', seats: 3 }, async (programs) => {
    const { cluster } = programs;
    await cluster.stop('n3');
    await cluster.restart('n3');
    await cluster.node('n2').run(() => Supervisor.stop('tree'));
    await cluster.advance(5000);
    const lastOf = (name: string): string =>
      cluster.story.findLast((line) => line.includes(` s  ${name} `) && line.includes('[quorum:')) ?? '';
    for (const name of ['n1', 'n2']) assert.match(lastOf(name), /quorum:no/);
    assert.match(lastOf('n2'), /has no quorum: ask n1\S*, which runs it, why/);
    assert.match(lastOf('n3'), /quorum:yes/);
    await cluster.node('n1').run(() => Supervisor.stop('tree'));
    await cluster.advance(5000);
    assert.match(lastOf('n2'), /quorum:yes/, 'nobody wants it any more');
  }));
