/**
 * The process `<bucket>.Learner`. It sends watchers the values that this node's acceptor knows to be chosen. It
 * restarts empty: its watchers monitor it, subscribe again and read the current values themselves.
 */
import { innerOf, samePid } from '../../../runtime/internal.ts';
import { isDown, type Down, type Pid, type Ref } from '../../../runtime/index.ts';
import {
  Next,
  type Call,
  type CallResult,
  type CastResult,
  type From,
  type InitResult,
  type RequestOf,
} from '../../../supervisors/index.ts';
import { isCount, isPid, union, type Shape } from '../../servers/shape.ts';
import { StoreServer } from '../../servers/store-server.ts';
import { isExternal } from '../external.ts';
import { isAckTerm, learnedTerm, sharedLearnedTerm } from './feed-messages.ts';
import { Feed, Learner, type FeedEntry } from './learner.ts';
import { isSelector, type Selector } from '../../selector.ts';
import { registerComponent, type BucketContext } from '../context.ts';

/** The state of a learner, as it reports it to a watcher. */
export interface LearnerStatus {
  /** Whether the learner receives changes. It does not if this node's acceptor does not vote. */
  readonly isActive: boolean;
  /** Whether entries for the calling watcher are still waiting to be sent. */
  readonly hasMore?: boolean;
}

export interface WatchRequest {
  readonly kind: 'watch';
  readonly pid: Pid;
  readonly id: number;
  readonly selector: Selector;
  readonly entriesMax: number;
}

export type LearnerCall =
  /** `watch` subscribes `pid` until it exits. `entriesMax` limits the entries that it has not acknowledged. */
  Call<WatchRequest, LearnerStatus> | Call<{ readonly kind: 'feeding' }, LearnerStatus>;

const isAnyDown = isDown();

interface Subscriber {
  readonly id: number;
  readonly feed: Feed;
  readonly monitor: Ref;
}

const isCall: Shape = union({
  feeding: {},
  watch: { pid: isPid, id: isCount, selector: isSelector, entriesMax: isCount },
});

export class LearnerServer extends StoreServer<Learner, LearnerCall, never, BucketContext> {
  protected override readonly callShape: Shape = isCall;
  protected override readonly castShape: Shape = () => false;
  /** The subscriptions by the watcher's pid. */
  readonly #subscribers: Map<string, Subscriber> = new Map();
  #shared!: BucketContext;

  protected override begin(shared: BucketContext): InitResult<Learner> {
    const { outside } = innerOf(this.self).scheduler;
    const learner = new Learner(shared.env, (node) => outside.drained(node));
    this.#shared = shared;
    registerComponent(shared, 'learner', learner, this.self.signal);
    return Next.ok(learner);
  }

  protected override onCall(
    request: RequestOf<LearnerCall>,
    from: From,
    learner: Learner,
  ): CallResult<Learner, LearnerStatus> {
    // A process may subscribe only itself.
    if (request.kind === 'watch' && samePid(request.pid, from[0])) this.#watch(request, learner);
    const hasMore = (this.#subscribers.get(from[0].key)?.feed.bytes ?? 0) > 0;
    const isActive = this.#shared.acceptor?.core.active ?? isExternal(innerOf(this.self).scheduler);
    return Next.reply({ isActive, hasMore }, learner);
  }

  protected override onCast(_message: never, learner: Learner): CastResult<Learner> {
    return Next.noreply(learner);
  }

  override handleInfo(message: unknown, learner: Learner): CastResult<Learner> {
    if (isAckTerm(message)) {
      const subscriber = this.#subscribers.get(message[1].key);
      if (subscriber?.id === message[2]) learner.flushSoon(subscriber.feed).acknowledge(message[3]);
    } else if (isAnyDown(message)) this.#onWatcherDown(message, learner);
    return Next.noreply(learner);
  }

  #watch({ pid, id, selector, entriesMax }: WatchRequest, learner: Learner): void {
    const { self } = this;
    // A watcher that subscribes again, for example after a lost reply, has abandoned its previous feed.
    this.#drop(pid, learner);
    const termOf = innerOf(self).scheduler.find(pid) === undefined ? learnedTerm : sharedLearnedTerm;
    const send = (list: readonly FeedEntry[]): void => {
      if (!self.signal.aborted) self.send(pid, termOf(id, list));
    };
    const feed = new Feed(selector, entriesMax, send, pid.node === self.node ? null : pid.nodeAtom);
    const monitor = self.monitor(pid);
    this.#subscribers.set(pid.key, { id, feed, monitor });
    learner.add(feed);
  }

  #drop(pid: Pid, learner: Learner): void {
    const before = this.#subscribers.get(pid.key);
    if (before === undefined) return;
    this.self.demonitor(before.monitor);
    this.#subscribers.delete(pid.key);
    learner.delete(before.feed);
  }

  #onWatcherDown({ object, ref }: Down, learner: Learner): void {
    const { key } = object as Pid;
    const subscriber = this.#subscribers.get(key);
    if (subscriber?.monitor.equals(ref) !== true) return;
    this.#subscribers.delete(key);
    learner.delete(subscriber.feed);
  }
}
