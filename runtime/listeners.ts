/** Helpers for the event emitters of nodes and clusters. */
import type { EventEmitter } from 'eventemitter3';
import { invalidArgument } from './invalid-argument.ts';

/**
 * Calls all listeners of an event. An error thrown by a listener becomes an unhandled rejection, so it neither skips
 * the other listeners nor interrupts the library code that emits the event.
 */
export function notifyListeners<E extends object, K extends EventEmitter.EventNames<E>>(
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

/** @throws `badarg` if the event is not in `known`, because its listener would never be called. */
export function knownEvent<E extends string>(event: E, known: Readonly<Record<E, true>>): E {
  if (Object.hasOwn(known, event)) return event;
  throw invalidArgument('on', 'event', `one of ${Object.keys(known).join(', ')}`, event);
}
