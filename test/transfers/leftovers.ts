/** Finds the rows of an actor type that should have been deleted, or that disagree. It reads the store directly. */
import { isDeepStrictEqual } from 'node:util';
import { eventsIn } from '../../kv/actors/events/event-log.ts';
import type { Grant } from '../../kv/actors/permit-request.ts';
import { headIn, type Head } from '../../kv/actors/storage/head.ts';
import {
  actorOfHead,
  EVENTS,
  FAILING,
  failingKey,
  HEADS,
  IDEMPOTENCY_KEYS,
  lanePrefix,
  LIMITER,
  PARKED,
  QUEUES,
  schedulePrefix,
  SHARDS,
  STORAGE,
  storagePrefix,
  tagOf,
} from '../../kv/actors/storage/row-keys.ts';
import { laneIn, SCHEDULES, ShardRecord, type Counts } from '../../kv/actors/storage/shard-record.ts';
import type { Registers } from '../../kv/backends/registers.ts';
import { shardOfActor } from '../../kv/coordination/placement/choice.ts';
import { ALL_KEYS } from '../../kv/order.ts';
import { numberAt, sortable } from '../../kv/shards/bytes.ts';
import type { CommittedRows } from '../../kv/shards/committed-rows.ts';
import { Mailboxes } from '../../kv/shards/mailboxes.ts';
import type { OwnedRows } from '../../kv/shards/owned-rows.ts';
import { scanRows } from '../../kv/shards/pages.ts';
import { textToTerm } from '../../runtime/internal.ts';
import { ACCOUNT_TYPE } from './account.ts';

export interface Leftovers {
  /**
   * The unfinished messages, the permits, the rows that no head accounts for, and the summaries that differ from their
   * rows.
   */
  readonly garbage: readonly string[];
  /** Also every row of an actor. Only the rows of the shards and of the limiter stay. */
  readonly all: readonly string[];
}

/** The listings are not a snapshot, so a busy account may seem to have garbage. Rejects with a `StoreError`. */
export async function findLeftovers(
  registers: Registers,
  committed: CommittedRows,
  type: string = ACCOUNT_TYPE,
): Promise<Leftovers> {
  const shards = await new Mailboxes(registers, type).shardsWithEntries();
  const mail = shards.map((shard) => `the mailbox of shard ${shard} has an entry`);
  const rows = new Map<string, string>();
  for await (const [key, value] of scanRows((query) => committed.page(null, query), ALL_KEYS)) rows.set(key, value);
  const garbage = [...mail, ...checkRows(rows)];
  const others = [...rows.keys()].filter((key) => !key.startsWith(SHARDS) && !key.startsWith(LIMITER));
  return { garbage, all: [...garbage, ...others.map(describeRow)] };
}

/** Describes the garbage among all rows of a type. */
export function checkRows(rows: ReadonlyMap<string, string>): string[] {
  const audit = new Audit(rows);
  for (const key of audit.take(HEADS)) audit.checkActor(actorOfHead(key), headIn(rows.get(key) as string) as Head);
  for (const key of audit.take(SHARDS)) audit.checkShard(numberAt(key, SHARDS.length), rows.get(key));
  for (const shard of [...audit.shards.keys()]) audit.checkShard(shard, undefined);
  audit.checkLimiter();
  return [...audit.found, ...[...audit.rest].map(describeRow)];
}

const describeRow = (key: string): string => `the row ${JSON.stringify(key)} is left`;

/** What the heads say about a shard: its counts, and by lane the times in each of its schedules. */
interface Sums {
  readonly counts: Counts;
  readonly times: Map<string, number[][]>;
  readonly backlogs: Map<string, number[]>;
}

class Audit {
  readonly found: string[] = [];
  /** The keys that nothing has accounted for yet. */
  readonly rest: Set<string>;
  readonly shards = new Map<number, Sums>();
  readonly #rows: ReadonlyMap<string, string>;

  constructor(rows: ReadonlyMap<string, string>) {
    this.#rows = rows;
    this.rest = new Set(rows.keys());
  }

  take(prefix: string): string[] {
    return [...this.rest].filter((key) => key.startsWith(prefix) && this.rest.delete(key));
  }

