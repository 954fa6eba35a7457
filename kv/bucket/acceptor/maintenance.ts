/**
 * Schedules an acceptor's background operations on its node's proposer: erasing keys whose lifetime has ended, garbage
 * collection, finishing the writes of failed proposers, and fetching missed values.
 *
 * All members notice the same work at about the same time. So each member waits according to its rank for the key, and
 * then checks whether the task is still needed. Concurrency is limited, because one exiting process may own 100,000
 * keys.
 *
 * Safety does not depend on any of this. A lost task is found again by the sweep, except for a fetch, which is retried
 * here.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';
import { Fifo } from '../../../runtime/internal.ts';
import { KeyMap } from '../../key-map.ts';
import { valueBytes } from '../../key.ts';
import type { Acceptor } from '../../paxos/acceptor.ts';
import { isLower, sameBallot } from '../../paxos/ballot.ts';
import { hasLife } from '../../paxos/change.ts';
import { eraseDelayMs, rankOf } from '../../paxos/lifetimes.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { createCollect, createErase, createSettle, type Operation } from '../../paxos/operation.ts';
import type { Storage } from '../../storage/storage.ts';
import type { LocalMaintenance, Needs } from '../context.ts';
import { ABSENT, type Settle, type Settled } from '../requests.ts';
import { Sweep } from './sweep.ts';

const CONCURRENT_TASKS_MAX = 192;
/** The target for the total size of the fetches in flight. Each fetch makes all members write the value again. */
const FETCH_BYTES = 1 << 20;
/** The most tasks examined per event loop turn. Tasks that are no longer needed finish synchronously, in any number. */
const TASKS_PER_TURN = 512;
/** Due times are rounded up to a multiple of this, so that tasks are batched. */
const SLOT_MS = 5;
/**
 * The extra delay per rank for each queued task. With a long queue, all members would otherwise erase the same keys.
 */
const STAGGER_MS_PER_TASK = 0.01;
const DEADLINE_MS = 5000;
/** The pause after a failed fetch. Without a quorum, all fetches would otherwise fail in a tight loop. */
const FETCH_RETRY_MS = 1000;
/** The longest random delay before a fetch, or before collecting the promises that an attempt left behind. */
const JITTER_MS = 400;

type Task =
  | { readonly kind: 'erase'; readonly key: Key; readonly life: Ballot }
  /** Garbage-collects the key, unless the local acceptance is no longer the one at `acceptedAt`. */
  | { readonly kind: 'collect'; readonly key: Key; readonly acceptedAt: Ballot }
  | { readonly kind: 'settle'; readonly key: Key; readonly acceptedAt: Ballot }
  /** Rewrites a chosen value to all members, because some may not know that it is chosen. */
  | { readonly kind: 'spread'; readonly key: Key }
  /** Fetches a value that other members accepted at `acceptedAt` and this member missed. */
  | { readonly kind: 'fetch'; readonly key: Key; readonly acceptedAt: Ballot };

type Shared = Needs<'env' | 'sweepTimes' | 'proposer'>;

export class Maintenance implements LocalMaintenance {
  readonly #shared: Shared;
  readonly #storage: Storage;
  readonly #acceptor: Acceptor;
  readonly #sweep: Sweep;
  /** The newest pending task of each key, except for fetches. It replaces any older task of that key. */
  readonly #pending: Map<Key, Task> = new KeyMap();
  /**
   * The pending fetches. They are kept apart because a failed fetch leaves a promise behind, and the task that collects
   * this promise must not replace the retry.
   */
  readonly #pendingFetches: Map<Key, Task> = new KeyMap();
  /** The scheduled tasks by due time. */
  readonly #slots: Map<number, Task[]> = new Map();
  #due: Task[] = [];
  #next = 0;
  #running = 0;
  /** The fetches that are due. They have their own queue, so that they do not delay other tasks. */
  readonly #dueFetches: Fifo<Task> = new Fifo();
  #fetching = 0;
  /** The limit on concurrent fetches. Value sizes are not known in advance, so it grows while the values are small. */
  #fetchingMax = 1;
  #timer: TimerHandle | null = null;
  #timerMs = Infinity;
  #isWorking = false;
  #isClosed = false;

