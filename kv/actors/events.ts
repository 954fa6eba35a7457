/** Reads the event log of an actor from any node. Each subscriber reads at its own pace, and activates nothing. */
import { abortWith, interruptible, type Scheduler } from '../../runtime/internal.ts';
import { assertValidOptions, SIGNAL, type OptionRules } from '../calls/options.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { onStreamsClosed } from '../calls/streams.ts';
import { retryUntilAvailable } from '../coordination/retry.ts';
import { decodeValue } from '../key.ts';
import type { Address } from './addresses.ts';
import { readCommitted, type CommittedActor } from './committed.ts';
import { actorError } from './error-messages.ts';
import { digestAfter } from './event-log.ts';
import { labelOf } from './messages.ts';
import { actorKey, assertActorKey, type StoredActor } from './record.ts';
import { EVENTS, type EventRow } from './rows/ledger.ts';
import { watchHead } from './watch.ts';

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
    (text) => text === null || (typeof text === 'string' && /^(?:now|[\da-f]{12}-\d{1,15})?$/.test(clean(text))),
    "the cursor of an event, or 'now'",
  ],
  signal: SIGNAL,
};

/** A cursor often comes back in a header or from a file. */
function clean(text: string): string {
  return text
    .trim()
    .toLowerCase()
    .replace(/^(["'])(.*)\1$/, '$2');
}

/** The cursor of the latest event in a head, or null if the actor has no log. */
export function latestCursorIn(stored: StoredActor | null): string | null {
  const [digest, , next = 0] = stored?.notes?.events ?? [];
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
    yield* stream(at, address, clean(options.after ?? ''), ending.signal);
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
  let seenVersion: number | null = null;
  const readNext = async ({ version, stored, ledger }: CommittedActor): Promise<EventRow[]> => {
    const [digest, first = 1, next = 1] = stored?.notes?.events ?? [];
    if (cursor === null && digest === undefined) return ((seenVersion = version), []);
    // In a log that begins while the subscriber waits, every event is new to it.
    const number = cursor?.[1] ?? (seenVersion !== null ? 0 : after === NOW ? next - 1 : first - 1);
    const listed = number < next - 1 ? await EVENTS.list(ledger, EVENTS_PER_READ, EVENTS.keyOf(number)) : [];
    const before = listed[0]?.[1][3] ?? digest;
    cursor ??= [before as string, number];
    if (number < first - 1 || number >= next || cursor[0] !== before)
      throw actorError('actor_cursor_too_old', 'not-applied', { actor: labelOf(address.type, address.key) });
    seenVersion = version;
    return listed.map(([, row]) => row);
  };
  for await (const head of watchHead(at, actorKey(address.type, address.key), signal))
    for (let count = EVENTS_PER_READ; count === EVENTS_PER_READ;) {
      // An earlier read may have moved on to a newer head than this one.
      const known = head.version >= (seenVersion ?? 0) ? head : undefined;
      const rows = await retryUntilAvailable(at, signal, () => readCommitted(at, address, readNext, known));
      count = rows.length;
      for (const row of rows) {
        if (signal.aborted) return;
        cursor = [digestAfter(row), row[1]];
        yield { cursor: cursor.join('-'), event: decodeValue(row[2]) };
      }
    }
}
