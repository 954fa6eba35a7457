/** A singleton in the supervision trees of real programs that are told to end, stand still, and are killed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { LockTimes } from '../../../../kv/index.ts';
import { testProgram } from '../../../kit/package.ts';
import { until } from '../../../kit/wait.ts';
import { ClusterProgram, type NodeProgram } from '../../kit/cluster-program.ts';
import type { NamesOp } from '../../kit/names-program.ts';

type Program = NodeProgram<NamesOp>;

const program = testProgram('kv/kit/names-program.js');
/** A machine that is busy with starting programs must not cost anybody a lock. */
const locks: LockTimes = { beatMs: 100, fenceMs: 2000, stopMs: 500, takeoverMs: 3000 };

class Programs {
  readonly #cluster: ClusterProgram;
  readonly #all: Map<string, Program> = new Map();

  constructor(cluster: ClusterProgram) {
    this.#cluster = cluster;
  }

  async start(number: number): Promise<void> {
    const started = (await this.#cluster.start(number)) as unknown as Program;
    this.#all.set(this.#cluster.name(number), started);
    await started.ask('ready');
  }

  at(name: string): Program {
    return this.#all.get(name) as Program;
  }

  /** Counts by a call from another node than `besides`, and says where the count is. */
  async add(besides: string): Promise<readonly [count: number, node: string]> {
    const [name] = [...this.#all.keys()].filter((one) => one !== besides);
    return (await this.at(name as string).ask('add')) as readonly [number, string];
  }

  /** A call that is made meanwhile may reach the one that is lost, and then says so. */
  async takenOver(from: string): Promise<void> {
    const others = [...this.#all].filter(([name]) => name !== from).map(([, one]) => one);
    await until(async () => (await Promise.all(others.map((one) => one.ask('runs')))).includes(true));
  }

  async assertOne(running: string): Promise<void> {
    for (const [name, one] of this.#all) {
      assert.equal(await one.ask('runs'), name === running, name);
      assert.equal(await one.ask('stands'), true, name);
    }
  }
}

async function withPrograms(
  fn: (programs: Programs, numberOf: (name: string) => number) => Promise<void>,
): Promise<void> {
  const cluster = await ClusterProgram.create({ logger: false, locks }, { program });
  const programs = new Programs(cluster);
  try {
    await Promise.all([1, 2, 3].map((number) => programs.start(number)));
    await fn(programs, (name) => [1, 2, 3].find((number) => cluster.name(number) === name) as number);
  } finally {
    await cluster.end();
  }
}

test('a program that is told to end hands its singleton over; the next one goes on counting', () =>
  withPrograms(async (programs, numberOf) => {
    let [count, node] = await programs.add('');
    for (let i = 2; i <= 3; i++) {
      const before = node;
      programs.at(before).signal('SIGTERM');
      await programs.at(before).ended;
      assert.equal(programs.at(before).exit, 0);
      [count, node] = await programs.add(before);
      assert.equal(count, i);
      assert.notEqual(node, before);
      await programs.start(numberOf(before));
      await programs.assertOne(node);
    }
  }));

test('of a program that stands still or is killed another takes over; there is one, and no tree ends', () =>
  withPrograms(async (programs, numberOf) => {
    const [, first] = await programs.add('');
    programs.at(first).signal('SIGSTOP');
    await programs.takenOver(first);
    const [count, second] = await programs.add(first);
    assert.equal(count, 1);
    assert.notEqual(second, first);
    programs.at(first).signal('SIGCONT');
    await until(async () => (await programs.at(first).ask('runs')) === false);
    await programs.assertOne(second);
    await programs.at(second).kill();
    await programs.takenOver(second);
    const [again, third] = await programs.add(second);
    assert.equal(again, 1);
    assert.notEqual(third, second);
    await programs.start(numberOf(second));
    await programs.assertOne(third);
  }));
