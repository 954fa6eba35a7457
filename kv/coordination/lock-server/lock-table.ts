/**
 * The lock requests of one node, and its view of the queues that they are in. Each queue has at most one operation in
 * flight. That operation carries all requests that have come or gone since the previous one, and is repeated until its
 * outcome is known.
 */
import type { Env, Pid, TimerHandle } from '../../../runtime/index.ts';
import { describeValue, equalTerms, Fifo, FifoSet, onAbort } from '../../../runtime/internal.ts';
import {
  nameInKey,
  type HintListener,
  type RegisterChange,
  type RegisterKey,
  type Registers,
  type Versioned,
} from '../../backends/registers.ts';
import { asStoreError, noQuorum, unknownOutcome, type StoreError } from '../../errors.ts';
import { KeyMap } from '../../key-map.ts';
import { pause } from '../../waiting.ts';
import { coordinationError } from '../error-messages.ts';
import type { LeaseWatcher } from '../leases/lease-watcher.ts';
import type { LeaseId } from '../leases/lease.ts';
import type { OwnLease } from '../leases/own-lease.ts';
import { LOCK_BUCKET, toSentError, type HolderEvent, type LockEvent, type LockRequest } from './messages.ts';
import { isAbandoned, lockPrefix, queueChange, readQueue, type QueueEntry, type QueueUpdate } from './queue.ts';

/** `new` may or may not be in the register yet, and `leaving` may still be in it. */
type RequestState = 'new' | 'waiting' | 'held' | 'leaving' | 'gone';

export interface TrackedRequest {
  readonly id: number;
  readonly spec: LockRequest;
  readonly pid: Pid;
  readonly sinceMs: number;
  readonly notify: (event: LockEvent) => void;
  state: RequestState;
  /** A change that includes the request has been sent. */
  isSent: boolean;
  data: unknown;
  /** The data that replaces `data` with the next change. */
  next: { readonly data: unknown } | null;
}

interface Watcher {
  readonly notify: (event: HolderEvent) => void;
  /** Undefined until the first event. */
  holder: QueueEntry | null | undefined;
  /** The first event must come from an operation that started after the watcher was added. */
  isReady: boolean;
}

class LocalQueue {
  readonly key: RegisterKey;
  readonly requests: Set<TrackedRequest> = new Set();
  /** Requests that wait on this node because it has `QUEUED_MAX` waiters in the register. */
  overflow: FifoSet<TrackedRequest> | null = null;
  watchers: Set<Watcher> | null = null;
  entries: readonly QueueEntry[] = [];
  /** The version of `entries`; 0 if the register did not exist. */
  version = 0;
  /** The register must be read while this is above `version`. */
  hintedVersion = 0;
  /** Counts hints, to tell whether one arrived during an operation. */
  hints = 0;
  /** A change ended as `unknown`. It can still take effect until a later change has written. */
  isUncertain = false;
  isScheduled = false;
  /** How long the last change took. */
  changeMs = 0;
  backoffMs: number = POLL_MS_MIN;
  pollTimer: TimerHandle | null = null;

  constructor(key: RegisterKey) {
    this.key = key;
  }
}

/** Every change rewrites the whole queue, so one node puts at most this many waiters into it. */
export const QUEUED_MAX = 200;
const OPERATIONS_MAX = 128;
const RETRY_MS = 50;
/** Hints may be lost, so queues are also polled. Waiters back off from `POLL_MS_MIN` after each change. */
const POLL_MS_MIN = 50;
const POLL_MS = 2000;
/** With more queues than this, the interval grows, so that the rate of reads does not. */
const POLLED_MAX = 64;
const SETTLE_POLL_MS = 2;

