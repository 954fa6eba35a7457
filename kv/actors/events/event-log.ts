/**
 * Appends to the event log of an actor, and removes its oldest events. The events are consecutively numbered rows.
 * Those that follow each other quickly are _packed_ into the row of the last one, so that they cost one write of a
 * register.
 */
import { hash } from 'node:crypto';
import type { Env } from '../../../runtime/index.ts';
import { randomId } from '../../random-id.ts';
import { field, fieldsIn, numberAt, sortable, SORTABLE_BYTES } from '../../shards/bytes.ts';
import type { Definition } from '../definition.ts';
import type { ActorRecord } from '../storage/record.ts';
import { eventKey } from '../storage/row-keys.ts';

export interface EventRow {
  /** The system time at which it expires. */
  readonly untilMs: number;
  readonly number: number;
  /** The digest of the log before this event. */
  readonly before: string;
  readonly event: string;
}

/** A pack ends with a multiple of this number, and has at most this many events. */
export const PACK_MAX = 16;
const PACK_BYTES = 16 * 1024;
/** No single event begins with this. */
const PACKED = '~';
const DIGEST_BYTES = 12;
const DIGEST_AT: number = 2 * SORTABLE_BYTES;

export function encodeEvent({ untilMs, number, before, event }: EventRow): string {
  return sortable(untilMs) + sortable(number) + before + event;
}

export function eventsIn(row: string): EventRow[] {
  return (row.startsWith(PACKED) ? (fieldsIn(row, PACKED.length) as string[]) : [row]).map(eventIn);
}

function eventIn(row: string): EventRow {
  const [before, event] = [row.slice(DIGEST_AT, DIGEST_AT + DIGEST_BYTES), row.slice(DIGEST_AT + DIGEST_BYTES)];
  return { untilMs: numberAt(row, 0), number: numberAt(row, SORTABLE_BYTES), before, event };
}

/**
 * Identifies the whole log up to an event. A number would not: after a restore or a failover that has lost events, the
 * actor gives their numbers to other events.
 */
export function digestAfter({ before, event }: EventRow): string {
  return hash('sha256', Buffer.from(before + event, 'latin1')).slice(0, DIGEST_BYTES);
}

export function appendEvents(record: ActorRecord, events: readonly string[], definition: Definition, env: Env): void {
  if (events.length === 0) return;
  const untilMs = Math.ceil(env.systemTime() + definition.retentionMs);
  const [before, first, next] = record.notes.events ?? [randomId(env, DIGEST_BYTES / 2), 1, 1];
  let digest = before;
  for (const [i, event] of events.entries()) {
    const row: EventRow = { untilMs, number: next + i, before: digest, event };
    record.rows.set(
      eventKey(record.tag, row.number),
      row.number % PACK_MAX === 0 ? pack(record, row) : encodeEvent(row),
      true,
    );
    digest = digestAfter(row);
  }
  record.notes.events = [digest, first, next + events.length];
  dropEventsBelow(record, next + events.length - definition.eventsMax);
  record.keepUntil(untilMs);
}

/** Deletes the rows directly before an event that are only in the redo log, and returns one row for all of them. */
function pack({ rows, tag }: ActorRecord, last: EventRow): string {
  const packed = [encodeEvent(last)];
  for (let bytes = last.event.length; packed.length < PACK_MAX;) {
    const key = eventKey(tag, last.number - packed.length);
    const row = rows.peek(key);
    if (row == null || (bytes += row.length) > PACK_BYTES) break;
    packed.unshift(row);
    rows.set(key, null);
  }
  return packed.length === 1 ? (packed[0] as string) : PACKED + packed.map(field).join('');
}

export function dropEventsBelow(record: ActorRecord, kept: number): void {
  const [digest, first = Infinity, next] = record.notes.events ?? [];
  for (let number = first; number < kept; number++) record.rows.set(eventKey(record.tag, number), null);
  if (first < kept) record.notes.events = [digest as string, kept, next as number];
}
