/** Appends to the event log of an actor, and removes what has expired. The events are numbered rows of its ledger. */
import type { Env } from '../../runtime/index.ts';
import { randomId } from '../random-id.ts';
import type { Definition } from './options.ts';
import type { ActorRecord } from './record.ts';
import { EVENTS } from './rows/ledger.ts';

export function appendEvents(record: ActorRecord, events: readonly string[], definition: Definition, env: Env): void {
  if (events.length === 0) return;
  const untilMs = Math.ceil(env.systemTime() + definition.retentionMs);
  const [log, first, next] = record.notes.events ?? [randomId(env, 6), 1, 1];
  for (const [i, event] of events.entries()) EVENTS.add(record.ledger, next + i, [untilMs, next + i, event]);
  record.notes.events = [log, first, next + events.length];
  dropEventsBelow(record, next + events.length - definition.eventsMax);
  record.keepUntil(untilMs);
}

export function dropEventsBelow({ notes, ledger }: ActorRecord, kept: number): void {
  const [log, first = Infinity, next] = notes.events ?? [];
  for (let number = first; number < kept; number++) EVENTS.set(ledger, number, null);
  if (first < kept) notes.events = [log as string, kept, next as number];
}