  checkActor(key: string, { mail, notes, scheduled, timers }: Head): void {
    const [tag, shard] = [tagOf(key), shardOfActor(key)];
    const { parked = 0, events: [, first, next] = ['', 0, 0], blockedBy, overdueId } = notes;
    const [inbox = 0, delayed = 0, tasks = 0] = mail === null ? [] : [mail[0][0], mail[1][0], mail[2][0]];
    const expected = { [QUEUES.inbox]: inbox, [QUEUES.delayed]: delayed, [QUEUES.tasks]: tasks, [PARKED]: parked };
    for (const [kind, count] of Object.entries(expected))
      this.#compare(`the number of rows '${kind}' of ${key}`, this.take(kind + tag).length, count);
    // A row counts for the events in it that are kept, and one without any counts as one too many.
    const keptIn = (row: string): number =>
      eventsIn(this.#rows.get(row) as string).filter(({ number }) => number >= first).length || 1;
    this.#compare(
      `the number of events of ${key}`,
      this.take(EVENTS + tag).reduce((sum, row) => sum + keptIn(row), 0),
      next - first,
    );
    if (inbox + delayed + tasks + parked > 0) this.found.push(`${key} still holds a message`);
    if (inbox + tasks > 0) this.take(`${FAILING}${tag}m`);
    for (const { name, failures } of timers) if (failures > 0) this.rest.delete(failingKey(tag, 'timer', name));
    if (notes.expiresMs !== undefined) this.take(IDEMPOTENCY_KEYS + tag);
    if (notes.rowWrites !== undefined) this.take(storagePrefix(tag, notes.generation ?? 0));
    if (notes.sweepMs !== undefined) this.take(STORAGE + tag);

    const sums = this.#sumsOf(shard);
    const counts = [inbox, tasks, Number(parked > 0), Number((blockedBy ?? overdueId) !== undefined)];
    for (const [i, count] of counts.entries()) (sums.counts[i] as number) += count;
    for (const [kind, lane] of notes.lanes?.entries() ?? []) {
      const backlog = sums.backlogs.get(lane) ?? [0, 0];
      (backlog[kind] as number) += counts[kind] as number;
      if (lane !== '' && counts[kind] !== 0) sums.backlogs.set(lane, backlog);
    }
    for (const [schedule, dueMs] of scheduled.entries()) {
      if (dueMs === null) continue;
      const [inboxLane = '', tasksLane = ''] = notes.lanes ?? [];
      const lane = schedule === SCHEDULES.inbox ? inboxLane : schedule === SCHEDULES.tasks ? tasksLane : '';
      const times = sums.times.get(lane) ?? Object.values(SCHEDULES).map(() => []);
      sums.times.set(lane, times);
      times[schedule]?.push(dueMs);
      if (!this.rest.delete(schedulePrefix(schedule, shard, lane) + sortable(dueMs) + tag))
        this.found.push(`${key} is missing from schedule ${schedule}`);
    }
  }

  checkShard(shard: number, row: string | undefined): void {
    const record = new ShardRecord({} as OwnedRows, shard, row);
    const { counts, taken } = record;
    const sums = this.#sumsOf(shard);
    const lanes = (record.hadLanes ? this.take(lanePrefix(shard)) : []).map((key) => this.#rows.get(key) as string);
    for (const lane of lanes) record.addLane(lane);
    const backlogs = new Map(lanes.map(laneIn).map(([name, , , backlog]) => [name, backlog]));
    for (const lane of new Set([...backlogs.keys(), ...sums.backlogs.keys()]))
      this.#compare(`the backlog of lane ${lane} of shard ${shard}`, backlogs.get(lane), sums.backlogs.get(lane));
    this.shards.delete(shard);
    this.#compare(`the counts of shard ${shard}`, counts, sums.counts);
    this.#compare(`the taken entries of shard ${shard}`, [...taken], []);
    for (const lane of new Set([...record.lanes, ...sums.times.keys()])) {
      const place = lane === '' ? `shard ${shard}` : `lane ${lane} of shard ${shard}`;
      if (lane !== '' && !sums.backlogs.has(lane)) this.found.push(`the empty ${place} is left`);
      for (const i of lane === '' ? Object.values(SCHEDULES) : [SCHEDULES.inbox, SCHEDULES.tasks]) {
        const { count = 0, dueMs = Infinity } = record.find(i, lane) ?? {};
        const times = sums.times.get(lane)?.[i] ?? [];
        this.#compare(`the size of schedule ${i} of ${place}`, count, times.length);
        if (dueMs > Math.min(...times)) this.found.push(`schedule ${i} of ${place} begins after its first row`);
      }
    }
  }

  /** The rows of the type and of its clients stay. The row of a group must go when its starts no longer count. */
  checkLimiter(): void {
    this.take(`${LIMITER}t`);
    for (const key of this.take(`${LIMITER}c`)) {
      const held = (textToTerm(this.#rows.get(key) as string) as unknown[]).at(-1) as Grant[];
      if (held.length > 0) this.found.push(`the client ${JSON.stringify(key)} holds a permit: ${JSON.stringify(held)}`);
    }
  }

  #sumsOf(shard: number): Sums {
    const sums = this.shards.get(shard) ?? { counts: [0, 0, 0, 0], times: new Map(), backlogs: new Map() };
    this.shards.set(shard, sums);
    return sums;
  }

  #compare(what: string, actual: unknown, expected: unknown): void {
    if (!isDeepStrictEqual(actual, expected)) this.found.push(`${what}: ${String(actual)}, not ${String(expected)}`);
  }
}