  constructor(shared: Shared, storage: Storage, acceptor: Acceptor) {
    this.#shared = shared;
    this.#storage = storage;
    this.#acceptor = acceptor;
    this.#sweep = new Sweep(shared, acceptor, {
      collect: (key, acceptedAt) => this.#schedule({ kind: 'collect', key, acceptedAt }, this.#rankDelayMs(key)),
      settle: (key, acceptedAt) => this.#schedule({ kind: 'settle', key, acceptedAt }, this.#rankDelayMs(key)),
    });
  }

  get size(): number {
    return this.#pending.size + this.#pendingFetches.size + this.#running;
  }

  /** Whether another task would start at once. */
  get hasCapacity(): boolean {
    return this.#running + this.#due.length - this.#next < CONCURRENT_TASKS_MAX;
  }

  willErase(key: Key): boolean {
    return this.#pending.get(key)?.kind === 'erase';
  }

  eraseSoon(key: Key, life: Ballot): void {
    if (this.willErase(key)) return;
    const delayMs = this.#rankDelayMs(key);
    const { config, memberIndex } = this.#acceptor;
    const staggerMs = config === null ? 0 : rankOf(config, memberIndex, key) * this.#pending.size * STAGGER_MS_PER_TASK;
    this.#schedule({ kind: 'erase', key, life }, delayMs + staggerMs);
  }

  /** Schedules an erase without the delay by rank, for a caller that has already waited. */
  eraseNow(key: Key, life: Ballot): void {
    const task: Task = { kind: 'erase', key, life };
    this.#pending.set(key, task);
    this.#due.push(task);
    this.#work();
  }

  /**
   * Schedules garbage collection for a key that a quorum reported as absent, and on which the attempt left promises.
   * The local entry may still be live if this member missed the deletion.
   */
  collectLater(key: Key): void {
    const entry = this.#acceptor.keys.get(key);
    if (entry === undefined) return;
    this.#schedule({ kind: 'collect', key, acceptedAt: entry.acceptedAt }, this.#shared.env.random() * JITTER_MS);
  }

  /** Fetches a value that other members accepted while this member was away. */
  fetchLater(key: Key, acceptedAt: Ballot): void {
    this.#schedule({ kind: 'fetch', key, acceptedAt }, this.#shared.env.random() * JITTER_MS);
  }

  spread(key: Key): void {
    if (!this.#pending.has(key)) this.#schedule({ kind: 'spread', key }, this.#rankDelayMs(key));
  }

  sweep(): void {
    this.#sweep.begin();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#sweep.close();
  }

  #rankDelayMs(key: Key): number {
    const { config, memberIndex } = this.#acceptor;
    return config === null ? 0 : eraseDelayMs(config, memberIndex, key, this.#shared.env.random());
  }

  #pendingMapOf({ kind }: Task): Map<Key, Task> {
    return kind === 'fetch' ? this.#pendingFetches : this.#pending;
  }

  #schedule(task: Task, delayMs: number): void {
    if (this.#isClosed || this.#pendingMapOf(task).get(task.key)?.kind === task.kind) return;
    this.#pendingMapOf(task).set(task.key, task);
    const dueMs = Math.ceil((this.#shared.env.now() + delayMs) / SLOT_MS) * SLOT_MS;
    const known = this.#slots.get(dueMs);
    if (known === undefined) this.#slots.set(dueMs, [task]);
    else known.push(task);
    this.#arm(dueMs);
  }

  #arm(dueMs: number): void {
    if (dueMs >= this.#timerMs) return;
    this.#timer?.cancel();
    this.#timerMs = dueMs;
    this.#timer = this.#shared.env.setTimer(Math.max(0, dueMs - this.#shared.env.now()), this.#onTime, true);
  }

  readonly #onTime = (): void => {
    this.#timerMs = Infinity;
    const nowMs = this.#shared.env.now();
    for (const [dueMs, tasks] of this.#slots) {
      if (dueMs > nowMs) continue;
      this.#slots.delete(dueMs);
      for (const task of tasks) this.#due.push(task);
    }
    if (this.#slots.size > 0) this.#arm(Math.min(...this.#slots.keys()));
    this.#work();
  };

  #work(): void {
    if (this.#isWorking) return; // Without a quorum, a task finishes synchronously and calls this method again.
    this.#isWorking = true;
    for (let left = TASKS_PER_TURN; this.#running < CONCURRENT_TASKS_MAX && !this.#isClosed; left--) {
      if (left === 0) return this.#shared.env.yieldTurn(this.#resumeWork);
      const isDue = this.#next < this.#due.length;
      const mayFetch = this.#fetching < this.#fetchingMax;
      const task = isDue ? this.#due[this.#next++] : mayFetch ? this.#dueFetches.shift() : undefined;
      if (task === undefined) break;
      if (this.#pendingMapOf(task).get(task.key) !== task) continue; // A newer task has replaced this one.
      if (isDue && task.kind === 'fetch') this.#dueFetches.push(task);
      else this.#begin(task);
    }
    this.#isWorking = false;
    if (this.#next < this.#due.length) return;
    this.#due = [];
    this.#next = 0;
  }

  readonly #resumeWork = (): void => {
    this.#isWorking = false;
    this.#work();
  };

  #begin(task: Task): void {
    this.#pendingMapOf(task).delete(task.key);
    const { proposer } = this.#shared;
    if (!this.#isNeeded(task)) return;
    if (task.kind === 'collect' && proposer?.areAllConnected() !== true) return; // Purging needs all members to be connected.
    this.#running += 1;
    if (task.kind === 'fetch') this.#fetching += 1;
    if (proposer === null) return this.#onDone(task, ABSENT);
    proposer.run(operationOf(task, this.#shared.env, (settled) => this.#onDone(task, settled)));
  }

  #onDone(task: Task, settled: Settled): void {
    this.#running -= 1;
    if (task.kind === 'fetch') this.#onFetched(task, settled);
    this.#work();
  }

  #onFetched(task: Task, settled: Settled): void {
    if (settled.kind !== 'ok') {
      this.#fetchingMax = 1;
      this.#schedule(task, 0);
      return void this.#shared.env.setTimer(FETCH_RETRY_MS, this.#fetchNext, true);
    }
    const fitting = FETCH_BYTES / valueBytes(settled.cell);
    this.#fetchingMax = Math.max(1, Math.min(CONCURRENT_TASKS_MAX, this.#fetchingMax + 1, Math.floor(fitting)));
    // The other members form a quorum without this one. If its disk is slower than theirs, fetching at their pace would
    // make the unsynced data grow without bound.
    if (this.#storage.pendingBytes < FETCH_BYTES) this.#fetchNext();
    else this.#storage.whenSynced(this.#fetchNext);
  }

  readonly #fetchNext = (): void => {
    this.#fetching -= 1;
    this.#work();
  };

  #isNeeded(task: Task): boolean {
    const entry = this.#acceptor.keys.get(task.key);
    if (task.kind === 'fetch') return entry === undefined || isLower(entry.acceptedAt, task.acceptedAt);
    if (entry === undefined) return false; // The key has been purged meanwhile.
    switch (task.kind) {
      case 'erase':
        return hasLife(entry.cell, task.life);
      case 'collect':
        return sameBallot(entry.acceptedAt, task.acceptedAt);
      case 'settle':
        return !entry.chosen && sameBallot(entry.acceptedAt, task.acceptedAt);
      case 'spread':
        return true;
    }
  }
}

function operationOf(task: Task, env: Env, tag: Settle): Operation {
  const settings = { deadlineMs: env.now() + DEADLINE_MS, systemMs: env.systemTime(), tag };
  switch (task.kind) {
    case 'erase':
      return createErase(task.key, task.life, settings);
    case 'collect':
      return createCollect(task.key, settings);
    case 'settle':
    case 'spread':
    case 'fetch':
      return createSettle(task.key, settings);
  }
}
