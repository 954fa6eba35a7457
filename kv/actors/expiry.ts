/** Removes the idempotency keys and the events that have expired, in short turns between the actor's calls. */
import type { SortKey } from '../order.ts';
import type { ActorParts } from './actor-parts.ts';
import { dropEventsBelow } from './event-log.ts';
import { EVENTS, KEYS } from './rows/ledger.ts';

const ROWS_PER_TURN = 500;
/** A sweep reads all keys, so there are at most this many sweeps per retention time. */
const SWEEPS_MAX = 8;

/** Rejects with a `StoreError`. */
export async function removeExpired(actor: ActorParts): Promise<void> {
  const { at, record } = actor;
  const { ledger, notes } = record;
  const nowMs = at.env.systemTime();
  let earliestMs = Infinity;
  let after: SortKey | null = null;
  record.addedUntilMs = Infinity;

  const removeKeys = async (): Promise<boolean> => {
    const rows = await KEYS.list(ledger, ROWS_PER_TURN, after);
    for (const [key, [untilMs]] of rows) {
      if (untilMs <= nowMs) ledger.set(key, null);
      else earliestMs = Math.min(earliestMs, untilMs);
      after = key;
    }
    return rows.length === ROWS_PER_TURN;
  };
  const removeEvents = async (): Promise<boolean> => {
    const events = (await EVENTS.list(ledger, ROWS_PER_TURN)).map(([, event]) => event);
    const kept = events.find(([untilMs]) => untilMs > nowMs);
    dropEventsBelow(record, kept?.[1] ?? (events.at(-1)?.[1] ?? 0) + 1);
    earliestMs = Math.min(earliestMs, kept?.[0] ?? Infinity);
    return kept === undefined && events.length === ROWS_PER_TURN;
  };

  for (const remove of [removeKeys, removeEvents])
    while (await actor.perform(remove)) if (ledger.isDueToSpill) await actor.commit();
  const nextMs = Math.min(earliestMs, record.addedUntilMs);
  if (nextMs === Infinity) delete notes.expiresMs;
  else notes.expiresMs = Math.max(nextMs, nowMs + actor.definition.retentionMs / SWEEPS_MAX);
  record.mustSpillDeletions = true;
  await actor.commit();
}
