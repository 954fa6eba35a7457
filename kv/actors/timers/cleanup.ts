/** Deletes the rows that an actor no longer needs, a page at a time. A cleanup ends early when its shard moves. */
import { log } from '../../coordination/log-messages.ts';
import { rangeAfter, rangeOfPrefix, type KeyRange } from '../../order.ts';
import { SORTABLE_BYTES } from '../../shards/bytes.ts';
import { scanRows, type Row, type RowPage } from '../../shards/pages.ts';
import { labelOf } from '../address.ts';
import { dropEventsBelow, eventsIn } from '../events/event-log.ts';
import { messageIn, type Message } from '../message.ts';
import type { Receiver } from '../messages/deliverer.ts';
import { beginErasure } from '../messages/erasure.ts';
import { parkedIn } from '../messages/parked.ts';
import type { Storage } from '../rows/storage.ts';
import { expiryOfKey, rowOfKey } from '../storage/idempotency.ts';
import type { ActorRecord } from '../storage/record.ts';
import { ResultLog } from '../storage/results.ts';
import { eventKey, EVENTS, IDEMPOTENCY_KEYS, storagePrefix } from '../storage/row-keys.ts';

const ROWS_PER_PAGE = 500;
/** A sweep reads all keys, so there are at most this many sweeps per retention time. */
const SWEEPS_MAX = 8;

/** A cleanup that has not finished by then, for example because its host has crashed, starts again. */
const CLEANUP_MS = 10_000;

export interface CleanedActor extends Receiver {
  readonly storage: Storage;
  /** Runs work in the background, unless work of that name is running. */
  runOnce(name: string, work: () => Promise<void>): void;
}

/** Begins what is due for an actor in the schedule `cleanups`. */
export function cleanUp(actor: CleanedActor): void {
  const { at, record, definition } = actor;
  const [{ notes }, nowMs] = [record, at.env.systemTime()];
  const isDue = (ms: number | null | undefined): boolean => (ms ?? Infinity) <= nowMs;
  for (const [action, by] of notes.repairs ?? [])
    log(at, { code: 'actor_repaired', actor: labelOf(definition.type, record.key), action, by });
  delete notes.repairs;
  // Loading the actor has continued its erasure.
  if (record.isErasing) return beginErasure(record, nowMs);
  if (isDue(notes.expiresMs)) {
    notes.expiresMs = Math.ceil(nowMs + CLEANUP_MS);
    actor.runOnce('expiry', () => removeExpired(actor));
  }
  if (isDue(notes.sweepMs)) {
    notes.sweepMs = Math.ceil(nowMs + CLEANUP_MS);
    if (!actor.storage.hasOldSnapshots) actor.runOnce('sweep', () => removeDestroyedRows(actor));
  }
  if (isDue(record.purgeMs)) record.results = new ResultLog();
  record.touch();
}

async function removeDestroyedRows(actor: Receiver): Promise<void> {
  const { record } = actor;
  const { generation = 0 } = record.notes;
  const range = { from: storagePrefix(record.tag, 0), to: storagePrefix(record.tag, generation) };
  const remove = (rows: readonly Row[]): boolean => (rows.forEach(([key]) => record.rows.set(key, null)), true);
  if ((await forEachPage(actor, range, 0, remove)) && generation === record.notes.generation)
    delete record.notes.sweepMs;
  record.touch();
}

/** Removes the idempotency keys and the events that have expired. */
async function removeExpired(actor: Receiver): Promise<void> {
  const { at, record, definition } = actor;
  const { notes, tag } = record;
  const nowMs = at.env.systemTime();
  const [needed, added] = [await keysOfWaitingMessages(record), record.expiringRows];
  let earliestMs = Infinity;
  const removeKeys = (rows: readonly Row[]): boolean => {
    for (const [key, row] of rows) {
      // A followed message needs no turn to take over an expired row.
      const untilMs = expiryOfKey(record.rows.peek(key) ?? row);
      if (untilMs <= nowMs && !needed.has(key)) record.keys.remove(key);
      else earliestMs = Math.min(earliestMs, untilMs, nowMs + definition.retentionMs);
    }
    return true;
  };
  const removeEvents = (rows: readonly Row[]): boolean => {
    const events = rows.flatMap(([, row]) => eventsIn(row));
    const kept = events.find(({ untilMs }) => untilMs > nowMs);
    dropEventsBelow(record, kept?.number ?? (events.at(-1)?.number ?? 0) + 1);
    earliestMs = Math.min(earliestMs, kept?.untilMs ?? Infinity);
    return kept === undefined;
  };
  const events = { from: eventKey(tag, notes.events?.[1] ?? 0), to: rangeOfPrefix(EVENTS + tag).to };
  if (!(await forEachPage(actor, rangeOfPrefix(IDEMPOTENCY_KEYS + tag), SORTABLE_BYTES, removeKeys))) return;
  if (!(await forEachPage(actor, events, Infinity, removeEvents))) return;
  if (record.expiringRows > added) earliestMs = Math.min(earliestMs, nowMs + definition.retentionMs);
  if (earliestMs === Infinity) delete notes.expiresMs;
  else notes.expiresMs = Math.ceil(Math.max(earliestMs, nowMs + definition.retentionMs / SWEEPS_MAX));
  record.touch();
}

/**
 * Visits pages until `visit` returns false, each in a turn, so that no call changes a row between its read and its
 * deletion. Resolves to false if the shard no longer starts work.
 */
async function forEachPage(
  { record, turns, quarantine }: Receiver,
  whole: KeyRange,
  valueBytes: number,
  visit: (rows: readonly Row[]) => boolean,
): Promise<boolean> {
  const visitPage = async (range: KeyRange): Promise<KeyRange | null> => {
    const { rows, last }: RowPage = await record.rows.page({ range, limit: ROWS_PER_PAGE, valueBytes });
    const goesOn = visit(rows);
    record.touch();
    return goesOn && last !== null ? rangeAfter(range, last) : null;
  };
  for (let rest: KeyRange | null = whole; rest !== null; await record.whenDurable()) {
    const range: KeyRange = rest;
    if (!quarantine.isOpen) return false;
    rest = await turns.perform(() => visitPage(range));
  }
  return true;
}

/**
 * The keys that must outlive their retention, because a message with the same key still waits. The queues are read in
 * the order in which a message passes them. The inbox is read again for a parked message that is retried meanwhile.
 */
async function keysOfWaitingMessages(record: ActorRecord): Promise<Set<string>> {
  const keys = new Set<string>();
  const add = async (range: KeyRange, decode: (row: string) => Message): Promise<void> => {
    for await (const [, row] of scanRows(record.rows.page, range)) {
      const message = decode(row);
      if (message.idempotencyKey !== undefined) keys.add(rowOfKey(record, message));
    }
  };
  if (!record.hasMail) return keys;
  const { delayed, inbox } = record.mail;
  const addInbox = (): unknown => inbox.count > 0 && add(rangeOfPrefix(inbox.prefix), messageIn);
  if (delayed.count > 0) await add(rangeOfPrefix(delayed.prefix), messageIn);
  await addInbox();
  if (record.notes.parked !== undefined) await add(rangeOfPrefix(record.parkedKey('')), (row) => parkedIn(row).message);
  await addInbox();
  return keys;
}
