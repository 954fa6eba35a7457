/**
 * No actor runs while a restore is incomplete. Otherwise: a host takes over a log whose later entries
 * have not been restored yet, and their commits are lost.
 */
import type { Scheduler } from '../../../runtime/internal.ts';
import { registersAt } from '../../coordination/registers.ts';
import { RESTORE_MARKER } from '../../restore-marker.ts';

/** Rejects with a `StoreError`. */
export async function isRestoring(at: Scheduler): Promise<boolean> {
  return (await registersAt(at).read(RESTORE_MARKER)).bytes !== null;
}
