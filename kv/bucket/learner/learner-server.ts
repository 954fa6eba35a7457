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
import { isCount, isPid, union, type Shape } from '../../common/shape.ts';
import { StoreServer } from '../../common/store-server.ts';
import { isExternal } from '../external.ts';
import { isTakenTerm, learnedTerm, sharedLearnedTerm } from './feed-terms.ts';
import { Feed, Learned, type Fed } from './learner.ts';
import { isSelector, type Selector } from '../../common/selector.ts';
import { takePart, type BucketContext } from '../context.ts';

/** The state of a learner, as it reports it to a watcher. */
export interface Feeding {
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
  Call<WatchRequest, Feeding> | Call<{ readonly kind: 'feeding' }, Feeding>;

const isAnyDown = isDown();

interface Watching {
  readonly id: number;
  readonly feed: Feed;
  readonly monitor: Ref;
}

const isCall: Shape = union({
  feeding: {},
  watch: { pid: isPid, id: isCount, selector: isSelector, entriesMax: isCount },
});

export class LearnerServer extends StoreServer<Learned, LearnerCall, never, BucketContext> {
  protected override readonly asks: Shape = isCall;
  protected override readonly tells: Shape = () => false;
  /** The subscriptions by the watcher's pid. */
  readonly #watching: Map<string, Watching> = new Map();
  #shared!: BucketContext;

  protected override begin(shared: BucketContext): InitResult<Learned> {
    const { outside } = innerOf(this.self).scheduler;
    const learned = new Learned(shared.env, (node) => outside.drained(node));
    this.#shared = shared;
    takePart(shared, 'learner', learned, this.self.signal);
    return Next.ok(learned);
  }

  protected override onCall(
    request: RequestOf<LearnerCall>,
    from: From,
    learned: Learned,
  ): CallResult<Learned, Feeding> {
    // A process may subscribe only itself.
    if (request.kind === 'watch' && samePid(request.pid, from[0])) this.#watch(request, learned);
    const hasMore = (this.#watching.get(from[0].key)?.feed.bytes ?? 0) > 0;
    const isActive = this.#shared.acceptor?.core.active ?? isExternal(innerOf(this.self).scheduler);
    return Next.reply({ isActive, hasMore }, learned);
  }

  protected override onCast(_message: never, learned: Learned): CastResult<Learned> {
    return Next.noreply(learned);
  }

  override handleInfo(message: unknown, learned: Learned): CastResult<Learned> {
    if (isTakenTerm(message)) {
      const watching = this.#watching.get(message[1].key);
      if (watching?.id === message[2]) learned.flushSoon(watching.feed).taken(message[3]);
    } else if (isAnyDown(message)) this.#end(message, learned);
    return Next.noreply(learned);
  }

  #watch({ pid, id, selector, entriesMax }: WatchRequest, learned: Learned): void {
    const { self } = this;
    // A watcher that subscribes again, for example after a lost reply, has abandoned its previous feed.
    this.#drop(pid, learned);
    const termOf = innerOf(self).scheduler.find(pid) === undefined ? learnedTerm : sharedLearnedTerm;
    const send = (list: readonly Fed[]): void => {
      if (!self.signal.aborted) self.send(pid, termOf(id, list));
    };
    const feed = new Feed(selector, entriesMax, send, pid.node === self.node ? null : pid.nodeAtom);
    const monitor = self.monitor(pid);
    this.#watching.set(pid.key, { id, feed, monitor });
    learned.add(feed);
  }

  #drop(pid: Pid, learned: Learned): void {
    const before = this.#watching.get(pid.key);
    if (before === undefined) return;
    this.self.demonitor(before.monitor);
    this.#watching.delete(pid.key);
    learned.delete(before.feed);
  }

  #end({ object, ref }: Down, learned: Learned): void {
    const { key } = object as Pid;
    const watching = this.#watching.get(key);
    if (watching?.monitor.equals(ref) !== true) return;
    this.#watching.delete(key);
    learned.delete(watching.feed);
  }
}
