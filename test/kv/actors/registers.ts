/** Lets tests see and delay what the actors of the simulated type write. The functions must be called on a node. */
import type { TestContext } from 'node:test';
import { listRegisters, rangeOf, selectorOf, type ListedRegister } from '../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { LOGS } from '../../../kv/shards/log-format.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { MAPS } from '../../../kv/shards/shard-map.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { TYPE } from './kit.ts';

/** A host that has committed nothing for this long has written all rows to their registers. */
export const APPLIED_MS = 11_000;

export async function registersIn(space: string): Promise<ListedRegister[]> {
  const found = [];
  for await (const one of listRegisters(registersAt(currentScheduler()), rangeOf(selectorOf(space, TYPE))))
    found.push(one);
  return found;
}

/** Returns a function that counts this node's writes from now on, in some spaces or in all that actors use. */
export function countWrites(t: TestContext, spaces: readonly string[] = [LOGS, ROWS, MAPS, MAILBOXES]): () => number {
  const { mock } = t.mock.method(registersAt(currentScheduler()), 'swap');
  return () => mock.calls.filter(({ arguments: [key] }) => spaces.some((space) => key.includes(space))).length;
}

/** Holds back this node's commits. `release` lets them continue, and `drop` loses them. Both return their number. */
export function holdCommits(t: TestContext): { release(): number; drop(): number } {
  const registers = registersAt(currentScheduler());
  const swap = registers.swap.bind(registers);
  const held: (() => void)[] = [];
  const { mock } = t.mock.method(registers, 'swap', async (...args: Parameters<typeof swap>) => {
    if (args[0].includes(LOGS) && args[0].includes(TYPE)) await new Promise<void>((resolve) => held.push(resolve));
    return swap(...args);
  });
  const drop = (): number => (mock.restore(), held.length);
  return { drop, release: () => (held.forEach((resume) => resume()), drop()) };
}
