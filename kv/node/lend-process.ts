/** A process for code of the application that a process of ours calls: what ends "the caller" must not end ours. */
import { currentSelf, runAs } from '../../runtime/process/context.ts';
import { innerOf } from '../../runtime/process/inner.ts';
import type { Self } from '../../runtime/process/self.ts';
import { guard } from '../server/gate.ts';

/** The result calls `fn` at once, as one process of the node of `self`; as a new one when that has ended. */
export function lendProcess(self: Self, what: string): <T>(fn: () => T) => T {
  const { scheduler } = innerOf(self);
  let lent: Self | null = null;
  return (fn) => {
    if (currentSelf() === undefined || !innerOf(self).alive) return fn();
    if (lent === null || !innerOf(lent).alive) {
      const made = scheduler.create(dropMail);
      guard(made, what);
      scheduler.begin(made);
      lent = made;
    }
    return runAs(lent, fn);
  };
}

async function dropMail(self: Self): Promise<never> {
  for (;;) await self.receive();
}
