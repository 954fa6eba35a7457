/** The events of a scenario's log, their timestamps, and their encoding as messages. */
import { hrtime } from 'node:process';
import type { Atom } from '../../../runtime/term/atom.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { isTagged, tuple } from '../../../runtime/term/tuple.ts';

export type Event = readonly unknown[];

/** A term in an event. It is converted to JSON only when the event is read from the log. */
export class LoggedTerm {
  readonly term: unknown;
  constructor(term: unknown) {
    this.term = term;
  }
}

/** The outcome of an operation. */
export type Result = { readonly value: unknown } | { readonly exit: unknown } | { readonly error: unknown };

export function isResult(value: unknown): value is Result {
  return typeof value === 'object' && value !== null && ('value' in value || 'exit' in value || 'error' in value);
}

/**
 * Returns the machine's monotonic clock in nanoseconds. All threads and OS processes share this clock, so an event has
 * a later timestamp than its cause.
 */
export function stamp(): number {
  const [seconds, nanoseconds] = hrtime();
  return seconds * 1e9 + nanoseconds;
}

const SHOWN: Atom = nameAtom('$shown');
const RESULT: Atom = nameAtom('$result');

/** Converts an event to a list that can be sent in a message. */
export function packEvent(event: Event): unknown[] {
  return event.map((part) => {
    if (part instanceof LoggedTerm) return tuple(SHOWN, part.term);
    if (!isResult(part)) return part;
    const [kind, term] = Object.entries(part)[0] as [string, unknown];
    return tuple(RESULT, kind, term);
  });
}

export function unpackEvent(packed: readonly unknown[]): Event {
  return packed.map((part) => {
    if (isTagged(part, SHOWN, 2)) return new LoggedTerm(part[1]);
    return isTagged(part, RESULT, 3) ? { [part[1] as string]: part[2] } : part;
  });
}