export class LockTable {
  readonly #registers: Registers;
  readonly #env: Env;
  readonly #lease: OwnLease;
  readonly #leases: LeaseWatcher;
  readonly #signal: AbortSignal;
  readonly #queues = new KeyMap<LocalQueue>();
  readonly #scheduled = new Fifo<LocalQueue>();
  readonly #withWaiters = new Set<LocalQueue>();
  #idleTimer: TimerHandle | null = null;
  #unsubscribe: (() => void) | null = null;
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
    onAbort(signal, () => {
      this.#unsubscribe?.();
      for (const { pollTimer } of this.#queues.values()) pollTimer?.cancel();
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
      notify,
      state: 'new',
      isSent: false,
      data: spec.data,
      next: null,
    };
    const queue = this.#queueOf(spec.key);
    const isCrowded = queue.requests.size >= QUEUED_MAX || (queue.overflow?.size ?? 0) > 0;
    (isCrowded && spec.mode === 'wait' ? (queue.overflow ??= new FifoSet()) : queue.requests).add(request);
    this.#requestCount += 1;
    this.#lease.request();
    this.#schedule(queue);
    return request;
  }

  /** Releases a hold, or withdraws a request that is waiting. */
  release(request: TrackedRequest): void {
    if (request.state === 'gone') return;
    const queue = this.#queueOf(request.spec.key);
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
    const queue = this.#queueOf(key);
    const watcher: Watcher = { notify, holder: undefined, isReady: false };
    (queue.watchers ??= new Set()).add(watcher);
    this.#markStale(queue);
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
        if (request.state === 'held') this.#finish(queue, request, null);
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

  #queueOf(key: RegisterKey): LocalQueue {
    const known = this.#queues.get(key);
    if (known !== undefined) return known;
    const queue = new LocalQueue(key);
    this.#queues.set(key, queue);
    this.#unsubscribe ??= this.#registers.onChange(lockPrefix(), this.#onHint);
    return queue;
  }

  readonly #onHint: HintListener = (hint) => {
    if (hint === null) return this.#queues.forEach((queue) => this.#markStale(queue));
    const queue = this.#queues.get(hint.key);
    if (queue === undefined || hint.version <= queue.version) return;
    queue.hints += 1;
    // A missing register has no version, so a hint that follows it may be older than the deletion.
    const value = queue.version === 0 ? undefined : hint.value;
    if (value === undefined) queue.hintedVersion = Math.max(queue.hintedVersion, hint.version);
    else this.#setView(queue, { value, version: hint.version });
    this.#schedule(queue);
  };

