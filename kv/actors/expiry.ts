/** Removes the idempotency keys and the events that have expired, in short turns between the actor's calls. */
import { listRegisters } from '../backends/registers.ts';
import { registersAt } from '../coordination/registers.ts';
import type { SortKey } from '../order.ts';
import type { ActorParts } from './actor-parts.ts';
import { mailboxRange } from './addresses.ts';
import { readCommitted } from './committed.ts';
import { entryIn, type Entry, type Message } from './entry.ts';
import { dropEventsBelow } from './event-log.ts';
import { digestOf } from './idempotency.ts';
import { DELAYED, EVENTS, KEYS, PARKED, RETRY } from './rows/ledger.ts';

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
  const needed = await keysOfWaitingMessages(actor, nowMs);

  const removeKeys = async (): Promise<boolean> => {
    const rows = await KEYS.list(ledger, ROWS_PER_TURN, after);
    for (const [key, [untilMs]] of rows) {
      if (untilMs <= nowMs && !needed.has(key)) ledger.set(key, null);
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

/**
 * The keys that must outlive their retention, because a message with the same key still waits. The mailbox is read
 * first, so that a message that moves into the ledger meanwhile is not missed.
 */
async function keysOfWaitingMessages(actor: ActorParts, nowMs: number): Promise<Set<SortKey>> {
  const keys = new Set<SortKey>();
  const add = (message: Message): void => {
    if (message.idempotencyKey !== undefined) keys.add(KEYS.keyOf(digestOf(message)));
  };
  for await (const entry of listRegisters(registersAt(actor.at), mailboxRange(actor)))
    for (const message of (entryIn(entry) as Entry)[0]) add(message);
  await readCommitted(actor.at, actor, async ({ ledger }) => {
    for (const section of [RETRY, PARKED]) for await (const message of section.values(ledger)) add(message);
    for await (const message of DELAYED.values(ledger)) {
      if (message.dueMs > nowMs) break;
      add(message);
    }
  });
  return keys;
}
