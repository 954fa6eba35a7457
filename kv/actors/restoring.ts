/**
 * No actor runs while a restore is incomplete. Otherwise: an actor takes its second message before the first has been
 * restored, or it forgets a message that it has sent, because the missing entry looks delivered.
 */
import type { Scheduler } from '../../runtime/internal.ts';
import { registersAt } from '../coordination/registers.ts';
import { RESTORE_MARKER } from '../restore-marker.ts';

/** Rejects with a `StoreError`. */
export async function isRestoring(at: Scheduler): Promise<boolean> {
  return (await registersAt(at).read(RESTORE_MARKER)).bytes !== null;
}
