/** What an operator does about a lock that is not given back. */
import { hasCode } from '../../runtime/errors.ts';
import { StoreError } from '../errors.ts';
import { encodeKey } from '../key.ts';
import { accepted, TIMEOUT_MS_DEFAULT } from '../operations/kv-options.ts';
import { liveCell } from '../operations/lifetime.ts';
import { pause, presentScheduler, runRequest } from '../operations/run-request.ts';
import { holdersOf, ticketsOf } from '../paxos/tickets.ts';
import { LOCK_BUCKET } from './messages.ts';
import { Paxtor } from './paxtor.ts';
import { LOCK_TIMES } from './times.ts';

/**
 * Whoever has it is told to stop, and the next one gets it when they must have done so, also if they hear nothing:
 * after their own takeover time, which `onTaken` is told. Rejects as `withLock`; `lock_lost`: it was not kept so long.
 */
export async function takeAway(key: unknown, onTaken?: (keptMs: number) => void): Promise<void> {
  const { env } = presentScheduler();
  const read = { kind: 'get', key: accepted('release', encodeKey(key)), timeoutMs: TIMEOUT_MS_DEFAULT } as const;
  const holders = holdersOf(ticketsOf(await runRequest(LOCK_BUCKET, read, {}, liveCell)));
  const keptMs = holders.reduce((most, { takeoverMs }) => Math.max(most, takeoverMs), LOCK_TIMES.takeoverMs);
  await Paxtor.withLock(key, { steal: true }, ({ signal }) => {
    onTaken?.(keptMs);
    return pause(env, keptMs, signal);
  }).catch((error: unknown) => {
    if (!hasCode(error, 'lock_lost')) throw error;
    // the members wait about that long themselves before they let the next one in
    if (keptMs === LOCK_TIMES.takeoverMs) return;
    const text = `it was taken away, but not kept for ${keptMs} ms: a holder that is cut off may work beside the next`;
    throw new StoreError('lock_lost', 'applied', text, { cause: error });
  });
}
