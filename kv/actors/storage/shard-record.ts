/** What the owner of a shard knows about all of its actors: which have work, how much, and what it has received. */
import { bytesOfText, textOfBytes } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import type { QueueSummary } from './head.ts';
import { lanePrefix, schedulePrefix, shardKey, tagOf } from './row-keys.ts';
import { RowQueue } from './row-queue.ts';

/**
 * A schedule has one row for each actor with work of one kind, in the order of time. The numbers are stored.
 *
 * - `inbox`: the actor has a message that can run. The time is that of the message.
 * - `held`: the actor has messages, which wait for a retry, an operator or its tasks.
 * - `timers`: a timer, a delayed message or a retry is due then.
 * - `tasks`: a task is due then.
 * - `cleanups`: quorate has rows to delete then, or repairs to log.
 *
 * `inbox` and `tasks` are divided into _lanes_ (limits/lanes.ts). The default lane has the empty name.
 */
export const SCHEDULES = { inbox: 0, held: 1, timers: 2, tasks: 3, cleanups: 4 } as const;

/** The waiting messages and tasks, and the actors that have parked messages or are blocked by one. */
export type Counts = [messages: number, tasks: number, parked: number, blocked: number];

/** The position of the latest message of a stream, and the system time at which it arrived. */
export type Received = [position: string, atMs: number];

export type StoredShard = readonly [
  version: number,
  Counts,
  readonly QueueSummary[],
  readonly (readonly [string, Received])[],
  string[],
  hasLanes?: boolean,
];

/** The messages and the tasks of the actors in a lane, including those that wait for a retry or an operator. */
export type Backlog = [messages: number, tasks: number];

export type StoredLane = readonly [name: string, inbox: QueueSummary, tasks: QueueSummary, Backlog];
type Lane = readonly [inbox: RowQueue, tasks: RowQueue, Backlog];

export function laneIn(row: string): StoredLane {
  return JSON.parse(textOfBytes(row)) as StoredLane;
}

const LOADED_MAX = 64;

export class ShardRecord {
  readonly number: number;
  /** The highest version of any state that was stored in the shard. */
  version: number;
  readonly counts: Counts;
  /** By stream. */
  readonly received: Map<string, Received>;
  /** The entries of the mailbox that belong to no stream, have been taken, and may still exist. */
  readonly taken: Set<string>;
  /** Whether it had rows of lanes when it was read. They must be passed to `addLane`. */
  readonly hadLanes: boolean;
  /** The group of its latest change. */
  group = 0;
  readonly #rows: OwnedRows;
  readonly #schedules: readonly RowQueue[];
  /** The lanes that have a backlog, without the default lane. */
  readonly #lanes = new Map<string, Lane>();
  /** The lanes that have changed since the last save, and whether each is new. */
  readonly #changedLanes = new Map<string, boolean>();

  constructor(rows: OwnedRows, number: number, row: string | undefined) {
    const [version, counts, schedules, received, taken, hasLanes = false] =
      row === undefined ? [1, [0, 0, 0, 0] as Counts, [], [], []] : (JSON.parse(row) as StoredShard);
    this.#rows = rows;
    this.number = number;
    this.version = version;
    this.counts = counts;
    this.#schedules = Object.values(SCHEDULES).map((schedule) => this.#open(schedule, '', schedules[schedule]));
    this.received = new Map(received);
    this.taken = new Set(taken);
    this.hadLanes = hasLanes;
  }

  /** The names of its lanes, beginning with the default one. */
  get lanes(): string[] {
    return ['', ...this.#lanes.keys()];
  }

  addLane(row: string): void {
    this.#addLane(...laneIn(row));
  }

  schedule(name: keyof typeof SCHEDULES): RowQueue {
    return this.#schedules[SCHEDULES[name]] as RowQueue;
  }

  inAllLanes(name: 'inbox' | 'tasks'): RowQueue[] {
    return this.lanes.map((lane) => this.find(SCHEDULES[name], lane) as RowQueue);
  }

  /** Returns undefined if the lane has no backlog. */
  find(schedule: number, lane: string): RowQueue | undefined {
    if (lane === '') return this.#schedules[schedule];
    const queues = this.#lanes.get(lane);
    return schedule === SCHEDULES.inbox ? queues?.[0] : schedule === SCHEDULES.tasks ? queues?.[1] : undefined;
  }

  /** Returns a queue that is about to be changed. */
  change(schedule: number, lane: string): RowQueue {
    if (lane !== '' && !this.#changedLanes.has(lane)) this.#changedLanes.set(lane, !this.#lanes.has(lane));
    if (lane !== '' && !this.#lanes.has(lane)) this.#addLane(lane);
    return this.find(schedule, lane) as RowQueue;
  }

  /** Changes the backlog of a lane. That of the default lane is the rest of `counts`. */
  addToBacklog(lane: string, kind: 0 | 1, amount: number): void {
    if (lane === '' || amount === 0) return;
    this.change(SCHEDULES.inbox, lane);
    (this.#lanes.get(lane) as Lane)[2][kind] += amount;
  }

  save(): void {
    for (const [name, isNew] of this.#changedLanes) {
      const [inbox, tasks, backlog] = this.#lanes.get(name) as Lane;
      const isEmpty = backlog[0] + backlog[1] === 0;
      const row = isEmpty
        ? null
        : bytesOfText(JSON.stringify([name, inbox.summary, tasks.summary, backlog] satisfies StoredLane));
      this.#rows.set(lanePrefix(this.number) + tagOf(name), row, isNew);
      // A read in flight would find the rows of the next queue with the same prefix.
      if (isEmpty && (inbox.isLoading || tasks.isLoading)) this.#changedLanes.set(name, false);
      else if (this.#changedLanes.delete(name) && isEmpty) this.#lanes.delete(name);
    }
    const { version, counts, received, taken } = this;
    const schedules = this.#schedules.map(({ summary }) => summary);
    const stored: StoredShard = [version, counts, schedules, [...received], [...taken], this.#lanes.size > 0];
    this.#rows.set(shardKey(this.number), JSON.stringify(stored));
  }

  #addLane(name: string, inbox?: QueueSummary, tasks?: QueueSummary, backlog: Backlog = [0, 0]): void {
    this.#lanes.set(name, [
      this.#open(SCHEDULES.inbox, name, inbox),
      this.#open(SCHEDULES.tasks, name, tasks),
      backlog,
    ]);
  }

  #open(schedule: number, lane: string, summary?: QueueSummary): RowQueue {
    return new RowQueue(this.#rows, schedulePrefix(schedule, this.number, lane), LOADED_MAX, summary);
  }
}
