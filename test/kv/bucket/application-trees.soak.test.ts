/**
 * Tests rolling deploys of buckets that run in the application's supervision tree, which stops before its node does.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Bucket, kv, PaxosKV } from '../../../kv/index.ts';
import { simulate, type TestCluster } from '../../../kv/tools/testing/index.ts';
import { Supervisor } from '../../../supervisors/index.ts';

const JOBS = { bucket: 'jobs' } as const;
const VOTERS = 3;
const VALUE = 'x'.repeat(100_000);

/** The steps that an application performs on a node. Nodes are identified by name. */
class Applications {
  log = '';
  readonly cluster: TestCluster;
  readonly #ephemeral: boolean;

  constructor(cluster: TestCluster, ephemeral: boolean) {
    this.cluster = cluster;
    this.#ephemeral = ephemeral;
  }

  async startTree(name: string): Promise<void> {
    const children = [Bucket.childSpec({ ...JOBS, ephemeral: this.#ephemeral })];
    const node = this.cluster.node(name);
    node.quorate.on('log', (_level, text, { code }) => void (this.log += `${code}: ${text}\n`));
    await node.run(async (self) => self.unlink(await Supervisor.startLink({ children }, { name: 'tree' })));
  }

  /** Stops the tree, and then its node. */
  async stop(name: string): Promise<void> {
    await this.cluster.node(name).run(() => Supervisor.stop('tree'));
    await this.cluster.stop(name);
  }

  async assertKept(name: string): Promise<void> {
    const read = (): Promise<unknown> => kv.get(0, { ...JOBS, noQuorum: 'retry', timeoutMs: 120_000 });
    assert.ok((await this.cluster.node(name).run(read)) === VALUE, `the value was lost: ${this.log}`);
  }
}

interface Deploy {
  readonly storage: 'memory' | 'disk';
  readonly ephemeral?: boolean;
  readonly latencyMs?: readonly [number, number];
}

/** Starts members whose values take seconds to copy, and prepares one stopped successor node for each member. */
function withDeploy(
  { storage, ephemeral = storage === 'memory', latencyMs = [100, 120] }: Deploy,
  body: (applications: Applications, turns: readonly (readonly [old: string, successor: string])[]) => Promise<void>,
): Promise<void> {
  const options = {
    seed: 1,
    nodes: 2 * VOTERS,
    clusterSize: VOTERS,
    latencyMs,
    locks: false,
    storage,
  } as const;
  return simulate(options, async (cluster) => {
    const applications = new Applications(cluster, ephemeral);
    const turns = Array.from({ length: VOTERS }, (_, i) => [`n${i + 1}`, `n${VOTERS + i + 1}`] as const);
    for (const [, successor] of turns) await cluster.stop(successor);
    for (const [old] of turns) await applications.startTree(old);
    for (const [old] of turns) await cluster.node(old).run(() => PaxosKV.waitForBucket('jobs'));
    for (let key = 0; key < 60; key++) await cluster.node('n1').run(() => kv.set(key, VALUE, JOBS));
    await body(applications, turns);
  });
}

/**
 * The ways to replace one node. Each starts while the old node runs, and ends when an orchestrator would move on to the
 * next node.
 */
const ORDERS: Readonly<
  Record<string, (applications: Applications, old: string, successor: string) => Promise<unknown>>
> = {
  'the successor starts the bucket first': async (applications, old, successor) => {
    await applications.cluster.restart(successor);
    await applications.startTree(successor);
    await applications.stop(old);
  },
  'the successor starts the bucket after the old node has stopped': async (applications, old, successor) => {
    await applications.cluster.restart(successor);
    await applications.stop(old);
    await applications.startTree(successor);
  },
  'the old node stops first, and only ready() is awaited': async (applications, old, successor) => {
    await applications.stop(old);
    await applications.cluster.restart(successor);
    void applications.cluster.advance(500).then(() => applications.startTree(successor));
  },
};

for (const storage of ['memory', 'disk'] as const)
  for (const [order, turn] of Object.entries(ORDERS))
    test(`a bucket keeps its data through a rolling deploy in which ${order} (${storage})`, async () => {
      await withDeploy({ storage }, async (applications, turns) => {
        for (const [old, successor] of turns) await turn(applications, old, successor);
        await applications.assertKept('n4');
      });
    });

// For a while no node runs the bucket, so an ephemeral bucket would lose its keys.
for (const names of ['the same', 'new'] as const)
  for (const stops of ['its tree first', 'only the node'] as const)
    test(`a bucket keeps its data through a deploy with ${names} names that stops ${stops} and starts the tree late`, () =>
      withDeploy({ storage: 'memory', ephemeral: false, latencyMs: [0.1, 5] }, async (applications, turns) => {
        const { cluster } = applications;
        for (const [old, successor] of turns) {
          const next = names === 'new' ? successor : old;
          await (stops === 'only the node' ? cluster.stop(old) : applications.stop(old));
          await cluster.restart(next);
          void cluster.advance(10_000).then(() => applications.startTree(next));
        }
        await cluster.advance(11_000);
        await applications.assertKept(names === 'new' ? 'n4' : 'n1');
        assert.doesNotMatch(applications.log, /data_lost|memory_reset/);
      }));
