/** Telling those who listen to events of a node or a cluster. */
import type { EventEmitter } from 'eventemitter3';
import { invalidArgument } from './invalid-argument.ts';

/**
 * Calls all listeners of an event. What one of them throws is left to its program, as a rejection that nobody handles:
 * the others hear of the event too, and nothing of ours ends with it.
 */
export function tellListeners<E extends object, K extends EventEmitter.EventNames<E>>(
  events: EventEmitter<E>,
  event: K,
  ...args: EventEmitter.EventArgs<E, K>
): void {
  for (const listener of events.listeners(event)) {
    try {
      listener(...args);
    } catch (error) {
      void Promise.reject(error as Error);
    }
  }
}

/** @throws `badarg` for an event that is not among `known`: its listener would never be called */
export function knownEvent<E extends string>(event: E, known: Readonly<Record<E, true>>): E {
  if (Object.hasOwn(known, event)) return event;
  throw invalidArgument('on', 'event', `one of ${Object.keys(known).join(', ')}`, event);
}
