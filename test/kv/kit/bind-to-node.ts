/** Binds the store's functions to one node, for tests that run several nodes in one OS process. */
import { kv, PaxosKV, type Quorate } from '../../../kv/index.ts';
import { markInternal } from '../../../kv/servers/processes.ts';
import type { LocalNode, Self } from '../../../runtime/index.ts';
import { currentSelf, innerOf, runAs } from '../../../runtime/internal.ts';

type Functions = Readonly<Record<string, (...args: never[]) => unknown>>;
type HasNode = Pick<Quorate, 'node'>;

/** Starts an idle process that lives until the node stops. */
export function startCaller(node: LocalNode): Promise<Self> {
  return new Promise((resolve) => {
    node.spawn((self) => {
      markInternal(self);
      resolve(self);
      return new Promise(() => undefined);
    });
  });
}

/** Calls each function as the process `self`, unless the caller is already a process of the same node. */
export function boundTo<T extends object>(self: Self, functions: T): T {
  const caller = (): Self => {
    const present = innerOf(currentSelf() ?? self);
    return present.alive && present.duty !== 'service' && present.scheduler === innerOf(self).scheduler
      ? present
      : self;
  };
  return wrapEach(functions, (call) => runAs(caller(), call));
}

/** `PaxosKV` on the given node. Each call runs in a new process, so the iterators are left out. */
export function paxosKvOf({ node }: HasNode): Omit<typeof PaxosKV, 'watch' | 'scan' | 'now'> {
  return wrapEach(PaxosKV, (call) => node.run(call));
}

/** `kv` on the given node. Each call runs in a new process, so the iterators are left out. */
export function kvOf({ node }: HasNode): Omit<typeof kv, 'watch' | 'list'> {
  return wrapEach(kv, (call) => node.run(call));
}

function wrapEach<T extends object>(functions: T, wrap: (call: () => unknown) => unknown): T {
  const entries = Object.entries(functions as Functions);
  return Object.fromEntries(entries.map(([name, fn]) => [name, (...args: never[]) => wrap(() => fn(...args))])) as T;
}
