/** Tells from a voter's own tables whether a restore is incomplete. */
import { RESTORE_MARKER } from '../restore-marker.ts';
import type { Storage } from './storage.ts';

export function isRestoring(storage: Storage | null): boolean {
  return [...(storage?.tables.values() ?? [])].some(({ acceptor }) => acceptor.keys.peek(RESTORE_MARKER)?.cell?.live);
}
