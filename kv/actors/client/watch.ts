/** Follows the committed heads and other rows of actors from any node, without activating them. */
import { onAbort, type Scheduler } from '../../../runtime/internal.ts';
import { capacityOf, READER_BYTES } from '../../calls/capacity.ts';
import { coordinationError } from '../../coordination/error-messages.ts';
import { clientAt } from '../../coordination/lock-server/client.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { ignoreStoreError } from '../../coordination/retry.ts';
import type { CommittedRows } from '../../shards/committed-rows.ts';
import { ownerOf } from '../../shards/shard-map.ts';
import { eventsIn, type EventRow } from '../events/event-log.ts';
import type { Router } from '../routing/router.ts';
import { headIn, type Head } from '../storage/head.ts';
import { EVENTS, headKey, HEADS } from '../storage/row-keys.ts';

/** The owner reports the next change after each read. Polls make up for the reports that are lost. */
export const POLL_MS = 2000;
const RETRY_MS = 100;

/**
 * A feed drops half of the events that it was sent at this size. A watcher that has not taken them reads their rows.
 */
const RECENT_BYTES = 64 * 1024;
const EVENT_BYTES = 128;

/** The watchers of a row share this object, so they must not change it. */
export interface Watched {
  readonly row: string | null;
  /** Null unless the row is a head. */
  readonly head: Head | null;
  /** The latest events that the owner has sent since the row was read, without a gap. The array may grow. */
  readonly recent: EventRow[];
}

/** One loop of reads for all watchers of an actor on a thread. */
interface Feed {
  readonly shard: number;
  /** The key of the row that it reads. A feed of events reads the head, and is sent the events in between. */
  readonly source: string;
  latest: Watched;
  recentBytes: number;
  /** The reads that have begun, and the number of the last one that has succeeded. */
  reads: number;
  lastRead: number;
  /** The key of the host that the latest read has asked. */
  owner: string | undefined;
  isDue: boolean;
  /** Ends the pause between two reads. */
  resume: (() => void) | null;
  readonly listeners: Set<() => void>;
}

export class Feeds {
  readonly #at: Scheduler;
  readonly #router: Router;
  readonly #committed: CommittedRows;
  /** By the key of the row, or by the prefix of the events. */
  readonly #feeds = new Map<string, Feed>();

  constructor(at: Scheduler, router: Router, committed: CommittedRows) {
    this.#at = at;
    this.#router = router;
    this.#committed = committed;
    router.link.onChanged = (key) => refresh(this.#feeds.get(key));
    router.link.onEmitted = (prefix, row) => addEvents(this.#feeds.get(prefix), eventsIn(row));
    router.listeners.add(() => {
      for (const feed of this.#feeds.values()) if (feed.owner !== this.#ownerOf(feed)) refresh(feed);
    });
  }

  /**
   * Yields a row of an actor at once, and then whenever it has changed. `row` may be the prefix of its events. A slow
   * consumer skips to the latest one. Rejects with `overloaded` if the thread has too many watches.
   */
  async *watch(key: string, signal: AbortSignal, row: string = headKey(key)): AsyncGenerator<Watched, void> {
    const capacity = capacityOf(this.#at, 'watches');
    if (capacity.load >= 1) return await capacity.refuse();
    const { closed } = clientAt(this.#at);
    let resume = (): void => undefined;
    const listener = (): void => resume();
    const unlisten = [onAbort(signal, listener), onAbort(closed, listener)];
    const [feed, firstRead] = this.#join(key, row, listener);
    capacity.add(READER_BYTES);
    try {
      for (let yielded: Feed['latest'] | undefined; !signal.aborted;) {
        if (closed?.aborted === true) throw coordinationError('lock_service_ended', 'not-applied', {});
        if (feed.lastRead >= firstRead && feed.latest !== yielded) yield (yielded = feed.latest);
        else await new Promise<void>((resolve) => (resume = resolve));
      }
    } finally {
      capacity.add(-READER_BYTES);
      for (const stop of unlisten) stop();
      feed.listeners.delete(listener);
      if (feed.listeners.size === 0 && this.#feeds.delete(row)) refresh(feed);
    }
  }

  /** Returns the feed, and the number of its first read that begins after this call. */
  #join(key: string, row: string, listener: () => void): readonly [Feed, number] {
    const known = this.#feeds.get(row);
    if (known !== undefined) return (known.listeners.add(listener), refresh(known), [known, known.reads + 1]);
    const [shard, latest, listeners] = [shardOfActor(key), { row: null, head: null, recent: [] }, new Set([listener])];
    const feed: Feed = {
      shard,
      source: row.startsWith(EVENTS) ? headKey(key) : row,
      latest,
      recentBytes: 0,
      reads: 0,
      lastRead: 0,
      owner: undefined,
      isDue: false,
      resume: null,
      listeners,
    };
    this.#feeds.set(row, feed);
    void this.#follow(row, feed);
    return [feed, 1];
  }

  async #follow(key: string, feed: Feed): Promise<void> {
    const [{ env }, { source }] = [this.#at, feed];
    while (feed.listeners.size > 0 && !this.#router.signal.aborted) {
      const number = ++feed.reads;
      [feed.isDue, feed.owner] = [false, this.#ownerOf(feed)];
      if (source !== key) await this.#subscribe(key, feed);
      const row = await this.#committed.get(feed.shard, source, source === key).catch(ignoreStoreError);
      if (row !== undefined) {
        if (row !== feed.latest.row || feed.latest.recent.length > 0)
          feed.latest = { row, head: source.startsWith(HEADS) ? headIn(row) : null, recent: [] };
        feed.lastRead = number;
        for (const listener of feed.listeners) listener();
      }
      if (row !== undefined && (feed.isDue as boolean)) continue;
      await new Promise<void>((resolve) => {
        const timer = env.setTimer(row === undefined ? RETRY_MS * (1 + env.random()) : POLL_MS, resolve, true);
        feed.resume = () => (timer.cancel(), resolve());
      });
    }
  }

  /** The read that follows goes to the same owner afterward, so no event falls between the two. */
  async #subscribe(prefix: string, { shard }: Feed): Promise<void> {
    const router = this.#router;
    await router.whenKnown();
    const owner = ownerOf(router.map.current, shard);
    if (owner !== null && router.members.isConnected(owner))
      router.link.cancel(router.link.request(owner, 'events', prefix, 0, () => undefined));
  }

  #ownerOf({ shard }: Feed): string | undefined {
    return ownerOf(this.#router.map.current, shard)?.key;
  }
}

function addEvents(feed: Feed | undefined, events: readonly EventRow[]): void {
  if (feed === undefined) return;
  let { recent } = feed.latest;
  for (const event of events) {
    const next = (recent.at(-1)?.number ?? -1) + 1;
    // A pack repeats events that were sent before.
    if (event.number < next) continue;
    if (event.number > next || feed.recentBytes > RECENT_BYTES) {
      recent = event.number > next ? [] : recent.slice(Math.ceil(recent.length / 2));
      feed.recentBytes = recent.reduce((sum, one) => sum + EVENT_BYTES + one.event.length, 0);
    }
    recent.push(event);
    feed.recentBytes += EVENT_BYTES + event.event.length;
  }
  feed.latest = { row: feed.latest.row, head: feed.latest.head, recent };
  for (const listener of feed.listeners) listener();
}

function refresh(feed: Feed | undefined): void {
  if (feed === undefined) return;
  feed.isDue = true;
  feed.resume?.();
}
