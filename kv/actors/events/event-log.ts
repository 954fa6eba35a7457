/** Appends to the event log of an actor, and removes its oldest events. The events are consecutively numbered rows. */
import { hash } from 'node:crypto';
import type { Env } from '../../../runtime/index.ts';
import { randomId } from '../../random-id.ts';
import { numberAt, sortable, SORTABLE_BYTES } from '../../shards/bytes.ts';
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

const DIGEST_BYTES = 12;
const DIGEST_AT: number = 2 * SORTABLE_BYTES;

export function encodeEvent({ untilMs, number, before, event }: EventRow): string {
  return sortable(untilMs) + sortable(number) + before + event;
}

export function eventIn(row: string): EventRow {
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
    record.rows.set(eventKey(record.tag, row.number), encodeEvent(row), true);
    digest = digestAfter(row);
  }
  record.notes.events = [digest, first, next + events.length];
  dropEventsBelow(record, next + events.length - definition.eventsMax);
  record.keepUntil(untilMs);
}

export function dropEventsBelow(record: ActorRecord, kept: number): void {
  const [digest, first = Infinity, next] = record.notes.events ?? [];
  for (let number = first; number < kept; number++) record.rows.set(eventKey(record.tag, number), null);
  if (first < kept) record.notes.events = [digest as string, kept, next as number];
}
