/** Keeps an application from starting on a part of a backup. In Paxos mode the voters must run, and are not ready. */
import type { LocalNode } from '../../runtime/index.ts';
import { runProcess } from '../../runtime/internal.ts';
import { DEFAULT_BUCKET } from '../bucket/operations/kv-options.ts';
import { liveCell } from '../bucket/operations/lifetime.ts';
import { runRequest } from '../bucket/operations/run-request.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { RESTORE_MARKER } from '../restore-marker.ts';

/** A start does not wait for a store that is unavailable. */
const CHECK_MS = 2000;

/** Resolves to false if the store does not answer. */
export async function isRestoreIncomplete(node: LocalNode, hasLocks: boolean): Promise<boolean> {
  const request = { kind: 'get', key: RESTORE_MARKER, timeoutMs: CHECK_MS } as const;
  const read = (): Promise<unknown> =>
    runRequest(hasLocks ? LOCK_BUCKET : DEFAULT_BUCKET, request, { noQuorum: 'retry' }, liveCell);
  return Boolean(await runProcess(node.scheduler, read).catch(ignoreStoreError));
}
