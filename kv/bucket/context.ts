/**
 * The state that the processes of a bucket share. They run on one thread and call each other directly. Each process
 * registers its component when it starts, and the field is null again after the process has exited.
 */
import type { Env, Pid } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { Cell, Key, RegisterReply, RegisterRequest } from '../paxos/messages.ts';
import type { Operation } from '../paxos/operation.ts';
import type { Proposer } from '../paxos/proposer-state.ts';
import type { Selector } from '../selector.ts';
import type { StoredAcceptor } from '../storage/table.ts';

export interface LocalAcceptor {
  readonly core: StoredAcceptor;
  readonly maintenance: LocalMaintenance;
  /** Handles a request from the proposer on this thread. Returns the reply if it is available immediately. */
  handleLocal(message: RegisterRequest): RegisterReply | null;
}

/** The acceptor's queue of background operations. */
export interface LocalMaintenance {
  /** The number of tasks that are pending or running. */
  readonly size: number;
  collectLater(key: Key): void;
}

export interface LocalProposer {
  readonly core: Proposer;
  readonly runningCount: number;
  /** Starts an operation. Its `tag` is a `Settle` callback, which receives the outcome. */
  run(operation: Operation): void;
  /** Abandons an operation. Its callback still receives an outcome. */
  cancel(operation: Operation): void;
  /** Delivers a reply that is not part of a batch, such as a reply of the local acceptor after its disk sync. */
  onReply(reply: RegisterReply): void;
  /** Whether a quorum of the members is connected. */
  hasQuorum(): boolean;
  /** Whether all members are connected, which is required for purging tombstones. */
  areAllConnected(): boolean;
  /** Reports a request that another proposer sent to the local acceptor. It may show that a competing put has won. */
  onPeerRequest(message: RegisterRequest): void;
}

/** Receives the acceptor's events and forwards them to watches. */
export interface LocalLearner {
  readonly isWatched: boolean;
  /** Calls `follow` for each present and future watch, and the function that it returns when that watch ends. */
  followWith(follow: (selector: Selector) => () => void): void;
  isSelected(key: Key): boolean;
  onProposed(message: RegisterRequest): void;
  onChosen(key: Key, cell: Cell): void;
  onPurged(key: Key): void;
  gap(why: 'restarted'): void;
}

interface Components {
  acceptor: LocalAcceptor | null;
  proposer: LocalProposer | null;
  learner: LocalLearner | null;
}

/** How long an entry must stay unchanged before the sweep collects or settles it. */
export interface SweepTimes {
  readonly collectAfterMs: number;
  readonly settleAfterMs: number;
}

export const SWEEP_TIMES: SweepTimes = { collectAfterMs: 4000, settleAfterMs: 30_000 };

interface ContextOptions {
  readonly bucket: string;
  readonly sweepTimes?: SweepTimes | undefined;
  /** Identifies this incarnation of the bucket to the cluster service. */
  readonly run: { readonly supervisor: Pid; ephemeral: boolean | null };
}

export interface BucketContext extends Readonly<Components>, ContextOptions {
  readonly sweepTimes: SweepTimes;
  readonly env: Env;
}

/** The members of the context that a component reads. */
export type Needs<K extends keyof BucketContext> = Pick<BucketContext, K>;

export function createBucketContext(options: ContextOptions, env: Env): BucketContext {
  const components: Components = { acceptor: null, proposer: null, learner: null };
  const { sweepTimes = SWEEP_TIMES } = options;
  return { ...options, ...components, sweepTimes, env };
}

/** Registers a component until `signal`, the signal of its process, aborts. Nothing else replaces a component. */
export function registerComponent<K extends keyof Components>(
  shared: Components,
  name: K,
  component: NonNullable<Components[K]>,
  signal: AbortSignal,
): void {
  const components: Record<K, Components[K] | null> = shared;
  components[name] = component;
  signal.addEventListener('abort', () => {
    if (components[name] === component) components[name] = null;
  });
}

/**
 * The buckets that run on this thread. Callers on the same thread reach the proposer with a function call instead of a
 * message. The table is per scheduler because several nodes can share a thread.
 */
const localBuckets: WeakMap<Scheduler, Map<string, BucketContext>> = new WeakMap();

export function registerLocalBucket(at: Scheduler, shared: BucketContext): void {
  let buckets = localBuckets.get(at);
  if (buckets === undefined) localBuckets.set(at, (buckets = new Map()));
  buckets.set(shared.bucket, shared);
}

export function unregisterLocalBucket(at: Scheduler, shared: BucketContext): void {
  if (localBucket(at, shared.bucket) === shared) localBuckets.get(at)?.delete(shared.bucket);
}

export function localBucket(at: Scheduler, bucket: string): BucketContext | undefined {
  return localBuckets.get(at)?.get(bucket);
}
