/** Follows the committed head of an actor from any node, without activating it. */
import { onAbort, type Scheduler } from '../../runtime/internal.ts';
import { Follower, type FollowerListener } from '../backends/follower.ts';
import { MISSING, type RegisterKey, type RegisterState } from '../backends/registers.ts';
import { capacityOf, READER_BYTES } from '../calls/capacity.ts';
import { coordinationError } from '../coordination/error-messages.ts';
import { clientAt } from '../coordination/lock-server/client.ts';
import { registersAt } from '../coordination/registers.ts';
import type { StoreError } from '../errors.ts';
import type { StoredState } from './opened-state.ts';
import { actorIn, type StoredActor } from './record.ts';

const POLL_MS = 2000;

const feedsAt: WeakMap<Scheduler, Map<RegisterKey, Feed>> = new WeakMap();

/** Yields the stored state whenever it differs from the one yielded last. */
export async function* watchState(
  at: Scheduler,
  key: RegisterKey,
  signal: AbortSignal,
): AsyncGenerator<StoredState, void> {
  let yielded: string | null | undefined;
  for await (const { stored } of watchHead(at, key, signal)) {
    const { state = null, layout } = stored ?? {};
    if (state !== yielded) yield { state: (yielded = state), layout };
  }
}

/** The watchers of an actor share the decoded record, so they must not change it. */
export interface WatchedHead extends RegisterState {
  readonly stored: StoredActor | null;
}

/**
 * Yields the head at once, and then whenever it has changed. A slow consumer skips to the latest one.
 * Rejects with `overloaded` if the thread has too many watches.
 */
export async function* watchHead(
  at: Scheduler,
  key: RegisterKey,
  signal: AbortSignal,
): AsyncGenerator<WatchedHead, void> {
  const capacity = capacityOf(at, 'watches');
  if (capacity.load >= 1) return await capacity.refuse();
  const feeds = feedsAt.get(at) ?? new Map<RegisterKey, Feed>();
  const feed = feeds.get(key) ?? new Feed(at, key);
  feedsAt.set(at, feeds.set(key, feed));
  let resume = (): void => undefined;
  let isFresh = false;
  const listener = (): void => resume();
  const unlisten = onAbort(signal, listener);
  feed.listeners.add(listener);
  feed.follower.follow(() => ((isFresh = true), resume()));
  capacity.add(READER_BYTES);
  try {
    for (let yielded: WatchedHead | undefined; !signal.aborted;) {
      if (feed.error !== null) throw feed.error;
      if (isFresh && feed.head !== yielded) yield (yielded = feed.head);
      else await new Promise<void>((resolve) => (resume = resolve));
    }
  } finally {
    capacity.add(-READER_BYTES);
    unlisten();
    feed.listeners.delete(listener);
    if (feed.listeners.size === 0 && feeds.delete(key)) feed.close();
  }
}

/** One follower for all watchers of an actor on a thread. */
class Feed implements FollowerListener {
  readonly follower: Follower;
  readonly listeners = new Set<() => void>();
  head: WatchedHead = { ...MISSING, stored: null };
  error: StoreError | null = null;
  readonly #unlisten: () => void;

  constructor(at: Scheduler, key: RegisterKey) {
    this.follower = new Follower(registersAt(at), at.env, key, this);
    this.#unlisten = onAbort(clientAt(at).closed, () => {
      this.error = coordinationError('lock_service_ended', 'not-applied', {});
      this.close();
      for (const listener of this.listeners) listener();
    });
  }

  pollMs(): number {
    return POLL_MS;
  }

  onState(current: RegisterState): void {
    if (current.version !== this.head.version) this.head = { ...current, stored: actorIn(current) };
    for (const listener of this.listeners) listener();
  }

  close(): void {
    this.follower.stop();
    this.#unlisten();
  }
}
