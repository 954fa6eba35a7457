/** The register of one actor: its owner, state, timers and recent results. */
import type { Pid } from '../../runtime/index.ts';
import { prefixOf, registerKey, type RegisterKey } from '../backends/registers.ts';
import { ResultLog, type StoredResults } from './results.ts';

export interface ActorTimer {
  readonly name: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The system time of the next run. */
  readonly dueMs: number;
  /** The system time of the first run, which identifies the timer across retries. */
  readonly firstDueMs: number;
  readonly failures: number;
}

export interface StoredActor {
  /** The host that may run the actor for as long as it is a member. It is null while the actor sleeps. */
  readonly owner: Pid | null;
  /** The encoded state, or null for the initial state of the class. */
  readonly state: string | null;
  readonly timers: readonly ActorTimer[];
  readonly results: StoredResults;
  /** The system time at which a register that holds nothing but results is deleted. */
  readonly purgeMs: number | null;
}

const SPACE = '$actor';

/** @throws `invalid_value` */
export function actorKey(type: string, key: string): RegisterKey {
  return registerKey(type, SPACE, type, key);
}

export function actorPrefix(type?: string): RegisterKey {
  return prefixOf(SPACE, type);
}

/** Whether the actor has been changed since it was created or destroyed. */
export function exists({ state, timers }: Pick<StoredActor, 'state' | 'timers'>): boolean {
  return state !== null || timers.length > 0;
}

/** When the actor must be woken next, or Infinity. */
export function nextDueMs({ timers, purgeMs }: StoredActor): number {
  return timers.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), purgeMs ?? Infinity);
}

/** The contents of the register after the calls that have finished. They may not be durable yet. */
export class ActorRecord {
  state: string | null;
  timers: readonly ActorTimer[];
  results: ResultLog;
  /** The record differs from the last one that was handed to the store. */
  isChanged = false;
  #purgeMs: number | null;

  constructor(stored: StoredActor | null) {
    this.state = stored?.state ?? null;
    this.timers = stored?.timers ?? [];
    this.results = new ResultLog(stored?.results);
    this.#purgeMs = stored?.purgeMs ?? null;
  }

  get isEmpty(): boolean {
    return !exists(this) && this.results.isEmpty;
  }

  /** Marks the record for writing after a call. A destroyed actor keeps its results until no retry can arrive. */
  touch(nowMs: number): void {
    this.isChanged = true;
    this.#purgeMs = exists(this) ? null : nowMs + this.results.retentionMs;
  }

  purgeIfDue(nowMs: number): void {
    if (this.#purgeMs === null || this.#purgeMs > nowMs) return;
    this.results = new ResultLog();
    this.#purgeMs = null;
  }

  toStored(owner: Pid | null, nowMs: number): StoredActor {
    const { state, timers } = this;
    return { owner, state, timers, results: this.results.toStored(nowMs), purgeMs: this.#purgeMs };
  }
}
