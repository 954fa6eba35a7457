/** A watch's subscription to a learner: the one on this node if it votes, and otherwise that of another member. */
import { isDown, isTuple, type Pid, type Ref, type RemoteName, type Self } from '../../../runtime/index.ts';
import { innerOf, nameAtom, refuseNextTurn, tuple2, type Scheduler } from '../../../runtime/internal.ts';
import { CallError } from '../../../supervisors/index.ts';
import { isBucketRunning } from '../client.ts';
import { isLearnedTerm } from './feed-messages.ts';
import { LearnerServer, type LearnerStatus } from './learner-server.ts';
import { ProposerServer, queryReadiness } from '../proposer/proposer-server.ts';
import type { Selector } from '../../selector.ts';
import { describeBucket, noBucket } from '../../errors.ts';
import { learnerName, proposerName } from '../names.ts';
import { markInternal } from '../../servers/processes.ts';

const CALL_TIMEOUT_MS = 1000;

export interface WatchPlan {
  readonly bucket: string;
  readonly selector: Selector;
  /** The limit for buffered events, and for unacknowledged entries of the feed. */
  readonly eventsMax: number;
}

interface FeedSource {
  readonly id: number;
  /** The names of the learner and its node. */
  readonly name: string;
  readonly to: Pid | RemoteName;
  readonly monitor: Ref;
  readonly isEnd: (message: unknown) => boolean;
}

/**
 * The time at which each remote learner last sent entries to any watch of this thread. A learner that is still sending
 * is alive, even if its reply to a call is delayed behind those entries.
 */
const lastFeedTimes: WeakMap<Scheduler, Map<string, number>> = new WeakMap();

export class Subscription {
  source: FeedSource | null = null;
  /** True if no voting member was found. The watch then depends on polling. */
  isPollingOnly = false;
  readonly #at: Scheduler;
  readonly #self: Self;
  readonly #plan: WatchPlan;
  readonly #lastFeedTimes: Map<string, number>;
  #ids = 0;

  constructor(at: Scheduler, self: Self, plan: WatchPlan) {
    this.#at = at;
    this.#self = self;
    this.#plan = plan;
    this.#lastFeedTimes = lastFeedTimes.get(at) ?? new Map<string, number>();
    lastFeedTimes.set(at, this.#lastFeedTimes);
    markInternal(self);
    // The time is recorded on arrival, because the watcher does not read its mailbox while it waits in `checkSource`.
    innerOf(self).onRemoteMessage = (message) => {
      const source = isLearnedTerm(message) ? this.withId(message[1]) : null;
      if (source !== null) this.#lastFeedTimes.set(source.name, at.env.now());
    };
  }

  /** Returns null for the id of an abandoned source. */
  withId(id: number): FeedSource | null {
    return this.source?.id === id ? this.source : null;
  }

  /** Abandons the current source and subscribes again. Resolves to false if no learner answered. */
  async renew(): Promise<boolean> {
    const { bucket } = this.#plan;
    if (this.source !== null) this.#self.demonitor(this.source.monitor, { flush: true });
    this.source = null;
    if (!isBucketRunning(this.#at, bucket)) return refuseNextTurn(this.#at.env, noBucket(bucket));
    const state = await queryReadiness(this.#at, bucket);
    if (state === null) return false;
    this.isPollingOnly = false;
    this.source = await this.#findSource();
    return this.source !== null;
  }

  /** Prefers this node's learner if its acceptor votes, and falls back to it if no other member votes. */
  async #findSource(): Promise<FeedSource | null> {
    const own = this.#self.whereis(nameAtom(learnerName(this.#plan.bucket)));
    if (own === undefined) return null;
    if (await this.#isActive(own)) return this.#subscribeTo(own);
    const member = await this.#activeMember();
    if (member === null) this.isPollingOnly = true;
    return this.#subscribeTo(member ?? own);
  }

  async #activeMember(): Promise<RemoteName | null> {
    const name = nameAtom(learnerName(this.#plan.bucket));
    for (const node of await this.#members()) {
      const remote = tuple2(name, nameAtom(node));
      if (await this.#isActive(remote)) return remote;
    }
    return null;
  }

  async #subscribeTo(to: Pid | RemoteName): Promise<FeedSource | null> {
    const { bucket, selector, eventsMax } = this.#plan;
    const id = ++this.#ids;
    const monitor = this.#self.monitor(to);
    const { pid } = this.#self;
    const request = { kind: 'watch', pid, id, selector, entriesMax: eventsMax } as const;
    const answer = await orNull(LearnerServer.call(to, request, { self: this.#self, timeoutMs: CALL_TIMEOUT_MS }));
    const name = `${describeBucket(bucket)} on ${isTuple(to) ? to[1].name : to.node}`;
    if (answer !== null) return { id, name, to, monitor, isEnd: isDown(monitor) };
    this.#self.demonitor(monitor, { flush: true });
    return null;
  }

  #statusOf(to: Pid | RemoteName): Promise<LearnerStatus | null> {
    return orNull(LearnerServer.call(to, { kind: 'feeding' }, { self: this.#self, timeoutMs: CALL_TIMEOUT_MS }));
  }

  async #isActive(to: Pid | RemoteName): Promise<boolean> {
    return (await this.#statusOf(to))?.isActive === true;
  }

  /**
   * Checks the learner that feeds the watch. It is `lost` if it no longer learns what is chosen and should be replaced,
   * and `busy` if it has undelivered events that a poll would overtake.
   */
  async checkSource(): Promise<'idle' | 'busy' | 'lost'> {
    if (this.source === null) return 'idle';
    const { to, name } = this.source;
    const askedAtMs = this.#at.env.now();
    const status = await this.#statusOf(to);
    if (status === null && (this.#lastFeedTimes.get(name) ?? -Infinity) > askedAtMs) return 'busy';
    // Each new subscription reports a gap, so a watch without a voting source keeps it until some member votes.
    if (status?.isActive !== true && (!this.isPollingOnly || (await this.#activeMember()) !== null)) return 'lost';
    return status?.hasMore === true ? 'busy' : 'idle';
  }

  /** The other connected members, starting at a random one. */
  async #members(): Promise<string[]> {
    const proposer = nameAtom(proposerName(this.#plan.bucket));
    const view = await orNull(ProposerServer.call(proposer, { kind: 'view' }, { self: this.#self }));
    const names = (view?.present ?? []).map(({ name }) => name).filter((name) => name !== this.#self.node);
    const from = Math.floor(this.#at.env.random() * names.length);
    return [...names.slice(from), ...names.slice(0, from)];
  }
}

async function orNull<T>(call: Promise<T>): Promise<T | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}
