/** Appends to the event log of an actor, and removes what has expired. The events are numbered rows of its ledger. */
import { createHash } from 'node:crypto';
import type { Env } from '../../runtime/index.ts';
import { randomId } from '../random-id.ts';
import type { Definition } from './options.ts';
import type { ActorRecord } from './record.ts';
import { EVENTS, type EventRow } from './rows/ledger.ts';

/**
 * Identifies the whole log up to an event. A number would not: after a restore or a failover that has lost events, the
 * actor gives their numbers to other events.
 */
export function digestAfter([, , event, before]: EventRow): string {
  return createHash('sha256').update(before).update(event, 'latin1').digest('hex').slice(0, 12);
}

export function appendEvents(record: ActorRecord, events: readonly string[], definition: Definition, env: Env): void {
  if (events.length === 0) return;
  const untilMs = Math.ceil(env.systemTime() + definition.retentionMs);
  const [before, first, next] = record.notes.events ?? [randomId(env, 6), 1, 1];
  let digest = before;
  for (const [i, event] of events.entries()) {
    const row: EventRow = [untilMs, next + i, event, digest];
    EVENTS.add(record.ledger, next + i, row);
    digest = digestAfter(row);
  }
  record.notes.events = [digest, first, next + events.length];
  dropEventsBelow(record, next + events.length - definition.eventsMax);
  record.keepUntil(untilMs);
}

export function dropEventsBelow({ notes, ledger }: ActorRecord, kept: number): void {
  const [digest, first = Infinity, next] = notes.events ?? [];
  for (let number = first; number < kept; number++) EVENTS.set(ledger, number, null);
  if (first < kept) notes.events = [digest as string, kept, next as number];
}
