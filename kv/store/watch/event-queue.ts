/**
 * A bounded queue between a watcher process and the `for await` loop that reads its events. The watcher waits while the
 * queue is full.
 */
import { UNTAKEN_BYTES_MAX } from '../../bucket/learner/learner.ts';

interface Taker<T> {
  readonly resolve: (result: IteratorResult<T, undefined>) => void;
  readonly reject: (error: Error) => void;
}

export class EventQueue<T> {
  readonly #eventsMax: number;
  readonly #events: { readonly event: T; readonly bytes: number }[] = [];
  #bytes = 0;
  readonly #takers: Taker<T>[] = [];
  #hasSpace: (() => void) | null = null;
  #error: Error | null = null;
  isEnded = false;

  constructor(eventsMax: number) {
    this.#eventsMax = eventsMax;
  }

  get #isFull(): boolean {
    return this.#events.length >= this.#eventsMax || this.#bytes >= UNTAKEN_BYTES_MAX;
  }

  /**
   * Adds an event. If the queue is now full, it returns a promise that resolves when there is space again. Of several
   * such promises only the last one resolves.
   */
  push(event: T, bytes = 0): Promise<void> | undefined {
    if (this.isEnded) return undefined;
    const taker = this.#takers.shift();
    if (taker === undefined) {
      this.#events.push({ event, bytes });
      this.#bytes += bytes;
    } else taker.resolve({ done: false, value: event });
    if (!this.#isFull) return undefined;
    return new Promise((resolve) => (this.#hasSpace = resolve));
  }

  take(): Promise<IteratorResult<T, undefined>> {
    const first = this.#events.shift();
    if (first !== undefined) {
      this.#bytes -= first.bytes;
      if (!this.#isFull) {
        this.#hasSpace?.();
        this.#hasSpace = null;
      }
      return Promise.resolve({ done: false, value: first.event });
    }
    const error = this.#error;
    this.#error = null;
    if (error !== null) return Promise.reject(error);
    if (this.isEnded) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve, reject) => this.#takers.push({ resolve, reject }));
  }

  /** Ends the queue. Without an error, buffered events are discarded. With an error, the reader receives them first. */
  end(error: Error | null = null): void {
    if (this.isEnded) return;
    this.isEnded = true;
    if (error === null) this.#events.length = 0;
    this.#hasSpace?.();
    const first = this.#takers.shift();
    if (first !== undefined && error !== null) first.reject(error);
    else {
      this.#error = error;
      first?.resolve({ done: true, value: undefined });
    }
    for (const taker of this.#takers.splice(0)) taker.resolve({ done: true, value: undefined });
  }
}
