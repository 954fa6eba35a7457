/** The code that trust.int.test.ts also runs on a worker thread. */
import type { Self } from '../../runtime/index.ts';
import { Agent, Supervisor } from '../../supervisors/index.ts';

/** A supervisor that takes its children from its argument. */
export class AnyTree extends Supervisor {
  static readonly module: string = import.meta.url;
}

/** Starts a linked agent on this thread and waits forever. */
export async function holdAgent(self: Self, name: string): Promise<void> {
  await Agent.startLink(() => 40, { self, name });
  await self.receive(() => false);
}
