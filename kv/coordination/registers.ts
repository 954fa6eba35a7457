/** The registers of the caller's node, from any thread. */
import type { Scheduler } from '../../runtime/internal.ts';
import { ThreadRegisters } from '../backends/thread-registers.ts';
import { noServiceError } from './lock-server/client.ts';
import { LOCK_BUCKET } from './lock-server/messages.ts';

const registers: WeakMap<Scheduler, ThreadRegisters> = new WeakMap();

/** Operations reject with `no_bucket` if the node has no lock service. */
export function registersAt(at: Scheduler): ThreadRegisters {
  let known = registers.get(at);
  if (known === undefined) registers.set(at, (known = new ThreadRegisters(at, LOCK_BUCKET, () => noServiceError(at))));
  return known;
}
