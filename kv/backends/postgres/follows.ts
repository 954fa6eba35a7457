/**
 * Keeps the database's list of what this instance follows up to date, and fetches the hints that writers have left for
 * it. A notification makes the fetch due. Behind a pooler there are none, and the idle poll fetches the hints.
 */
import { KeyMap } from '../../key-map.ts';
import { Subscriptions, type Topic } from '../subscriptions.ts';
import type { Exchange, FollowChange, Reply } from './exchange.ts';

/** A hint may commit this long after the time that it carries. In microseconds. */
const LATE = 5_000_000;

export class Follows {
  readonly subscriptions: Subscriptions;
  /** Whether hints may be waiting. */
  isDue = false;
  /** The changes that the database may not have yet. */
  #changes = new KeyMap<{ readonly topic: Topic; readonly isFollowed: boolean }>();
  #isKnown = false;
  /** Older hints have been fetched. Their dead rows may be many, so they are not visited again. */
  #after = 0;
  #owesGap = false;

  constructor(wake: () => void) {
    this.subscriptions = new Subscriptions((topic, isFollowed) => {
      this.#changes.set(topic.prefix, { topic, isFollowed });
      // A removal can wait for the next exchange.
      if (isFollowed) wake();
    });
  }

  get hasWork(): boolean {
    return this.isDue || this.#owesGap || [...this.#changes.values()].some(({ isFollowed }) => isFollowed);
  }

  /** Either `onReply` or `onFailure` must follow. */
  request(isPoll: boolean): Pick<Exchange, 'follows' | 'hintsAfter'> {
    const fetches = (this.isDue || isPoll) && this.#isKnown;
    this.isDue = false;
    return { follows: this.#takeChanges(), hintsAfter: fetches ? this.#after : null };
  }

  onReply({ follows }: Exchange, { hints, state }: Reply): void {
    this.#isKnown ||= follows !== null;
    if (hints?.isFollowing === false) return this.#startOver();
    if (hints?.hasMore === true) this.isDue = true;
    else if (hints !== null) this.#after = state.clock - LATE;
    for (const row of hints?.rows ?? []) this.subscriptions.deliver(row);
    if (!this.#owesGap || !this.#isKnown) return;
    this.#owesGap = false;
    this.subscriptions.reportGap();
  }

  /** The exchange may have taken effect, but its reply is lost or cannot be trusted. */
  onFailure({ follows, hintsAfter }: Exchange): void {
    for (const [topics, isFollowed] of [[follows?.added, true] as const, [follows?.removed, false] as const])
      for (const topic of topics ?? [])
        if (!this.#changes.has(topic.prefix)) this.#changes.set(topic.prefix, { topic, isFollowed });
    this.#owesGap ||= hintsAfter !== null;
  }

  /** The database has forgotten the follower, in a crash or because it was silent for too long. */
  #startOver(): void {
    this.#isKnown = false;
    this.#owesGap = true;
    this.#after = 0;
    for (const topic of this.subscriptions.topics()) this.#changes.set(topic.prefix, { topic, isFollowed: true });
  }

  #takeChanges(): FollowChange | null {
    if (this.#isKnown && this.#changes.size === 0) return null;
    const changes = [...this.#changes.values()];
    const topics = (isAdded: boolean): Topic[] =>
      changes.flatMap(({ topic, isFollowed }) => (isFollowed === isAdded ? [topic] : []));
    this.#changes = new KeyMap();
    return { isNew: !this.#isKnown, added: topics(true), removed: topics(false) };
  }
}
