/** Bodies of processes for `gate-threads.test.ts`. */
import type { Self } from '../../runtime/index.ts';
import { innerOf } from '../../runtime/process/inner.ts';

export async function parent(self: Self, hasGate: boolean): Promise<void> {
  if (hasGate) innerOf(self).gate = () => false;
  await self.spawn(import.meta.url, 'child', [], { thread: 0 });
}

export function child(self: Self): Promise<unknown> {
  return self.receive();
}
