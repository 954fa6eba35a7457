/**
 * A bounded queue between a watcher process and the `for await` loop that reads its events. The watcher waits while the
 * queue is full.
 */
import { UNREAD_BYTES_MAX } from '../../bucket/learner/learner.ts';
import { READER_BYTES, type Capacity } from '../../calls/capacity.ts';

/** From this load of the thread's watches on, a watcher waits until its reader has caught up. */
const CROWDED = 0.5;
/** The estimated memory of an event without its key and its value. */
const EVENT_BYTES = 200;

interface Reader<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void;
  readonly reject: (error: Error) => void;
}

export class EventQueue<T> {
  readonly #eventsMax: number;
  readonly #capacity: Capacity | null;
  readonly #events: { readonly event: T; readonly bytes: number }[] = [];
  #bytes = 0;
  readonly #readers: Reader<T>[] = [];
  #onSpace: (() => void) | null = null;
  #error: Error | null = null;
  isEnded = false;

  constructor(eventsMax: number, capacity: Capacity | null = null) {
    this.#capacity = capacity;
    this.#eventsMax = eventsMax;
  }

  get #isFull(): boolean {
    if (this.#events.length > 0 && (this.#capacity?.load ?? 0) >= CROWDED) return true;
    return this.#events.length >= this.#eventsMax || this.#bytes >= UNREAD_BYTES_MAX;
  }

  /**
   * Adds an event. If the queue is now full, it returns a promise that resolves when there is space again. Of several
   * such promises only the last one resolves.
   *
   * @throws `overloaded` if the event is large and the thread has no capacity to buffer it
   */
  push(event: T, bytes = 0): Promise<void> | undefined {
    if (this.isEnded) return undefined;
    const reader = this.#readers.shift();
    if (reader === undefined) {
      if (this.#capacity !== null && this.#capacity.load >= 1 && bytes > READER_BYTES) throw this.#capacity.error();
      this.#events.push({ event, bytes: EVENT_BYTES + bytes });
      this.#count(EVENT_BYTES + bytes);
    } else reader.resolve({ done: false, value: event });
    if (!this.#isFull) return undefined;
    return new Promise((resolve) => (this.#onSpace = resolve));
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#capacity?.add(bytes);
  }

  take(): Promise<IteratorResult<T, undefined>> {
    const first = this.#events.shift();
    if (first !== undefined) {
      if (!this.isEnded) this.#count(-first.bytes);
      if (!this.#isFull) {
        this.#onSpace?.();
        this.#onSpace = null;
      }
      return Promise.resolve({ done: false, value: first.event });
    }
    const error = this.#error;
    this.#error = null;
    if (error !== null) return Promise.reject(error);
    if (this.isEnded) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve, reject) => this.#readers.push({ resolve, reject }));
  }

  /** Ends the queue. Without an error, buffered events are discarded. With an error, the reader receives them first. */
  end(error: Error | null = null): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#count(-this.#bytes);
    if (error === null) this.#events.length = 0;
    this.#onSpace?.();
    const first = this.#readers.shift();
    if (first !== undefined && error !== null) first.reject(error);
    else {
      this.#error = error;
      first?.resolve({ done: true, value: undefined });
    }
    for (const reader of this.#readers.splice(0)) reader.resolve({ done: true, value: undefined });
  }
}
