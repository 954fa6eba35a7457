/** What the owner of a shard knows about all of its actors: which have work, how much, and what it has received. */
import type { OwnedRows } from '../../shards/owned-rows.ts';
import type { QueueSummary } from './head.ts';
import { schedulePrefix } from './row-keys.ts';
import { RowQueue } from './row-queue.ts';

/**
 * A schedule has one row for each actor with work of one kind, in the order of time. The numbers are stored.
 *
 * - `inbox`: the actor has a message that can run. The time is that of the message.
 * - `held`: the actor has messages, which wait for a retry, an operator or its tasks.
 * - `timers`: a timer, a delayed message, a retry or a cleanup is due then.
 * - `tasks`: a task is due then.
 */
export const SCHEDULES = { inbox: 0, held: 1, timers: 2, tasks: 3 } as const;

/** The waiting messages and tasks, and the actors that have parked messages or are blocked by one. */
export type Counts = [messages: number, tasks: number, parked: number, blocked: number];

/** The position of the latest message of a stream, and the system time at which it arrived. */
export type Received = [position: string, atMs: number];

type Stored = readonly [
  version: number,
  Counts,
  readonly QueueSummary[],
  readonly (readonly [string, Received])[],
  string[],
];

const LOADED_MAX = 64;

export class ShardRecord {
  readonly number: number;
  /** The highest version of any state that was stored in the shard. */
  version: number;
  readonly counts: Counts;
  readonly schedules: readonly RowQueue[];
  /** By stream. */
  readonly received: Map<string, Received>;
  /** The entries of the mailbox that belong to no stream, have been taken, and may still exist. */
  readonly taken: Set<string>;
  /** The group of its latest change. */
  group = 0;

  constructor(rows: OwnedRows, number: number, row: string | undefined) {
    const [version, counts, schedules, received, taken] =
      row === undefined ? [1, [0, 0, 0, 0] as Counts, [], [], []] : (JSON.parse(row) as Stored);
    this.number = number;
    this.version = version;
    this.counts = counts;
    this.schedules = Object.values(SCHEDULES).map(
      (schedule) => new RowQueue(rows, schedulePrefix(schedule, number), LOADED_MAX, schedules[schedule]),
    );
    this.received = new Map(received);
    this.taken = new Set(taken);
  }

  schedule(name: keyof typeof SCHEDULES): RowQueue {
    return this.schedules[SCHEDULES[name]] as RowQueue;
  }

  encode(): string {
    const schedules = this.schedules.map(({ summary }) => summary);
    return JSON.stringify([this.version, this.counts, schedules, [...this.received], [...this.taken]] satisfies Stored);
  }
}
