/** The store's functions for one node, for programs that run several: each call is that of a process of the node. */
import { currentSelf, type LocalNode, type Self } from '../../runtime/index.ts';
import { innerOf, runAs } from '../../runtime/internal.ts';
import { markInternal } from '../server/processes.ts';

type Functions = Readonly<Record<string, (...args: never[]) => unknown>>;

/** A process that does nothing but be there until the node stops. */
export function startCaller(node: LocalNode): Promise<Self> {
  return new Promise((resolve) => {
    node.spawn((self) => {
      markInternal(self);
      resolve(self);
      return new Promise(() => undefined);
    });
  });
}

/** The same functions, called as by that process, unless one of the node calls: a watch ends with its caller. */
export function boundTo<T extends object>(self: Self, functions: T): T {
  const caller = (): Self => {
    const present = innerOf(currentSelf() ?? self);
    return present.alive && present.duty !== 'servant' && present.scheduler === innerOf(self).scheduler
      ? present
      : self;
  };
  const bound = Object.entries(functions as Functions).map(([name, fn]) => [
    name,
    (...args: never[]) => runAs(caller(), () => fn(...args)),
  ]);
  return Object.fromEntries(bound) as T;
}
