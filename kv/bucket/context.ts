/**
 * The state that the processes of a bucket share. They run on one thread and call each other directly. Each process
 * registers its part when it starts, and the part is null again after the process has exited.
 */
import type { Env, Pid } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import type { Cell, Key, RegisterReply, RegisterRequest } from '../paxos/messages.ts';
import type { Operation } from '../paxos/operation.ts';
import type { Proposer } from '../paxos/proposer-state.ts';
import type { StoredAcceptor } from '../storage/table.ts';

export interface LocalAcceptor {
  readonly core: StoredAcceptor;
  readonly upkeep: LocalUpkeep;
  /** A request of the proposer on this thread; the reply, if it has one. */
  local(message: RegisterRequest): RegisterReply | null;
}

/** What the acceptor asks of its node's proposer on its own account. */
export interface LocalUpkeep {
  /** How many chores are waiting or being done. */
  readonly size: number;
  collectLater(key: Key): void;
}

export interface LocalProposer {
  readonly core: Proposer;
  readonly runningCount: number;
  /** Starts an operation, whose tag gets its outcome. */
  run(operation: Operation): void;
  /** The caller gives up. */
  cancel(operation: Operation): void;
  /** A reply of this node's own acceptor that had to wait for its disk. */
  heard(reply: RegisterReply): void;
  /** Are enough members connected for anything to be decided? */
  hasQuorum(): boolean;
  /** Is every member of the bucket connected? Only then can anything be forgotten. */
  isWhole(): boolean;
  /** Another proposer told this node's acceptor of its value: to accept it, or that it is chosen. */
  overheard(message: RegisterRequest): void;
}

/** Hears from the acceptor what those who watch are to be told. */
export interface LocalLearner {
  readonly isWatched: boolean;
  isSelected(key: Key): boolean;
  offered(message: RegisterRequest): void;
  learned(key: Key, cell: Cell): void;
  forgotten(key: Key): void;
  gap(why: 'restarted'): void;
}

interface Parts {
  acceptor: LocalAcceptor | null;
  proposer: LocalProposer | null;
  learner: LocalLearner | null;
}

/** How soon the sweep acts on an entry that does not change. */
export interface SweepTimes {
  readonly collectAfterMs: number;
  readonly settleAfterMs: number;
}

export const SWEEP_TIMES: SweepTimes = { collectAfterMs: 4000, settleAfterMs: 30_000 };

interface ContextOptions {
  readonly bucket: string;
  readonly sweepTimes?: SweepTimes | undefined;
  /** What the cluster service is told about this run of the bucket. */
  readonly run: { readonly supervisor: Pid; ephemeral: boolean | null };
}

export interface BucketContext extends Readonly<Parts>, ContextOptions {
  readonly sweepTimes: SweepTimes;
  readonly env: Env;
}

/** The members of the context that a component reads. */
export type Needs<K extends keyof BucketContext> = Pick<BucketContext, K>;

export function createBucketContext(options: ContextOptions, env: Env): BucketContext {
  const parts: Parts = { acceptor: null, proposer: null, learner: null };
  const { sweepTimes = SWEEP_TIMES } = options;
  return { ...options, ...parts, sweepTimes, env };
}

/** Registers a part until `signal`, the signal of its process, aborts. Nothing else modifies a context. */
export function takePart<K extends keyof Parts>(
  shared: Parts,
  name: K,
  part: NonNullable<Parts[K]>,
  signal: AbortSignal,
): void {
  const parts: Record<K, Parts[K] | null> = shared;
  parts[name] = part;
  signal.addEventListener('abort', () => {
    if (parts[name] === part) parts[name] = null;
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
