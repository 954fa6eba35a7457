/** Who has a lock, and who waits for it, in their order. */
import { liveCell } from '../operations/lifetime.ts';
import type { Key, Ticket } from '../paxos/messages.ts';
import { ticketsOf } from '../paxos/tickets.ts';
import { runRequest } from '../operations/run-request.ts';
import { LOCK_BUCKET } from './messages.ts';

/** Waits for a quorum; rejects with `timeout` when the time is over. */
export async function queueOf(
  key: Key,
  timeoutMs: number,
  options: { readonly signal?: AbortSignal } = {},
): Promise<readonly Ticket[]> {
  return ticketsOf(
    await runRequest(LOCK_BUCKET, { kind: 'get', key, timeoutMs }, { noQuorum: 'retry', ...options }, liveCell),
  );
}
