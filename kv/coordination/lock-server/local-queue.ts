/** The requests of one node for one lock, and the functions over them that need no other state. */
import type { Pid, TimerHandle } from '../../../runtime/index.ts';
import type { FifoSet } from '../../../runtime/internal.ts';
import type { Follower } from '../../backends/follower.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import type { LeaseId } from '../leases/lease.ts';
import type { HolderEvent, LockEvent, LockRequest } from './messages.ts';
import type { QueueEntry } from './queue.ts';
import type { Stay } from './stay.ts';

/**
 * `new` may or may not be in the register yet, and `leaving` may still be in it. `lost` is not in it any more, but its
 * thread has not confirmed that the holder has stopped. `withheld` waits outside of the register, either for such a
 * holder or for its turn in a stay, so that it does not block other nodes.
 */
type RequestState = 'new' | 'withheld' | 'waiting' | 'held' | 'leaving' | 'lost' | 'gone';

export interface TrackedRequest {
  /** A request that borrows the lock from a stay takes over the id of the stay's entry. */
  id: number;
  readonly spec: LockRequest;
  readonly pid: Pid;
  /** The system time of the request, or of the grant if the lock is borrowed. */
  sinceMs: number;
  /** These two are on the monotonic clock. */
  readonly requestedMs: number;
  grantedMs: number;
  token: number | null;
  isBorrowed: boolean;
  readonly notify: (event: LockEvent) => void;
  state: RequestState;
  /** A change that includes the request has been sent. */
  isSent: boolean;
  data: unknown;
  /** The data that replaces `data` with the next change. */
  next: { readonly data: unknown } | null;
}

export interface Watcher {
  readonly notify: (event: HolderEvent) => void;
  /** Undefined until the first event. */
  holder: QueueEntry | null | undefined;
  /** The first event must come from an operation that started after the watcher was added. */
  isReady: boolean;
}

export class LocalQueue {
  readonly key: RegisterKey;
  readonly requests: Set<TrackedRequest> = new Set();
  /** Requests that wait on this node because it has `QUEUED_MAX` waiters in the register. */
  overflow: FifoSet<TrackedRequest> | null = null;
  watchers: Set<Watcher> | null = null;
  readonly follower: Follower;
  /** The entries of the state that the follower has reported last. */
  entries: readonly QueueEntry[] = [];
  /** A change ended as `unknown`. It can still take effect until a later change has written. */
  isUncertain = false;
  stay: Stay | null = null;
  /** The token of the last stay of another node that this node has recalled. */
  recalledToken: number | null = null;
  /** The register may still contain a request that is withheld, or a stay that has ended. */
  hasWithdrawals = false;
  isScheduled = false;
  /** How long the last change took. */
  changeMs = 0;
  /** Starts to follow a lock that is held, or drops a queue that is no longer used. */
  idleTimer: TimerHandle | null = null;

  constructor(key: RegisterKey, follower: Follower) {
    this.key = key;
    this.follower = follower;
  }
}

/** Every change rewrites the whole queue, so one node puts at most this many waiters into it. */
export const QUEUED_MAX = 200;

/** Whether the request has not been granted yet. */
export function isPending({ state }: TrackedRequest): boolean {
  return state === 'new' || state === 'withheld' || state === 'waiting';
}

export function needsWrite({ state, next }: TrackedRequest): boolean {
  return state === 'new' || state === 'leaving' || (state === 'held' && next !== null);
}

/**
 * Selects the requests for the next change of a queue. A steal that follows another new request waits for a later
 * change. In the same change it would remove that request before its grant is reported, so of two steals the first
 * would steal again and win.
 */
export function batchOf(requests: readonly TrackedRequest[]): readonly TrackedRequest[] {
  const added = requests.filter(({ state }) => state === 'new');
  const steal = added.find(({ spec }, i) => i > 0 && spec.mode === 'steal');
  return steal === undefined ? requests : requests.filter(({ id, state }) => state !== 'new' || id < steal.id);
}

export function entryOf(request: TrackedRequest, lease: LeaseId): QueueEntry {
  const { id, pid, spec, sinceMs, data, next } = request;
  const token = request.isBorrowed ? request.token : null;
  const { permits, isFenced } = spec;
  return { lease, id, pid, permits, isFenced, sinceMs, token, data: next === null ? data : next.data, stay: null };
}

export function admitOverflow({ requests, overflow }: LocalQueue): void {
  if (overflow === null) return;
  let waiters = [...requests].filter(isPending).length;
  for (let next; waiters < QUEUED_MAX && (next = overflow.first) !== undefined; waiters++) {
    overflow.delete(next);
    requests.add(next);
  }
}