  /** Called when the queue needs no operation. It drops the queue or schedules its next poll. */
  #onIdle(queue: LocalQueue): void {
    const hasWaiters = [...queue.requests].some(({ state }) => state === 'waiting');
    queue.isScheduled = false;
    if (hasWaiters) this.#withWaiters.add(queue);
    else this.#withWaiters.delete(queue);
    queue.pollTimer?.cancel();
    if (queue.requests.size + (queue.watchers?.size ?? 0) === 0) return this.#drop(queue);
    const slowestMs = POLL_MS * Math.max(1, (hasWaiters ? this.#withWaiters : this.#queues).size / POLLED_MAX);
    const poll = (): void => {
      queue.backoffMs *= 2;
      this.#markStale(queue);
    };
    queue.pollTimer = this.#env.setTimer(hasWaiters ? Math.min(queue.backoffMs, slowestMs) : slowestMs, poll, true);
  }

  /**
   * Removes a queue. The subscription to changes outlasts the last queue for a while, because another lock is usually
   * requested soon.
   */
  #drop(queue: LocalQueue): void {
    this.#queues.delete(queue.key);
    const unsubscribeIfIdle = (): void => {
      this.#idleTimer = null;
      if (this.#queues.size > 0) return;
      this.#unsubscribe?.();
      this.#unsubscribe = null;
    };
    if (this.#queues.size === 0 && this.#idleTimer === null)
      this.#idleTimer = this.#env.setTimer(POLL_MS, unsubscribeIfIdle, true);
  }

  #markStale(queue: LocalQueue): void {
    queue.hintedVersion = Infinity;
    this.#schedule(queue);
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

  readonly #startOperations = (): void => {
    while (this.#operations < OPERATIONS_MAX && !this.#signal.aborted) {
      const queue = this.#scheduled.shift();
      if (queue === undefined) break;
      const operation = this.#nextOperation(queue);
      if (operation === null) {
        this.#onIdle(queue);
        continue;
      }
      const onEnd = (): void => {
        this.#operations -= 1;
        this.#enqueue(queue);
      };
      this.#operations += 1;
      void operation.then(onEnd, (error: unknown) => this.#onFailure(queue, asStoreError(error)).then(onEnd));
    }
    this.#isStartDue = false;
  };

  /** Starts the operation that the queue needs most, or returns null if it needs none. */
  #nextOperation(queue: LocalQueue): Promise<unknown> | null {
    const lease = this.#lease.current();
    admitOverflow(queue);
    this.#notifyWatchers(queue);
    const requests = [...queue.requests];
    const isWaiting = requests.some(({ state }) => state === 'waiting');
    const isWatched = isWaiting || (queue.watchers?.size ?? 0) > 0;
    // This comes first, or a steady stream of requests would keep a holder with an expired lease in the queue.
    if (isWatched && this.#hasUnknownLeases(queue))
      return this.#leases.resolve(queue.entries.map((entry) => entry.lease));
    const hasAbandoned = isWaiting && this.#hasAbandoned(queue.entries, lease);
    if (lease !== null && (hasAbandoned || requests.some(needsWrite)))
      return this.#write(queue, batchOf(requests), lease);
    const isOfInterest = isWatched || requests.some(({ state }) => state === 'held');
    return isOfInterest && queue.hintedVersion > queue.version ? this.#refresh(queue, null) : null;
  }

  async #write(queue: LocalQueue, batch: readonly TrackedRequest[], lease: LeaseId): Promise<void> {
    const leaving = batch.filter(({ state }) => state === 'leaving');
    const added = batch.filter(({ state }) => state === 'new');
    const updated = batch.filter(({ next }) => next !== null);
    const change = queueChange(this.#updateOf(queue, batch, lease), queue.isUncertain);
    for (const request of added) request.isSent = true;
    const startedMs = this.#env.now();
    const entries = await this.#refresh(queue, change);
    queue.changeMs = this.#env.now() - startedMs;
    queue.isUncertain = false;
    if (this.#lease.current() !== lease) return;
    const queued = new Set(entries.filter((entry) => entry.lease === lease).map(({ id }) => id));
    for (const request of leaving) this.#finish(queue, request, { kind: 'released' });
    for (const request of added) if (request.state === 'new' && queued.has(request.id)) request.state = 'waiting';
    this.#applyView(queue);
    for (const request of updated) this.#finishUpdate(request, null);
    const refused = added.filter(({ id, spec }) => spec.mode === 'ifAvailable' && !queued.has(id));
    if (refused.length === 0) return;
    // The lock may be held under a lease that has expired long ago. The next change then removes that holder.
    await this.#leases.resolve(entries.map((entry) => entry.lease));
    if (this.#hasAbandoned(entries, lease)) return;
    for (const request of refused) if (request.state === 'new') this.#finish(queue, request, { kind: 'unavailable' });
  }

  #updateOf({ changeMs }: LocalQueue, batch: readonly TrackedRequest[], lease: LeaseId): QueueUpdate {
    const staying = batch.filter(({ state }) => state !== 'leaving');
    const requests = new Map(
      staying.map((one) => [one.id, { entry: entryOf(one, lease), mode: one.state === 'new' ? one.spec.mode : null }]),
    );
    const systemMs = this.#env.systemTime();
    // A grant needs about three changes to arrive. A waiter keeps its place for most of its time in any case.
    const isLate = ({ sinceMs, spec: { timeoutMs } }: TrackedRequest): boolean =>
      sinceMs + timeoutMs - systemMs < Math.min(3 * changeMs, timeoutMs / 4);
    const late = new Set(staying.filter(isLate).map(({ id }) => id));
    return { lease, requests, late, statusOf: (id) => this.#leases.status(id), systemMs };
  }

  /** Reads or changes the register. The result is the new view, unless a hint has brought a newer one meanwhile. */
  async #refresh(queue: LocalQueue, change: RegisterChange | null): Promise<readonly QueueEntry[]> {
    const { key, hints, hintedVersion, version } = queue;
    const watchers = [...(queue.watchers ?? [])];
    queue.hintedVersion = 0;
    let found;
    try {
      found = change === null ? await this.#registers.read(key) : (await this.#registers.change(key, change)).current;
    } catch (error) {
      queue.hintedVersion = Math.max(queue.hintedVersion, hintedVersion);
      throw error;
    }
    const hadHints = queue.hints !== hints;
    if (hadHints && found === null) queue.hintedVersion = Infinity;
    // A missing register has no version, so it may be older than the view that a hint has brought meanwhile.
    if (found === null && queue.version !== version) return [];
    for (const watcher of watchers) watcher.isReady = true;
    if (hadHints && found !== null && found.version < queue.version) return readQueue(found);
    this.#setView(queue, found);
    return queue.entries;
  }

  #setView(queue: LocalQueue, found: Versioned | null): void {
    if (found?.version !== queue.version) queue.backoffMs = POLL_MS_MIN;
    queue.entries = readQueue(found);
    queue.version = found?.version ?? 0;
    this.#applyView(queue);
  }

  /**
   * Updates the local requests from the last known entries of their queue. Only a request's own change moves it out of
   * `new`, so a view that is older than the request cannot affect it.
   */
  #applyView(queue: LocalQueue): void {
    const lease = this.#lease.current();
    if (lease === null) return;
    const tokens = new Map(queue.entries.filter((entry) => entry.lease === lease).map(({ id, token }) => [id, token]));
    for (const request of queue.requests) {
      const token = tokens.get(request.id);
      if (request.state === 'held' && token === undefined)
        this.#finish(queue, request, { kind: 'lost', reason: 'lock_stolen' });
      if (request.state !== 'waiting' || token === null) continue;
      // A request that was granted and stolen before this node learned of the grant is queued again.
      request.state = token === undefined ? 'new' : 'held';
      if (token !== undefined) request.notify({ kind: 'granted', token });
    }
  }

  #notifyWatchers(queue: LocalQueue): void {
    if (queue.watchers === null || this.#hasUnknownLeases(queue)) return;
    const { entries, version } = queue;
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

function needsWrite({ state, next }: TrackedRequest): boolean {
  return state === 'new' || state === 'leaving' || (state === 'held' && next !== null);
}

/**
 * Selects the requests for the next change of a queue. A steal that follows another new request waits for a later
 * change. In the same change it would remove that request before its grant is reported, so of two steals the first
 * would steal again and win.
 */
function batchOf(requests: readonly TrackedRequest[]): readonly TrackedRequest[] {
  const added = requests.filter(({ state }) => state === 'new');
  const steal = added.find(({ spec }, i) => i > 0 && spec.mode === 'steal');
  return steal === undefined ? requests : requests.filter(({ id, state }) => state !== 'new' || id < steal.id);
}

function entryOf({ id, pid, spec, sinceMs, data, next }: TrackedRequest, lease: LeaseId): QueueEntry {
  const { permits, isFenced } = spec;
  return { lease, id, pid, permits, isFenced, sinceMs, token: null, data: next === null ? data : next.data };
}

function admitOverflow({ requests, overflow }: LocalQueue): void {
  if (overflow === null) return;
  let waiters = [...requests].filter(({ state }) => state === 'new' || state === 'waiting').length;
  for (let next; waiters < QUEUED_MAX && (next = overflow.first) !== undefined; waiters++) {
    overflow.delete(next);
    requests.add(next);
  }
}
