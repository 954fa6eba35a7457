/**
 * The process behind one watch. It receives a feed of changes from a learner: the one on this node, or that of another
 * member if this node does not vote. It also polls the current values at the start, after every gap and periodically,
 * because the hint that a value was chosen may be lost.
 *
 * The watcher subscribes before it polls, so that no change falls between the two. `KeyTracker` removes the duplicates.
 */
import { refuseNextTurn, type Scheduler } from '../../../runtime/internal.ts';
import { hasCode, type Self } from '../../../runtime/index.ts';
import { isBucketRunning } from '../../bucket/client.ts';
import { collectCells, isUnchanged, limitListings } from '../../bucket/list-keys.ts';
import { isLearnedTerm, readLearned, ackTerm } from '../../bucket/learner/feed-messages.ts';
import type { GapReason } from '../../bucket/learner/learner.ts';
import { selectsOf } from '../../selector.ts';
import { aborted, noBucket, StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import { decodeKey, decodeValue, LARGE_BYTES, valueBytes } from '../../key.ts';
import { newestChange, versionOf } from '../../paxos/change.ts';
import type { Ballot, Cell, Key } from '../../paxos/messages.ts';
import { plainStyle } from '../../bucket/operations/results.ts';
import { runRequest } from '../../bucket/operations/run-request.ts';
import { pause } from '../../waiting.ts';
import { logStoreError } from '../../servers/casts.ts';
import type { EventQueue } from './event-queue.ts';
import { Subscription, type WatchPlan } from '../../bucket/learner/subscription.ts';
import { awaitSlice } from '../../servers/time-slicing.ts';
import { shareRequest } from './shared-requests.ts';
import { KeyTracker, type KeyEvent } from './key-tracker.ts';

/** The average interval between polls. It determines how late a change is reported if its hint was lost. */
const POLL_MS = 5000;
/** The interval between polls while no voting member feeds the watch. */
const POLL_WITHOUT_FEED_MS = 500;
/** The interval is at least this multiple of a poll's duration, which limits the load from polling a large prefix. */
const POLL_PAUSE_FACTOR = 20;
const POLL_ESTIMATE_STEP_MS = 10;
/** How long the feed may take to deliver the changes that a poll has overtaken, before they are reported as a gap. */
const OVERTAKEN_MS = 250;
/** The most consecutive polls that are skipped because the feed has undelivered entries. */
const SKIPPED_POLLS_MAX = 3;
const POLL_ALIGNMENT_MS = 1000;
const RETRY_MS = 20;
const CONCURRENT_READS_MAX = 8;

/** An event of `kv.watch`. */
export type WatchEvent<T = unknown> =
  /** The key has this value. `token` is its version, which increases with every write, also after a deletion. */
  | { readonly kind: 'value'; readonly key: unknown; readonly value: T; readonly token: number }
  /** The key was deleted, or one of its lifetimes ended. */
  | { readonly kind: 'erased'; readonly key: unknown }
  /**
   * Changes of `key` may have been missed, or changes of any watched key if `key` is absent. Events for the current
   * state follow, where it differs from what was reported.
   */
  | { readonly kind: 'gap'; readonly reason: GapReason; readonly key?: unknown };

/** The reason for a poll: the start of the watch, a gap, or the periodic timer. */
type PollReason = 'first' | 'gap' | 'periodic';

const asCell = plainStyle((outcome) => (outcome.kind === 'ok' ? outcome.cell : null));

const TIMEOUT: unique symbol = Symbol('time');

export class Watcher {
  readonly #at: Scheduler;
  readonly #self: Self;
  readonly #plan: WatchPlan;
  readonly #queue: EventQueue<WatchEvent>;
  readonly #tracker: KeyTracker = new KeyTracker();
  /** The keys for which a poll found changes that the feed has not delivered yet. */
  readonly #overtaken: Map<Key, true> = new KeyMap();
  readonly #subscription: Subscription;
  #pollIntervalMs = POLL_MS;
  /** The estimated duration of a poll. */
  #pollDurationMs = 0;
  /**
   * The last reported change if its value is large, and otherwise null. A poll then compares ballots before it reads
   * the value.
   */
  #largeChange: Ballot | null = null;

  constructor(at: Scheduler, self: Self, plan: WatchPlan, queue: EventQueue<WatchEvent>) {
    this.#at = at;
    this.#self = self;
    this.#plan = plan;
    this.#queue = queue;
    this.#subscription = new Subscription(at, self, plan);
  }

  /**
   * Resolves when the bucket stops on this node. Rejects with `no_bucket` if the bucket is not running at the start.
   */
  async run(): Promise<void> {
    await this.#subscribe();
    try {
      await this.#poll('first');
      for (;;) {
        await this.#follow();
        await this.#subscribe();
        await this.#gap('restarted');
      }
    } catch (error) {
      if (!hasCode(error, 'no_bucket') && !hasCode(error, 'stopped')) throw error;
    }
  }

  /** Consumes the feed and polls periodically, until the learner is lost. */
  async #follow(): Promise<void> {
    const { env } = this.#at;
    let pollAtMs = this.#nextPollAtMs();
    let recheckAtMs = 0;
    let skippedPolls = 0;
    for (;;) {
      const isOvertaken = this.#overtaken.size > 0;
      const message: unknown = await this.#self.receive({
        timeoutMs: Math.max(0, (isOvertaken ? recheckAtMs : pollAtMs) - env.now()),
        otherwise: TIMEOUT,
      });
      if (isLearnedTerm(message)) await this.#onFeedMessage(message[1], message[2]);
      else if (message === TIMEOUT && isOvertaken) await this.#pollKeys([...this.#overtaken.keys()], 'gap');
      else if (message === TIMEOUT) {
        const sourceState = await this.#subscription.checkSource();
        if (sourceState === 'lost') return;
        skippedPolls = sourceState === 'busy' && skippedPolls < SKIPPED_POLLS_MAX ? skippedPolls + 1 : 0;
        if (skippedPolls === 0 && !(await this.#isUnchanged())) await this.#poll('periodic');
        pollAtMs = this.#nextPollAtMs();
        recheckAtMs = env.now() + OVERTAKEN_MS;
      } else if (this.#subscription.source?.isEnd(message) === true) return;
    }
  }

  async #isUnchanged(): Promise<boolean> {
    const { bucket, selector } = this.#plan;
    if (this.#largeChange === null || selector.kind !== 'key' || this.#subscription.isPollingOnly) return false;
    return isUnchanged(this.#at, bucket, selector.key, this.#largeChange);
  }

  /**
   * The time of the next poll. Prefix watches poll on whole seconds, so that a member scans its table once for all of
   * them.
   */
  #nextPollAtMs(): number {
    const atMs = this.#at.env.now() + this.#pollIntervalMs;
    return this.#plan.selector.kind === 'key' || this.#subscription.isPollingOnly
      ? atMs
      : atMs - (atMs % POLL_ALIGNMENT_MS);
  }

  async #onFeedMessage(id: number, bytes: unknown): Promise<void> {
    const source = this.#subscription.withId(id);
    if (source === null) return;
    let gap: GapReason | null = null;
    const slice = awaitSlice(this.#at);
    if (slice !== undefined) await slice;
    const { list, count, fault } = readLearned(bytes, selectsOf(this.#plan.selector));
    if (fault !== null) {
      logStoreError(
        this.#at,
        'watch_error',
        `a watch has a gap because ${source.name} sent it a malformed message: ${fault}`,
      );
      gap = 'missed';
    }
    for (const entry of list) {
      if (entry.kind === 'gap') gap = entry.reason;
      const pending = entry.kind === 'cell' ? this.#onFeedCell(entry.key, entry.cell) : undefined;
      if (pending !== undefined) await pending.then(() => awaitSlice(this.#at));
    }
    this.#self.send(source.to, ackTerm(this.#self.pid, id, count));
    if (gap !== null) await this.#gap(gap);
  }

  #onFeedCell(key: Key, cell: Cell | null): Promise<void> | undefined {
    // The purge may concern an older incarnation than the one that a read has reported, so the key is read again.
    if (cell === null && this.#tracker.wouldSkipChanges(key, null)) return this.#pollKeys([key], 'gap');
    this.#overtaken.delete(key);
    const events = this.#tracker.take(key, cell);
    if (this.#plan.selector.kind === 'prefix') this.#tracker.pruneAfterFeed(key, cell);
    return this.#emit(key, events);
  }

  async #gap(reason: GapReason): Promise<void> {
    const { selector } = this.#plan;
    const key = selector.kind === 'key' ? { key: decodeKey(selector.key) } : {};
    await this.#queue.push({ kind: 'gap', reason, ...key });
    this.#tracker.markGap();
    await this.#poll('gap');
    this.#tracker.clearGap();
  }

  /** Queues events for the reader. Returns a promise to wait for if the queue is full. */
  #emit(key: Key, events: readonly KeyEvent[]): Promise<void> | undefined {
    let space: Promise<void> | undefined;
    for (const one of events) {
      const cell = one.kind === 'value' ? one.cell : null;
      this.#largeChange = valueBytes(cell) >= LARGE_BYTES ? newestChange(cell) : null;
      space = this.#queue.push(eventOf(decodeKey(key), one), key.length + valueBytes(cell));
    }
    return space;
  }

  /** Reads the current state and reports whatever differs from the events so far. */
  async #poll(reason: PollReason): Promise<void> {
    const { selector } = this.#plan;
    const { env } = this.#at;
    const startedMs = env.now();
    await this.#pollKeys(
      selector.kind === 'key' ? [selector.key] : await this.#listChangedKeys(selector.prefix, reason === 'periodic'),
      reason,
    );
    const baseMs = this.#subscription.isPollingOnly ? POLL_WITHOUT_FEED_MS : POLL_MS;
    // The estimated cost of a poll grows only gradually. A poll that is suddenly slow has waited for a quorum or for
    // the consumer of the events, which is no reason to poll less often.
    this.#pollDurationMs = Math.min(env.now() - startedMs, 2 * this.#pollDurationMs + POLL_ESTIMATE_STEP_MS);
    this.#pollIntervalMs = Math.max(baseMs * (0.8 + 0.4 * env.random()), POLL_PAUSE_FACTOR * this.#pollDurationMs);
  }

  async #pollKeys(keys: readonly Key[], reason: PollReason): Promise<void> {
    for (let i = 0; i < keys.length; i += CONCURRENT_READS_MAX) {
      const some = keys.slice(i, i + CONCURRENT_READS_MAX);
      const cells = await Promise.all(some.map((key) => this.#read(key)));
      for (const [j, key] of some.entries()) {
        const cell = cells[j] ?? null;
        const slice = awaitSlice(this.#at);
        if (slice !== undefined) await slice;
        this.#overtaken.delete(key);
        if (reason === 'periodic' && !this.#subscription.isPollingOnly && this.#tracker.wouldSkipChanges(key, cell))
          this.#overtaken.set(key, true);
        else await this.#emit(key, this.#tracker[reason === 'first' ? 'first' : 'read'](key, cell));
      }
    }
  }

  async #read(key: Key): Promise<Cell | null> {
    const { bucket } = this.#plan;
    const request = { kind: 'get', key, timeoutMs: Infinity } as const;
    const options = { noQuorum: 'retry', signal: this.#self.signal } as const;
    return this.#share('value', key, () => runRequest(bucket, request, options, asCell));
  }

  #share<T>(what: 'value' | 'keys', key: Key, request: () => Promise<T>): Promise<T> {
    const { bucket } = this.#plan;
    return shareRequest(this.#at, `${what} ${bucket.length} ${bucket}${key}`, this.#self.signal, request);
  }

  /** Lists the prefix, and returns the keys that need to be read. It retries until there is a quorum. */
  async #listChangedKeys(prefix: Key, isPeriodic: boolean): Promise<Key[]> {
    const { bucket, selector } = this.#plan;
    for (;;) {
      // Watches pass their own queue before the queue for pages, so that they cannot crowd out other listings.
      const cells = await this.#share('keys', prefix, () =>
        limitListings(this.#at, `watches of ${bucket}`, () =>
          collectCells(this.#at, bucket, selector, { signal: this.#self.signal, stallsMsMax: Infinity }),
        ),
      );
      const slice = awaitSlice(this.#at);
      if (slice !== undefined) await slice;
      if (cells !== null) return this.#tracker.changedKeys(cells, isPeriodic);
      if (!isBucketRunning(this.#at, bucket)) return refuseNextTurn(this.#at.env, noBucket(bucket));
      await this.#pause(10 * RETRY_MS);
    }
  }

  /** Throws `aborted` once the watch has ended. A retry loop that uses helper processes would otherwise run forever. */
  async #pause(ms: number): Promise<void> {
    const { signal } = this.#self;
    if (!signal.aborted) await pause(this.#at.env, ms, signal);
    if (signal.aborted) throw aborted('not-applied');
  }

  async #subscribe(): Promise<void> {
    for (let tries = 1; !(await this.#subscription.renew()); tries++) await this.#pause(RETRY_MS * Math.min(tries, 10));
  }
}

function eventOf(key: unknown, event: KeyEvent): WatchEvent {
  if (event.kind !== 'value') return { ...event, key };
  return { kind: 'value', key, value: decodeValue(event.cell.value), token: versionOf(event.cell) };
}

/** Converts the error that ended a watcher to the error for its reader. Returns null for a normal end. */
export function endOfWatch(error: unknown): Error | null {
  if (error instanceof StoreError && error.code === 'aborted') return null;
  return error instanceof Error ? error : new StoreError('unknown', 'not-applied', String(error));
}
