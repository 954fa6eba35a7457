/** Follows the committed state of an actor from any node, without activating it. */
import { onAbort, type Scheduler } from '../../runtime/internal.ts';
import type { ChangeHint, RegisterKey, Versioned } from '../backends/registers.ts';
import { asStoreError, type StoreError } from '../errors.ts';
import { pause } from '../waiting.ts';
import { coordinationError } from '../coordination/error-messages.ts';
import { retryUntilAvailable } from '../coordination/retry.ts';
import { clientAt } from '../coordination/lock-server/client.ts';
import { registersAt } from '../coordination/remote-registers.ts';
import type { StoredActor } from './record.ts';

/** The register is also polled, because change hints may be lost. */
const POLL_MS = 2000;

const feedsAt: WeakMap<Scheduler, Map<RegisterKey, Feed>> = new WeakMap();

/** Yields the encoded state, or null for the initial state, whenever it differs from the one yielded last. */
export async function* watchState(
  at: Scheduler,
  key: RegisterKey,
  signal: AbortSignal | undefined,
): AsyncGenerator<string | null, void> {
  const feeds = feedsAt.get(at) ?? new Map<RegisterKey, Feed>();
  const feed = feeds.get(key) ?? new Feed(at, key);
  feedsAt.set(at, feeds.set(key, feed));
  let resume = (): void => undefined;
  const listener = (): void => resume();
  const unlisten = onAbort(signal, listener);
  const firstRead = feed.join(listener);
  try {
    for (let yielded: string | null | undefined; signal?.aborted !== true;) {
      if (feed.error !== null) throw feed.error;
      if (feed.finishedReads >= firstRead && feed.state !== yielded) yield (yielded = feed.state);
      else await new Promise<void>((resolve) => (resume = resolve));
    }
  } finally {
    unlisten();
    if (feed.leave(listener)) feeds.delete(key);
  }
}

/** One subscription and one poll for all watchers of an actor on a thread. */
class Feed {
  state: string | null = null;
  error: StoreError | null = null;
  finishedReads = 0;
  readonly #listeners = new Set<() => void>();
  readonly #closing = new AbortController();
  #nextRead = new AbortController();
  #startedReads = 0;
  /** The version of `state`; 0 while the register does not exist. */
  #version = 0;

  constructor(at: Scheduler, key: RegisterKey) {
    const unsubscribe = clientAt(at).subscribe({ kind: 'subscribe', prefix: key }, (event) => {
      if (event.kind === 'hint') this.#onHint(event.hint);
      else if (event.kind === 'closed') this.#fail(coordinationError('lock_service_ended', 'not-applied', {}));
    });
    onAbort(this.#closing.signal, unsubscribe);
    this.#keepReading(at, key).catch((error: unknown) => this.#fail(asStoreError(error)));
  }

  /** Returns the number of the first read that includes the writes that have finished before this call. */
  join(listener: () => void): number {
    this.#listeners.add(listener);
    this.#nextRead.abort();
    return this.#startedReads + 1;
  }

  /** Returns whether the feed has closed. */
  leave(listener: () => void): boolean {
    this.#listeners.delete(listener);
    if (this.#listeners.size > 0) return false;
    this.#close();
    return true;
  }

  #fail(error: StoreError): void {
    this.error ??= error;
    this.#close();
    this.#notify();
  }

  #close(): void {
    this.#closing.abort();
    this.#nextRead.abort();
  }

  /**
   * Applies a change hint, or reads the register again if the hint is not enough. A missing register has no version, so
   * a hint that follows it may be older than the deletion.
   */
  #onHint(hint: ChangeHint | null): void {
    if (hint !== null && hint.version <= this.#version) return;
    if (hint?.value === undefined || this.#version === 0) this.#nextRead.abort();
    else this.#update(hint);
  }

  async #keepReading(at: Scheduler, key: RegisterKey): Promise<void> {
    const { signal } = this.#closing;
    // The first watcher joins before the first read.
    await Promise.resolve();
    while (!signal.aborted) {
      const next = (this.#nextRead = new AbortController());
      const version = this.#version;
      this.#startedReads += 1;
      const found = await retryUntilAvailable(at, signal, () => registersAt(at).read(key));
      this.finishedReads += 1;
      if (this.#version === version || (found?.version ?? 0) > this.#version) this.#update(found);
      else this.#notify();
      await pause(at.env, POLL_MS, next.signal);
    }
  }

  #update(found: Versioned | null): void {
    this.#version = found?.version ?? 0;
    this.state = (found?.value as StoredActor | null | undefined)?.state ?? null;
    this.#notify();
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
