/** Fixtures and helpers for the tests of durable actors. */
import { prefixOf, type Versioned } from '../../../kv/backends/registers.ts';
import { actorKey } from '../../../kv/actors/record.ts';
import { registersAt } from '../../../kv/coordination/remote-registers.ts';
import { Actor, actors } from '../../../kv/index.ts';
import type { ActorCallOptions, ActorClass, Actors, ActorsOptions, ActorStub } from '../../../kv/index.ts';
import {
  simulate,
  type TestCluster,
  type TestClusterOptions,
  type TestNode,
} from '../../../kv/tools/testing/index.ts';
import { innerOf } from '../../../runtime/internal.ts';
import { sleep } from '../coordination/singletons/kit.ts';

export const TYPE = 'subject';

/** Every start of a method that records itself, including those that were rolled back. */
export const runs: { readonly label: string; readonly callId: string; readonly atMs: number }[] = [];

export function recordRun(label: string, callId: string): void {
  runs.push({ label, callId, atMs: Date.now() });
}

export function labels(): string[] {
  return runs.map(({ label }) => label);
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

export interface ActorFixture<A extends Actor> {
  readonly cluster: TestCluster;
  readonly subjects: Actors<A>;
  /** Returns a stub whose calls are made on the given node. */
  readonly on: (node: TestNode, key?: string, options?: ActorCallOptions) => ActorStub<A>;
  /** Activates the actor, and returns its owner followed by the other nodes. */
  readonly byRole: (key?: string) => Promise<[owner: TestNode, other: TestNode, third: TestNode]>;
}

/** Runs the test on a simulated cluster whose nodes all host the class. The default key is `a`. */
export function simulateActors<A extends Actor>(
  Class: ActorClass<A>,
  options: Omit<TestClusterOptions, 'program'> & { readonly actors?: ActorsOptions },
  body: (scene: ActorFixture<A>) => Promise<void>,
): Promise<void> {
  const { actors: actorsOptions, ...clusterOptions } = options;
  let subjects: Actors<A>;
  const program = (): void => void (subjects = actors(TYPE, Class, actorsOptions));
  return simulate({ ...clusterOptions, program }, async (cluster) => {
    const on: ActorFixture<A>['on'] = (node, key = 'a', callOptions = {}) =>
      stubOn(node, subjects.get(key, callOptions));
    const byRole: ActorFixture<A>['byRole'] = async (key = 'a') => {
      const owner = cluster.node(await cluster.nodes[0].run(() => subjects.pid(key)));
      return [owner, ...cluster.nodes.filter((node) => node !== owner)] as [TestNode, TestNode, TestNode];
    };
    runs.length = 0;
    // No actor moves once all hosts know each other.
    await cluster.advance(2000);
    await body({ cluster, subjects, on, byRole });
  });
}

function stubOn<Stub extends object>(node: TestNode, stub: Stub): Stub {
  const methods = Object.entries(stub) as [string, (...args: unknown[]) => unknown][];
  const bound = methods.map(([name, method]) => [name, (...args: unknown[]) => node.run(() => method(...args))]);
  return Object.fromEntries(bound) as Stub;
}

export function readRegister(node: TestNode, key = 'a'): Promise<Versioned | null> {
  return node.run((self) => registersAt(innerOf(self).scheduler).read(actorKey(TYPE, key)));
}

/** Counts the registers of actors and of their wake-ups. */
export function countRegisters(node: TestNode): Promise<number> {
  return node.run(async (self) => {
    const found = [];
    for (const space of ['$actor', '$wakeup'])
      for await (const { key } of registersAt(innerOf(self).scheduler).list(prefixOf(space))) found.push(key);
    return found.length;
  });
}

export function keysUpTo(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `k${i}`);
}
