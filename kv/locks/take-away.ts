/** What an operator does about a lock that is not given back. */
import { accepted, encodeKey } from '../key.ts';
import { TIMEOUT_MS_DEFAULT } from '../operations/kv-options.ts';
import { liveCell } from '../operations/lifetime.ts';
import { runRequest } from '../operations/run-request.ts';
import { presentScheduler } from '../server/scheduler.ts';
import { pause } from '../server/waiting.ts';
import { holdersOf, ticketsOf } from '../paxos/tickets.ts';
import { LOCK_BUCKET } from './messages.ts';
import { withLock } from './paxtor.ts';
import { LOCK_TIMES } from './times.ts';

/** For so long those who have it may work without hearing that they have lost it. Rejects as a read. */
export async function takeoverMsOf(key: unknown): Promise<number> {
  const read = { kind: 'get', key: accepted('release', encodeKey(key)), timeoutMs: TIMEOUT_MS_DEFAULT } as const;
  const holders = holdersOf(ticketsOf(await runRequest(LOCK_BUCKET, read, {}, liveCell)));
  return holders.reduce((most, { takeoverMs }) => Math.max(most, takeoverMs), LOCK_TIMES.takeoverMs);
}

/**
 * Whoever has it is told to stop, and the next one gets it after `keptMs`. Should this node fall silent meanwhile, its
 * own takeover time counts. Rejects as `withLock`.
 */
export async function takeAway(key: unknown, keptMs: number, onTaken: () => void): Promise<void> {
  const { env } = presentScheduler();
  await withLock(key, { steal: true }, ({ signal }) => {
    onTaken();
    return pause(env, keptMs, signal);
  });
}
