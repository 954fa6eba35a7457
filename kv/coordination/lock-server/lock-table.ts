/**
 * The lock requests of one node, and its view of the queues that they are in. Each queue has at most one change in
 * flight. That change carries all requests that have come or gone since the previous one, and is repeated until its
 * outcome is known.
 */
import type { Env, Pid } from '../../../runtime/index.ts';
import { describeValue, equalTerms, Fifo, FifoSet, onAbort } from '../../../runtime/internal.ts';
import { Follower } from '../../backends/follower.ts';
import { nameInKey, type RegisterKey, type Registers, type RegisterState } from '../../backends/registers.ts';
import { asStoreError, noQuorum, unknownOutcome, type StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import { TimeSlicer } from '../../servers/time-slicing.ts';
import { pause } from '../../waiting.ts';
import { coordinationError } from '../error-messages.ts';
import type { LeaseWatcher } from '../leases/lease-watcher.ts';
import type { LeaseId } from '../leases/lease.ts';
import type { OwnLease } from '../leases/own-lease.ts';
import { LOCK_BUCKET, toSentError, type LockEvent, type LockRequest } from './messages.ts';
import {
  admitOverflow,
  batchOf,
  entryOf,
  isPending,
  LocalQueue,
  needsWrite,
  QUEUED_MAX,
  type TrackedRequest,
  type Watcher,
} from './local-queue.ts';
import { isAbandoned, queueChange, readQueue, stayIn, type QueueEntry, type QueueUpdate } from './queue.ts';
import { Demand, isLendable, recall, Stay } from './stay.ts';

const OPERATIONS_MAX = 128;
const RETRY_MS = 50;
/** Hints may be lost, so queues are also polled. Waiters back off from `POLL_MS_MIN` after each change. */
const POLL_MS_MIN = 50;
const POLL_MS = 2000;
const POLL_STAY_MS = 250;
/** With more queues than this, the interval grows, so that the rate of reads does not. */
const POLLED_MAX = 64;
/** A holder must hear of a steal. Most holds end sooner than this, and so never cost a subscription. */
const FOLLOW_HOLD_MS = 50;
/** A lock that was followed is usually requested again soon, so its queue stays for this long. */
const LINGER_MS = 1000;
const SETTLE_POLL_MS = 2;

export class LockTable {
  readonly #registers: Registers;
  readonly #env: Env;
  readonly #lease: OwnLease;
  readonly #leases: LeaseWatcher;
  readonly #signal: AbortSignal;
  readonly #demand: Demand;
  readonly #slicer: TimeSlicer;
  readonly #queues = new KeyMap<LocalQueue>();
  readonly #scheduled = new Fifo<LocalQueue>();
  readonly #withWaiters = new Set<LocalQueue>();
  /** The functions that have lost a lock and may still be running. */
  readonly #lostFunctions = new KeyMap<Set<TrackedRequest>>();
  #requestCount = 0;
  #lastId = 0;
  #operations = 0;
  #isStartDue = false;
  #failures = 0;

  /** The table runs until `signal` aborts. */
  constructor(registers: Registers, env: Env, lease: OwnLease, leases: LeaseWatcher, signal: AbortSignal) {
    this.#registers = registers;
    this.#env = env;
    this.#lease = lease;
    this.#leases = leases;
    this.#signal = signal;
    this.#demand = new Demand(env);
    this.#slicer = new TimeSlicer(env, signal);
    onAbort(signal, () => {
      for (const queue of this.#queues.values()) this.#drop(queue);
    });
  }

  get hasRequests(): boolean {
    return this.#requestCount > 0;
  }

  *requests(): Generator<TrackedRequest> {
    for (const { requests, overflow } of this.#queues.values()) yield* [...requests, ...(overflow ?? [])];
  }

  acquire(spec: LockRequest, pid: Pid, notify: TrackedRequest['notify']): TrackedRequest {
    const request: TrackedRequest = {
      id: ++this.#lastId,
      spec,
      pid,
      sinceMs: this.#env.systemTime(),
      requestedMs: this.#env.now(),
      grantedMs: 0,
      token: null,
      isBorrowed: false,
      notify,
      state: 'new',
      isSent: false,
      data: spec.data,
      next: null,
    };
    const queue = this.#use(spec.key);
    const isCrowded = queue.requests.size >= QUEUED_MAX || (queue.overflow?.size ?? 0) > 0;
    (isCrowded && spec.mode === 'wait' ? (queue.overflow ??= new FifoSet()) : queue.requests).add(request);
    this.#requestCount += 1;
    this.#lease.request();
    if (!isLendable(spec)) queue.stay?.end();
    if (queue.stay?.isEnded !== false || isCrowded) this.#schedule(queue);
    else {
      request.state = 'withheld';
      this.#lend(queue);
    }
    return request;
  }

  /** Releases a hold, or withdraws a request that is waiting. */
  release(request: TrackedRequest): void {
    if (request.state === 'gone') return;
    if (request.state === 'lost') return this.#forgetLost(request);
    const queue = this.#queueOf(request.spec.key);
    if (request.state === 'held' && this.#returnToStay(queue, request)) return;
    if (request.isSent) request.state = 'leaving';
    else this.#finish(queue, request, { kind: 'released' });
    this.#schedule(queue);
  }

  /** Fails a request that has not been granted. */
  refuse(request: TrackedRequest, error: StoreError): void {
    request.notify({ kind: 'failed', error: toSentError(error) });
    this.release(request);
  }

  setData(request: TrackedRequest, data: unknown): void {
    if (request.state !== 'held') return;
    request.next = { data };
    this.#schedule(this.#queueOf(request.spec.key));
  }

  /** Reports the first holder of a lock and every change of it, until the returned function is called. */
  watchHolder(key: RegisterKey, notify: Watcher['notify']): () => void {
    const queue = this.#use(key);
    const watcher: Watcher = { notify, holder: undefined, isReady: false };
    (queue.watchers ??= new Set()).add(watcher);
    this.#follow(queue, () => {
      watcher.isReady = true;
      this.#schedule(queue);
    });
    return () => {
      queue.watchers?.delete(watcher);
      this.#schedule(queue);
    };
  }

  /** Resolves when the requests and releases so far have reached the registers, or when an operation has failed. */
  async settled(): Promise<void> {
    const failures = this.#failures;
    const pending = [...this.#queues.values()].flatMap(({ requests }) => [...requests].filter(needsWrite));
    const states = pending.map(({ state }) => state);
    for (const [i, request] of pending.entries())
      while (request.state === states[i] && needsWrite(request) && failures === this.#failures && !this.#signal.aborted)
        await pause(this.#env, SETTLE_POLL_MS);
  }

  /** The requests for a lock that wait on this node, as they will appear in the register. */
  overflowOf(key: RegisterKey): QueueEntry[] {
    const lease = this.#lease.current();
    return lease === null
      ? []
      : Array.from(this.#queues.get(key)?.overflow ?? [], (request) => entryOf(request, lease));
  }

  onLeaseCreated(): void {
    for (const queue of this.#queues.values()) if (queue.requests.size > 0) this.#schedule(queue);
  }

  /** The entries of the lost lease expire with it, so waiting requests start over. Returns the lost holds. */
  onLeaseLost(): TrackedRequest[] {
    const lost = [...this.requests()].filter(({ state }) => state === 'held');
    for (const queue of this.#queues.values()) {
      for (const request of queue.requests) {
        if (request.state === 'held') this.#lose(queue, request, null);
        else if (request.state === 'leaving') this.#finish(queue, request, { kind: 'released' });
        else Object.assign(request, { state: 'new', isSent: false });
      }
      this.#schedule(queue);
    }
    return lost;
  }

  onLeaseUnavailable(): void {
    this.#failures += 1;
    for (const queue of this.#queues.values()) this.#refuseNonWaiting(queue);
  }

  onLeaseFailed(id: LeaseId): void {
    for (const queue of this.#queues.values())
      if (queue.entries.some(({ lease }) => lease === id)) this.#schedule(queue);
  }

  /** Starts or continues a stay when a hold ends. Returns whether the release is complete without a write. */
  #returnToStay(queue: LocalQueue, request: TrackedRequest): boolean {
    if (!isLendable(request.spec)) return false;
    const isWanted = this.#demand.onRelease(queue.key, request.requestedMs, request.grantedMs);
    const [{ stay }, lease] = [queue, this.#lease.current()];
    if (request.isBorrowed) {
      stay?.takeBack();
      if (stay?.isEnded !== false) return false;
      this.#finish(queue, request, { kind: 'released' });
      this.#lend(queue);
      return true;
    }
    if (isWanted && lease !== null && stay === null && [...queue.requests].every(({ spec }) => isLendable(spec)))
      queue.stay = new Stay(this.#env, entryOf(request, lease), request.token as number, () => this.#schedule(queue));
    return false;
  }

  /** Grants a lock that stays to the oldest request, if it is free. */
  #lend(queue: LocalQueue): void {
    const { stay } = queue;
    if (stay === null || stay.isEnded || stay.isLent) return;
    for (const request of queue.requests) {
      if (request.state !== 'withheld') continue;
      if (!isLendable(request.spec) || this.#lease.current() !== stay.entry.lease) return stay.end();
      const token = stay.lend();
      if (token === null) return this.#schedule(queue);
      Object.assign(request, { id: stay.entry.id, isBorrowed: true, isSent: true, sinceMs: this.#env.systemTime() });
      return this.#grant(request, token);
    }
    if ((queue.overflow?.size ?? 0) > 0) this.#schedule(queue);
  }

  #grant(request: TrackedRequest, token: number): void {
    request.state = 'held';
    request.token = token;
    request.grantedMs = this.#env.now();
    request.notify({ kind: 'granted', token });
  }

  /** Returns the queue for a new request or watcher, which keeps it from being dropped. */
  #use(key: RegisterKey): LocalQueue {
    const queue = this.#queueOf(key);
    if (!queue.follower.isFollowing) return queue;
    queue.idleTimer?.cancel();
    queue.idleTimer = null;
    return queue;
  }

  #queueOf(key: RegisterKey): LocalQueue {
    const known = this.#queues.get(key);
    if (known !== undefined) return known;
    const pollMs = (quietPolls: number): number => this.#pollMs(queue, quietPolls);
    const onState = (state: RegisterState): void => this.#onState(queue, state);
    const queue = new LocalQueue(key, new Follower(this.#registers, this.#env, key, { pollMs, onState }));
    this.#queues.set(key, queue);
    return queue;
  }

  #pollMs(queue: LocalQueue, quietPolls: number): number {
    if (queue.stay !== null) return POLL_STAY_MS;
    const hasWaiters = this.#withWaiters.has(queue);
    const slowestMs = POLL_MS * Math.max(1, (hasWaiters ? this.#withWaiters : this.#queues).size / POLLED_MAX);
    return hasWaiters ? Math.min(POLL_MS_MIN * 2 ** quietPolls, slowestMs) : slowestMs;
  }

  #onState(queue: LocalQueue, state: RegisterState): void {
    queue.entries = readQueue(state);
    this.#applyView(queue);
    this.#schedule(queue);
  }

  /** Called when the queue needs no change. It follows the register for as long as another node's change matters. */
  #onIdle(queue: LocalQueue): void {
    const { follower, requests, watchers } = queue;
    const hasWaiters = [...requests].some(({ state }) => state === 'waiting');
    const isUnused = requests.size + (watchers?.size ?? 0) === 0 && queue.stay === null;
    queue.isScheduled = false;
    if (hasWaiters) this.#withWaiters.add(queue);
    else this.#withWaiters.delete(queue);
    if (hasWaiters || queue.stay !== null) this.#follow(queue);
    if (isUnused && !follower.isFollowing) this.#drop(queue);
    else if (isUnused) queue.idleTimer ??= this.#env.setTimer(LINGER_MS, () => this.#drop(queue), true);
    else if (!follower.isFollowing)
      queue.idleTimer ??= this.#env.setTimer(FOLLOW_HOLD_MS, () => this.#follow(queue), true);
  }

  #follow(queue: LocalQueue, onFresh?: () => void): void {
    queue.idleTimer?.cancel();
    queue.idleTimer = null;
    queue.follower.follow(onFresh);
  }

  #drop(queue: LocalQueue): void {
    this.#queues.delete(queue.key);
    queue.stay?.end();
    queue.idleTimer?.cancel();
    queue.follower.stop();
  }

  /** Operations start at the end of the turn, so that a release and the next request share one change. */
  #schedule(queue: LocalQueue): void {
    if (queue.isScheduled) return;
    queue.isScheduled = true;
    this.#enqueue(queue);
  }

  #enqueue(queue: LocalQueue): void {
    this.#scheduled.push(queue);
    if (this.#isStartDue) return;
    this.#isStartDue = true;
    this.#env.endOfTurn(this.#startOperations);
  }

  /**
   * With one voter in memory, an operation ends without I/O, and its end starts the next one. Without time slices,
   * thousands of requests would be served in one turn, and the timer that renews the lease could not run.
   */
  readonly #startOperations = (): void => this.#slicer.each(this.#startable(), (queue) => this.#start(queue));

  *#startable(): Generator<LocalQueue> {
    while (this.#operations < OPERATIONS_MAX && !this.#signal.aborted) {
      const queue = this.#scheduled.shift();
      if (queue === undefined) break;
      // A queue may be dropped while it is scheduled.
      if (this.#queues.get(queue.key) === queue) yield queue;
    }
    this.#isStartDue = false;
  }

  #start(queue: LocalQueue): void {
    const operation = this.#nextOperation(queue);
    if (operation === null) return this.#onIdle(queue);
    const onEnd = (): void => {
      this.#operations -= 1;
      this.#enqueue(queue);
    };
    this.#operations += 1;
    void operation.then(onEnd, (error: unknown) => this.#onFailure(queue, asStoreError(error)).then(onEnd));
  }

  /** Starts the operation that the queue needs most, or returns null if it needs none. */
  #nextOperation(queue: LocalQueue): Promise<unknown> | null {
    const lease = this.#lease.current();
    if (queue.stay?.entry.lease !== lease) queue.stay?.end();
    admitOverflow(queue);
    this.#withhold(queue);
    this.#lend(queue);
    if (queue.stay?.isEnded === true) {
      [queue.stay, queue.hasWithdrawals] = [null, true];
      this.#withhold(queue);
    }
    this.#notifyWatchers(queue);
    const requests = [...queue.requests].filter(({ state }) => state !== 'withheld');
    const isWaiting = requests.some(({ state }) => state === 'waiting');
    const isWatched = isWaiting || (queue.watchers?.size ?? 0) > 0;
    // This comes first, or a steady stream of requests would keep a holder with an expired lease in the queue.
    if (isWatched && this.#hasUnknownLeases(queue))
      return this.#leases.resolve(queue.entries.map((entry) => entry.lease));
    const hasAbandoned = isWaiting && this.#hasAbandoned(queue.entries, lease);
    const isOutdated = hasAbandoned || queue.hasWithdrawals || queue.stay?.needsWrite === true;
    if (lease !== null && (isOutdated || requests.some(needsWrite)))
      return this.#write(queue, batchOf(requests), lease);
    return null;
  }

  async #write(queue: LocalQueue, batch: readonly TrackedRequest[], lease: LeaseId): Promise<void> {
    const leaving = batch.filter(({ state }) => state === 'leaving');
    const added = batch.filter(({ state }) => state === 'new');
    const updated = batch.filter(({ next }) => next !== null);
    const { stay } = queue;
    const needsTokens = stay?.needsWrite === true;
    if (needsTokens) this.#registers.skipVersions?.(this.#demand.reserveTokens());
    const change = queueChange(this.#updateOf(queue, batch, lease), queue.isUncertain || needsTokens);
    for (const request of added) request.isSent = true;
    const startedMs = this.#env.now();
    const entries = readQueue((await queue.follower.change(change)).current);
    queue.changeMs = this.#env.now() - startedMs;
    queue.isUncertain = queue.hasWithdrawals = false;
    if (this.#lease.current() !== lease) return;
    const queued = new Set(entries.filter((entry) => entry.lease === lease).map(({ id }) => id));
    if (leaving.length > 0) this.#demand.onReleaseWritten(queue.key);
    for (const request of leaving) this.#finish(queue, request, { kind: 'released' });
    for (const request of added) if (request.state === 'new' && queued.has(request.id)) request.state = 'waiting';
    this.#applyView(queue);
    if (needsTokens) stay.onWritten(startedMs);
    for (const request of updated) this.#finishUpdate(request, null);
    const refused = added.filter(({ id, spec }) => spec.mode !== 'wait' && !queued.has(id));
    if (refused.length === 0) return;
    // The lock may be held under a lease that has expired long ago. The next change then removes that holder.
    await this.#leases.resolve(entries.map((entry) => entry.lease));
    if (this.#hasAbandoned(entries, lease)) return;
    const kept = stayIn(entries, queue.recalledToken);
    if (kept !== null) {
      const isSteal = refused.some(({ spec }) => spec.mode === 'steal');
      await recall({ registers: this.#registers, env: this.#env, leases: this.#leases }, queue.key, kept, isSteal);
      queue.recalledToken = kept.token;
    } else
      for (const request of refused) if (request.state === 'new') this.#finish(queue, request, { kind: 'unavailable' });
  }

  #updateOf(
    { changeMs, stay, recalledToken }: LocalQueue,
    batch: readonly TrackedRequest[],
    lease: LeaseId,
  ): QueueUpdate {
    const staying = batch.filter(({ state }) => state !== 'leaving');
    const requests = new Map(
      staying.map((one) => [one.id, { entry: entryOf(one, lease), mode: one.state === 'new' ? one.spec.mode : null }]),
    );
    if (stay !== null) requests.set(stay.entry.id, { entry: stay.entry, mode: null });
    const systemMs = this.#env.systemTime();
    // A grant needs about three changes to arrive. A waiter keeps its place for most of its time in any case.
    const isLate = ({ sinceMs, spec: { timeoutMs } }: TrackedRequest): boolean =>
      sinceMs + timeoutMs - systemMs < Math.min(3 * changeMs, timeoutMs / 4);
    const late = new Set(staying.filter(isLate).map(({ id }) => id));
    return { lease, requests, late, recalledToken, statusOf: (id) => this.#leases.status(id), systemMs };
  }

  /**
   * Updates the local requests from the last known entries of their queue. Only a request's own change moves it out of
   * `new`, so a view that is older than the request cannot affect it.
   */
  #applyView(queue: LocalQueue): void {
    const lease = this.#lease.current();
    if (lease === null) return;
    if (queue.stay?.observe(queue.entries, queue.follower.state.version) === true) this.#demand.onRecall(queue.key);
    const tokens = new Map(queue.entries.filter((entry) => entry.lease === lease).map(({ id, token }) => [id, token]));
    for (const request of queue.requests)
      if (request.state === 'held' && (tokens.get(request.id) ?? null) === null)
        this.#lose(queue, request, { kind: 'lost', reason: 'lock_stolen' });
    for (const request of queue.requests) {
      const token = tokens.get(request.id);
      if (request.state !== 'waiting' || token === null) continue;
      if (token !== undefined && this.#wouldOverlap(queue, request)) continue;
      // A request that was granted and stolen before this node learned of the grant is queued again.
      if (token === undefined) request.state = 'new';
      else this.#grant(request, token);
    }
  }

  /** Takes requests out of the register while they wait for a stay or a lost function, and queues them afterwards. */
  #withhold(queue: LocalQueue): void {
    for (const request of queue.requests) {
      if (!isPending(request)) continue;
      if (queue.stay?.isEnded !== false && !this.#wouldOverlap(queue, request)) {
        if (request.state === 'withheld') request.state = 'new';
      } else if (request.spec.mode === 'ifAvailable') {
        request.notify({ kind: 'unavailable' });
        this.release(request);
      } else if (request.state !== 'withheld') {
        request.state = 'withheld';
        queue.hasWithdrawals ||= request.isSent;
      }
    }
  }

  /** Whether a request must not be granted, because functions that have lost the lock still run on this node. */
  #wouldOverlap(queue: LocalQueue, { spec }: TrackedRequest): boolean {
    const lost = this.#lostFunctions.get(queue.key);
    if (lost === undefined || spec.mode === 'steal') return false;
    const running = [...lost, ...[...queue.requests].filter(({ state }) => state === 'held')];
    return running.length >= spec.permits || running.some((other) => running.length >= other.spec.permits);
  }

  #lose(queue: LocalQueue, request: TrackedRequest, event: LockEvent | null): void {
    this.#finish(queue, request, event);
    request.state = 'lost';
    if (request.spec.owner !== null) return;
    this.#lostFunctions.set(queue.key, (this.#lostFunctions.get(queue.key) ?? new Set<TrackedRequest>()).add(request));
  }

  #forgetLost(request: TrackedRequest): void {
    const { key } = request.spec;
    const [lost, queue] = [this.#lostFunctions.get(key), this.#queues.get(key)];
    request.state = 'gone';
    if (lost?.delete(request) !== true) return;
    if (lost.size === 0) this.#lostFunctions.delete(key);
    queue?.follower.refresh();
  }

  #notifyWatchers(queue: LocalQueue): void {
    if (queue.watchers === null || this.#hasUnknownLeases(queue)) return;
    const { entries } = queue;
    const { version } = queue.follower.state;
    const holder =
      entries.find(({ lease, token }) => token !== null && this.#leases.status(lease) !== 'expired') ?? null;
    for (const watcher of queue.watchers) {
      const reported = watcher.holder;
      const isSame =
        reported !== undefined && reported?.token === holder?.token && equalTerms(reported?.data, holder?.data);
      if (!watcher.isReady || isSame) continue;
      watcher.holder = holder;
      watcher.notify({ kind: 'holder', holder, version });
    }
  }

  #hasUnknownLeases({ entries }: LocalQueue): boolean {
    return entries.some(({ lease }) => this.#leases.status(lease) === 'unknown');
  }

  #hasAbandoned(entries: readonly QueueEntry[], own: LeaseId | null): boolean {
    return entries.some((entry) => entry.lease !== own && isAbandoned(entry, this.#leases.status(entry.lease)));
  }

  async #onFailure(queue: LocalQueue, error: StoreError): Promise<void> {
    this.#failures += 1;
    queue.isUncertain ||= error.outcome === 'unknown';
    if (error.code === 'invalid_value') this.#refuseGrowth(queue);
    else if (error.outcome === 'not-applied') this.#refuseNonWaiting(queue);
    await pause(this.#env, RETRY_MS, this.#signal);
  }

  /** The queue would exceed the size limit of a value. */
  #refuseGrowth(queue: LocalQueue): void {
    const error = coordinationError('lock_queue_full', 'not-applied', { name: describeValue(nameInKey(queue.key)) });
    for (const request of queue.requests) {
      if (request.state === 'new') this.refuse(request, error);
      if (request.next !== null) this.#finishUpdate(request, error);
    }
  }

  /** A request that does not wait for the lock does not wait for a quorum either. */
  #refuseNonWaiting(queue: LocalQueue): void {
    for (const request of queue.requests) {
      const { mode } = request.spec;
      if (request.state !== 'new' || mode === 'wait') continue;
      this.refuse(request, (mode === 'steal' && queue.isUncertain ? unknownOutcome : noQuorum)(LOCK_BUCKET));
    }
  }

  #finishUpdate(request: TrackedRequest, error: StoreError | null): void {
    if (error === null) request.data = request.next?.data;
    request.next = null;
    request.notify({ kind: 'dataSet', error: error && toSentError(error) });
  }

  #finish(queue: LocalQueue, request: TrackedRequest, event: LockEvent | null): void {
    if (!queue.requests.delete(request) && queue.overflow?.delete(request) !== true) return;
    request.state = 'gone';
    this.#requestCount -= 1;
    if (event !== null) request.notify(event);
  }
}
