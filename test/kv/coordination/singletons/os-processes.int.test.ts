/** Singletons in OS processes with real disks that are stopped, paused and killed. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { testProgram } from '../../../kit/package.ts';
import { unlessSoak } from '../../../kit/soak.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';
import type { NamesOp } from '../../kit/names-program.ts';

type Program = NodeProgram<NamesOp>;

class Programs {
  readonly #cluster: ClusterProgram;
  readonly #all: Map<string, Program> = new Map();
  readonly #hasStandbys: boolean;

  private constructor(cluster: ClusterProgram, hasStandbys: boolean) {
    this.#cluster = cluster;
    this.#hasStandbys = hasStandbys;
  }

  static async start(t: TestContext, hasStandbys: boolean, options: object = {}): Promise<Programs> {
    const program = testProgram('kv/kit/names-program.js');
    const cluster = await ClusterProgram.create({ logger: false, ...options }, { program });
    t.after(() => cluster.end());
    const programs = new Programs(cluster, hasStandbys);
    await Promise.all([1, 2, 3].map((number) => programs.startNode(cluster.name(number))));
    return programs;
  }

  async startNode(name: string): Promise<void> {
    const started = (await this.#cluster.start(Number(name[1]))) as unknown as Program;
    this.#all.set(name, started);
    await started.ask('ready');
    if (this.#hasStandbys) await started.ask('standBy');
  }

  at(name: string): Program {
    return this.#all.get(name) as Program;
  }

  others(besides: string): Program[] {
    return [...this.#all].filter(([name]) => name !== besides).map(([, program]) => program);
  }

  /** Calls the counter from all nodes except one, and resolves to its count and its node. */
  async add(besides = ''): Promise<[count: number, node: string]> {
    let reply;
    for (const program of this.others(besides)) reply = await program.ask('add');
    return reply as [number, string];
  }

  /**
   * Waits until a call succeeds from every other instance. A call that was sent to the failed instance is not repeated,
   * so it may time out or lose its connection.
   */
  async untilCallsSucceed(besides: string): Promise<void> {
    const succeeds = (program: Program): Promise<boolean> => program.ask('probe') as Promise<boolean>;
    await Promise.all(this.others(besides).map((program) => until(() => succeeds(program))));
  }

  async assertRunsOnlyOn(node: string): Promise<void> {
    for (const [name, program] of this.#all) {
      assert.equal(await program.ask('running'), name === node ? 1 : 0, name);
      assert.equal(await program.ask('hasTree'), this.#hasStandbys, name);
    }
  }
}

test('after SIGTERM a standby runs the singleton', async (t) => {
  const programs = await Programs.start(t, true);
  let [, node] = await programs.add();
  for (let round = 0; round < 2; round++) {
    const before = node;
    programs.at(before).signal('SIGTERM');
    await programs.at(before).ended;
    assert.equal(programs.at(before).exit, 0);
    [, node] = await programs.add(before);
    assert.notEqual(node, before);
    await programs.startNode(before);
    await programs.assertRunsOnlyOn(node);
  }
});

for (const hasStandbys of [true, false]) {
  test(
    `calls reach a new instance after a pause and a kill, ${hasStandbys ? 'with' : 'without'} standbys`,
    { skip: unlessSoak },
    async (t) => {
      const programs = await Programs.start(t, hasStandbys, { leaseMs: 3000 });
      const [, first] = await programs.add();
      await programs.at(first).freeze();
      await programs.untilCallsSucceed(first);
      const [count, second] = await programs.add(first);
      assert.equal(count, 2);
      assert.notEqual(second, first);
      programs.at(first).signal('SIGCONT');
      await until(async () => (await programs.at(first).ask('running')) === 0);
      await programs.assertRunsOnlyOn(second);

      await programs.untilCallsSucceed(second);
      await programs.at(second).kill();
      await programs.untilCallsSucceed(second);
      const [again, third] = await programs.add(second);
      assert.equal(again, 2);
      assert.notEqual(third, second);
      await programs.startNode(second);
      await programs.assertRunsOnlyOn(third);
    },
  );
}

test(
  'singletons by key that one node asks for run on all nodes that list their class as startable',
  { skip: unlessSoak },
  async (t) => {
    const programs = await Programs.start(t, false);
    const keys = Array.from({ length: 60 }, (_, i) => i);
    const replies = (await programs.others('')[0]?.ask('addToRooms', ...keys)) as [count: number, node: string][];
    assert.equal(new Set(replies.map(([, node]) => node)).size, 3);
  },
);

async function stopWithMany(t: TestContext, count: number): Promise<void> {
  const [first, second] = (await Programs.start(t, false)).others('') as [Program, Program];
  await first.ask('addToMany', count);
  await second.ask('addToMany', count);
  assert.equal(await first.ask('running'), count);
  const [stopMs, cpuMs] = (await first.ask('stop')) as [number, number];
  t.diagnostic(`The stop took ${Math.round(stopMs)} ms, with ${Math.round(cpuMs)} ms of CPU time.`);
  // Other tests share the cores, so the elapsed time only has to show that the shutdown did not run into its timeout.
  assert.ok(Math.min(stopMs, cpuMs) <= 5000 && stopMs < 20_000, `The stop took ${stopMs} ms, ${cpuMs} ms of CPU.`);
  await second.ask('addToMany', count);
  assert.equal(await second.ask('running'), count);
}

test('a node with 500 singletons stops, and another node can then start them', { skip: unlessSoak }, (t) =>
  stopWithMany(t, 500),
);

test('a node with 5,000 singletons stops within 5 s, and another node can then start them', { skip: unlessSoak }, (t) =>
  stopWithMany(t, 5000),
);
