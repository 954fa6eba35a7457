/** Reads the event log of an actor from any node. Each subscriber reads at its own pace, and activates nothing. */
import { abortWith, interruptible, type Scheduler } from '../../../runtime/internal.ts';
import { assertValidOptions, SIGNAL, type OptionRules } from '../../calls/options.ts';
import { currentScheduler } from '../../calls/scheduler.ts';
import { onStreamsClosed } from '../../calls/streams.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { retryUntilAvailable } from '../../coordination/retry.ts';
import { decodeValue } from '../../key.ts';
import { listRows } from '../../shards/pages.ts';
import { assertActorKey, labelOf, type Address } from '../address.ts';
import { actorError } from '../error-messages.ts';
import { digestAfter, eventsIn, PACK_MAX, type EventRow } from '../events/event-log.ts';
import type { Head } from '../storage/head.ts';
import { eventKey, EVENTS, tagOf } from '../storage/row-keys.ts';
import { channelAt } from './channel.ts';
import { readHead } from './stored-actors.ts';

/** The options of `Actors.events`. */
export interface ActorEventsOptions {
  /**
   * The cursor of the last event that the subscriber has, or `'now'` for only the events from now on. Without it, or if
   * it is null or empty, the events begin with the oldest one that is kept.
   */
  readonly after?: string | null | undefined;
  /** Ends the iteration. */
  readonly signal?: AbortSignal | undefined;
}

/** What `Actors.events` yields. */
export interface ActorEvent<Event = unknown> {
  /** Pass it as `after` to continue behind this event. It has only letters, digits and a hyphen. */
  readonly cursor: string;
  readonly event: Event;
}

/** The digest of a log up to an event, and the number of that event. */
type Cursor = readonly [digest: string, number: number];

const NOW = 'now';
const CURSOR = /^([\da-f]{12})-(\d{1,15})$/;
const EVENTS_PER_READ = 64;
const RULES: OptionRules = {
  after: [
    (text) => text === null || (typeof text === 'string' && /^(?:now|[\da-f]{12}-\d{1,15})?$/.test(cleaned(text))),
    "the cursor of an event, or 'now'",
  ],
  signal: SIGNAL,
};

/** A cursor or an id often comes back in a header or from a file. */
export function cleaned(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^(["'])(.*)\1$/, '$2');
}

/** The cursor of the latest event in a head, or null if the actor has no log. */
export function latestCursorIn(head: Head | null): string | null {
  const [digest, , next = 0] = head?.notes.events ?? [];
  return digest === undefined ? null : `${digest}-${next - 1}`;
}

export function streamEvents(address: Address, options: ActorEventsOptions): AsyncGenerator<ActorEvent, void> {
  const ending = new AbortController();
  return interruptible(streamUntil(address, options, ending), () => ending.abort());
}

async function* streamUntil(
  address: Address,
  options: ActorEventsOptions,
  ending: AbortController,
): AsyncGenerator<ActorEvent, void> {
  assertActorKey(`${address.type}.events`, address.key);
  assertValidOptions(`${address.type}.events`, options, RULES);
  const unlisten = abortWith(options.signal, ending);
  let unregister = (): void => undefined;
  try {
    const at = currentScheduler();
    unregister = onStreamsClosed(at, () => ending.abort());
    yield* stream(at, address, cleaned(options.after ?? ''), ending.signal);
  } catch (error) {
    if (!ending.signal.aborted) throw error;
  } finally {
    unlisten();
    unregister();
  }
}

async function* stream(
  at: Scheduler,
  address: Address,
  after: string,
  signal: AbortSignal,
): AsyncGenerator<ActorEvent, void> {
  const [, givenDigest, givenNumber] = CURSOR.exec(after) ?? [];
  let cursor: Cursor | null = givenDigest === undefined ? null : [givenDigest, Number(givenNumber)];
  let hasWaited = false;
  let isFirst = true;
  const yielded = (row: EventRow): ActorEvent => {
    cursor = [digestAfter(row), row.number];
    return { cursor: cursor.join('-'), event: decodeValue(row.event) };
  };
  const { feeds } = channelAt(at, address.type);
  for await (const { head: polled, recent } of feeds.watch(address.key, signal, EVENTS + tagOf(address.key))) {
    const isFresh = isFirst && recent.length === 0;
    isFirst = false;
    const nextSent = (): EventRow | undefined => recent[(cursor?.[1] ?? NaN) + 1 - (recent[0]?.number ?? NaN)];
    for (let row; (row = nextSent()) !== undefined && row.before === cursor?.[0] && !signal.aborted;)
      yield yielded(row);
    const last = recent.at(-1);
    if (
      cursor !== null &&
      (last === undefined ? latestCursorIn(polled) === cursor.join('-') : last.number === cursor[1])
    )
      continue;
    // A head that the feed has read may be older than the events that were sent meanwhile.
    const head = isFresh ? polled : await retryUntilAvailable(at, signal, () => readHead(at, address));
    const [digest, first = 1, next = 1] = head?.notes.events ?? [];
    // In a log that begins while the subscriber waits, every event is new to it.
    const isOldest = !hasWaited && after !== NOW;
    const start = hasWaited ? 0 : isOldest ? first - 1 : next - 1;
    if (cursor === null && digest === undefined) {
      hasWaited = true;
      continue;
    }
    do {
      const number: number = cursor?.[1] ?? start;
      const end = Math.min(next, number + 1 + EVENTS_PER_READ);
      const rows: EventRow[] = await retryUntilAvailable(at, signal, () => readEvents(at, address, number + 1, end));
      const before = rows[0]?.before ?? digest;
      // The oldest events may have been removed since the head was read. A subscriber without a cursor skips them.
      const skipped = isOldest && cursor === null ? end - number - 1 - rows.length : 0;
      if (skipped > 0 && rows.length === 0) break;
      cursor ??= [before as string, number + skipped];
      if (number < first - 1 || rows.length !== end - cursor[1] - 1 || cursor[0] !== before)
        throw actorError('actor_cursor_too_old', 'not-applied', { actor: labelOf(address.type, address.key) });
      for (const row of rows) {
        if (signal.aborted) return;
        yield yielded(row);
      }
    } while (cursor[1] < next - 1);
  }
}

/** The committed events with the numbers from `from` to below `to`. Rejects with a `StoreError`. */
export async function readEvents(at: Scheduler, { type, key }: Address, from: number, to: number): Promise<EventRow[]> {
  if (from >= to) return [];
  const [{ committed }, tag] = [channelAt(at, type), tagOf(key)];
  const range = { from: eventKey(tag, from), to: eventKey(tag, PACK_MAX * Math.ceil((to - 1) / PACK_MAX) + 1) };
  const rows = await listRows((query) => committed.page(shardOfActor(key), query), {
    range,
    limit: to - from + PACK_MAX,
  });
  // An event is there twice if it was packed between two pages.
  const events = new Map(rows.flatMap(([, row]) => eventsIn(row)).map((event) => [event.number, event]));
  return [...events.values()].filter(({ number }) => number >= from && number < to);
}
