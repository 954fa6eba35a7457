/** Fixtures and helpers for the tests of durable actors. */
import assert from 'node:assert/strict';
import type { Registers } from '../../../kv/backends/registers.ts';
import { channelAt } from '../../../kv/actors/client/channel.ts';
import { SHARDS } from '../../../kv/actors/storage/row-keys.ts';
import { ALL_KEYS } from '../../../kv/order.ts';
import { scanRows } from '../../../kv/shards/pages.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { Actor, actors } from '../../../kv/index.ts';
import type { ActorCallOptions, ActorClass, Actors, ActorsOptions, ActorStub } from '../../../kv/index.ts';
import { simulate, type TestCluster, type SimulateOptions, type TestNode } from '../../../kv/tools/testing/index.ts';
import type { LogRecorder } from '../../kit/log.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';

export const TYPE = 'subject';

/** Every start of a method that records itself, including those that were rolled back. */
export const runs: { readonly label: string; readonly callId: string; readonly atMs: number }[] = [];

export function recordRun(label: string, callId: string): void {
  runs.push({ label, callId, atMs: Date.now() });
}

export function labels(): string[] {
  return runs.map(({ label }) => label);
}

/** Each pause between two runs must be the given one, less up to a quarter. */
export function assertBackoff(attempts: readonly { readonly atMs: number }[], pausesMs: readonly number[]): void {
  const gaps = attempts.slice(1).map(({ atMs }, i) => atMs - (attempts[i]?.atMs ?? 0));
  const isRight = gaps.map((gap, i) => gap >= 0.75 * (pausesMs[i] ?? 0) && gap <= (pausesMs[i] ?? 0) + 50);
  assert.deepEqual(
    isRight,
    pausesMs.map(() => true),
    `The pauses were ${gaps.join(', ')} ms.`,
  );
}

export class Counter extends Actor {
  state = { count: 0 };

  add(amount = 1): number {
    recordRun('add', this.callId);
    return (this.state.count += amount);
  }

  /** Loses an update if another call runs in between. */
  async addSlowly(ms: number): Promise<number> {
    recordRun('addSlowly', this.callId);
    const { count } = this.state;
    await sleep(ms);
    return (this.state.count = count + 1);
  }

  read(): number {
    return this.state.count;
  }

  remove(): void {
    this.destroy();
  }
}

/** Notes the items of its messages in the order in which they commit. */
export class Journal extends Actor {
  state = { items: [] as unknown[] };

  note(item: unknown): void {
    recordRun(String(item), this.callId);
    this.state.items.push(item);
  }

  async noteSlowly(item: unknown, ms: number): Promise<void> {
    this.note(item);
    await sleep(ms);
  }

  /** Throws in its first runs, after it has changed the state. */
  noteAfterFailures(item: string, failures: number): void {
    this.note(item);
    if (labels().filter((label) => label === item).length <= failures) throw new RangeError(`${item} failed`);
  }

  forward(to: string, items: readonly unknown[], isThrowing = false): void {
    for (const item of items) void simulated<Journal>().send(to).note(item);
    if (isThrowing) throw new RangeError('after the sends');
  }

  remove(): void {
    this.destroy();
  }
}

let latest: unknown;

/** The handle of the simulated type, for the methods of its actors. */
export function simulated<A extends Actor>(): Actors<A> {
  return latest as Actors<A>;
}

/** The committed items of a `Journal`. It must be called on a node. */
export async function itemsOf(key = 'a'): Promise<unknown[]> {
  return (await simulated<Journal>().peek(key))?.items ?? [];
}

export interface ActorFixture<A extends Actor> {
  readonly cluster: TestCluster;
  readonly subjects: Actors<A>;
  /** Returns a stub whose calls are made on the given node. */
  readonly on: (node: TestNode, key?: string, options?: ActorCallOptions) => ActorStub<A>;
  /** Activates the actor, and returns its owner followed by the other nodes. */
  readonly byRole: (key?: string) => Promise<[owner: TestNode, other: TestNode, third: TestNode]>;
}

type OptionsFor<A extends Actor> = ActorsOptions<keyof ActorStub<NoInfer<A>> & string, NoInfer<A>>;

/** Runs the test on a simulated cluster whose nodes all host the class. The default key is `a`. */
export function simulateActors<A extends Actor>(
  Class: ActorClass<A>,
  options: Omit<SimulateOptions, 'program'> & { readonly actors?: OptionsFor<A> },
  body: (scene: ActorFixture<A>) => Promise<void>,
): Promise<void> {
  const { actors: actorsOptions, ...clusterOptions } = options;
  let subjects: Actors<A>;
  const program = (): void => void (latest = subjects = actors(TYPE, Class, actorsOptions));
  return simulate({ ...clusterOptions, program }, async (cluster) => {
    const on: ActorFixture<A>['on'] = (node, key = 'a', callOptions = {}) =>
      stubOn(node, subjects.get(key, callOptions));
    const byRole: ActorFixture<A>['byRole'] = async (key = 'a') => {
      const owner = cluster.node(await cluster.nodes[0].run(() => subjects.pid(key)));
      return [owner, ...cluster.nodes.filter((node) => node !== owner)] as [TestNode, TestNode, TestNode];
    };
    runs.length = 0;
    // No actor moves once all hosts know each other.
    await cluster.advance(cluster.nodes.length === 1 ? 100 : 500);
    await body({ cluster, subjects, on, byRole });
  });
}

export interface NodeFixture {
  readonly registers: Registers;
  readonly log: LogRecorder;
}

/** Runs the test as a process on a single simulated node, where `sleep` advances the time. */
export function onOneNode<A extends Actor>(
  Class: ActorClass<A>,
  options: OptionsFor<A>,
  body: (subjects: Actors<A>, fixture: NodeFixture) => Promise<void>,
): Promise<void> {
  return simulateActors(Class, { nodes: 1, storage: 'memory', actors: options }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(() => body(subjects, { registers: registersAt(currentScheduler()), log: recordLog(cluster) })),
  );
}

function stubOn<Stub extends object>(node: TestNode, stub: Stub): Stub {
  const methods = Object.entries(stub) as [string, (...args: unknown[]) => unknown][];
  const bound = methods.map(([name, method]) => [name, (...args: unknown[]) => node.run(() => method(...args))]);
  return Object.fromEntries(bound) as Stub;
}

/** Counts the committed rows of actors by the first letter of their keys (row-keys.ts). It must be called on a node. */
export async function countByLetter(): Promise<Record<string, number>> {
  const { committed } = channelAt(currentScheduler(), TYPE);
  const counts: Record<string, number> = {};
  for await (const [[letter = '']] of scanRows((query) => committed.page(null, query), ALL_KEYS))
    if (letter !== SHARDS) counts[letter] = (counts[letter] ?? 0) + 1;
  return counts;
}

export async function countRows(node: TestNode): Promise<number> {
  return Object.values(await node.run(countByLetter)).reduce((sum, count) => sum + count, 0);
}

export function keysUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `k${i}`);
}
