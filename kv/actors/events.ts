/** Reads the event log of an actor from any node. Each subscriber reads at its own pace, and activates nothing. */
import { abortWith, interruptible, type Scheduler } from '../../runtime/internal.ts';
import { assertValidOptions, SIGNAL, type OptionRules } from '../calls/options.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { retryUntilAvailable } from '../coordination/retry.ts';
import { decodeValue } from '../key.ts';
import type { Address } from './addresses.ts';
import { readCommitted, type CommittedActor } from './committed.ts';
import { actorError } from './error-messages.ts';
import { labelOf } from './messages.ts';
import { actorKey, assertActorKey, type StoredActor } from './record.ts';
import { EVENTS } from './rows/ledger.ts';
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

/** The id of a log, and the number of an event in it. */
type Cursor = readonly [log: string, number: number];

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
  const [log, , next = 0] = stored?.notes?.events ?? [];
  return log === undefined ? null : `${log}-${next - 1}`;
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
  try {
    yield* stream(currentScheduler(), address, clean(options.after ?? ''), ending.signal);
  } catch (error) {
    if (!ending.signal.aborted) throw error;
  } finally {
    unlisten();
  }
}

async function* stream(
  at: Scheduler,
  address: Address,
  after: string,
  signal: AbortSignal,
): AsyncGenerator<ActorEvent, void> {
  const [, givenLog, givenNumber] = CURSOR.exec(after) ?? [];
  let cursor: Cursor | null = givenLog === undefined ? null : [givenLog, Number(givenNumber)];
  let isFirst = true;
  const tooOld = (): Error =>
    actorError('actor_cursor_too_old', 'not-applied', { actor: labelOf(address.type, address.key) });
  const readNext = async ({ stored, ledger }: CommittedActor): Promise<(readonly [number, number, string])[]> => {
    const [log, first = 1, next = 1] = stored?.notes?.events ?? [];
    // In a log that begins while the subscriber waits, every event is new to it.
    if (log !== undefined) cursor ??= [log, !isFirst ? 0 : after === NOW ? next - 1 : first - 1];
    if (cursor === null) return [];
    if (cursor[0] !== log || cursor[1] < first - 1 || (isFirst && cursor[1] >= next)) throw tooOld();
    if (cursor[1] >= next - 1) return [];
    return (await EVENTS.list(ledger, EVENTS_PER_READ, EVENTS.keyOf(cursor[1]))).map(([, row]) => row);
  };
  for await (const head of watchHead(at, actorKey(address.type, address.key), signal))
    for (let count = EVENTS_PER_READ; count === EVENTS_PER_READ;) {
      const rows = await retryUntilAvailable(at, signal, () => readCommitted(at, address, readNext, head));
      [count, isFirst] = [rows.length, false];
      for (const [, number, event] of rows) {
        if (signal.aborted) return;
        cursor = [(cursor as Cursor)[0], number];
        yield { cursor: cursor.join('-'), event: decodeValue(event) };
      }
    }
}
