/** Finds the rows of the accounts that should have been deleted, or that disagree. It reads the store directly. */
import { isDeepStrictEqual } from 'node:util';
import { headIn, type Head } from '../../kv/actors/storage/head.ts';
import {
  actorOfHead,
  EVENTS,
  HEADS,
  IDEMPOTENCY_KEYS,
  PARKED,
  QUEUES,
  schedulePrefix,
  SHARDS,
  STORAGE,
  storagePrefix,
  tagOf,
} from '../../kv/actors/storage/row-keys.ts';
import type { RowQueue } from '../../kv/actors/storage/row-queue.ts';
import { SCHEDULES, ShardRecord, type Counts } from '../../kv/actors/storage/shard-record.ts';
import type { Registers } from '../../kv/backends/registers.ts';
import { shardOfActor } from '../../kv/coordination/placement/choice.ts';
import { ALL_KEYS } from '../../kv/order.ts';
import { numberAt, sortable } from '../../kv/shards/bytes.ts';
import type { CommittedRows } from '../../kv/shards/committed-rows.ts';
import { Mailboxes } from '../../kv/shards/mailboxes.ts';
import type { OwnedRows } from '../../kv/shards/owned-rows.ts';
import { scanRows } from '../../kv/shards/pages.ts';
import { ACCOUNT_TYPE } from './account.ts';

export interface Leftovers {
  /** The unfinished messages, the rows that no head accounts for, and the summaries that differ from their rows. */
  readonly garbage: readonly string[];
  /** Also every row of an actor. Only the rows of the shards stay. */
  readonly all: readonly string[];
}

/** The listings are not a snapshot, so a busy account may seem to have garbage. Rejects with a `StoreError`. */
export async function findLeftovers(registers: Registers, committed: CommittedRows): Promise<Leftovers> {
  const shards = await new Mailboxes(registers, ACCOUNT_TYPE).shardsWithEntries();
  const mail = shards.map((shard) => `the mailbox of shard ${shard} has an entry`);
  const rows = new Map<string, string>();
  for await (const [key, value] of scanRows((query) => committed.page(null, query), ALL_KEYS)) rows.set(key, value);
  const garbage = [...mail, ...checkRows(rows)];
  return { garbage, all: [...garbage, ...[...rows.keys()].filter((key) => !key.startsWith(SHARDS)).map(describeRow)] };
}

/** Describes the garbage among all rows of a type. */
export function checkRows(rows: ReadonlyMap<string, string>): string[] {
  const audit = new Audit(rows);
  for (const key of audit.take(HEADS)) audit.checkActor(actorOfHead(key), headIn(rows.get(key) as string) as Head);
  for (const key of audit.take(SHARDS)) audit.checkShard(numberAt(key, SHARDS.length), rows.get(key));
  for (const shard of [...audit.shards.keys()]) audit.checkShard(shard, undefined);
  return [...audit.found, ...[...audit.rest].map(describeRow)];
}

const describeRow = (key: string): string => `the row ${JSON.stringify(key)} is left`;

class Audit {
  readonly found: string[] = [];
  /** The keys that nothing has accounted for yet. */
  readonly rest: Set<string>;
  /** What the heads say about each shard: its counts, and the times in each of its schedules. */
  readonly shards = new Map<number, { readonly counts: Counts; readonly times: number[][] }>();

  constructor(rows: ReadonlyMap<string, string>) {
    this.rest = new Set(rows.keys());
  }

  take(prefix: string): string[] {
    return [...this.rest].filter((key) => key.startsWith(prefix) && this.rest.delete(key));
  }

  checkActor(key: string, { mail, notes, scheduled }: Head): void {
    const [tag, shard] = [tagOf(key), shardOfActor(key)];
    const { parked = 0, events: [, first, next] = ['', 0, 0], blockedBy, overdueId } = notes;
    const [inbox = 0, delayed = 0, tasks = 0] = mail === null ? [] : [mail[0][0], mail[1][0], mail[2][0]];
    const expected = { [QUEUES.inbox]: inbox, [QUEUES.delayed]: delayed, [QUEUES.tasks]: tasks, [PARKED]: parked };
    for (const [kind, count] of Object.entries({ ...expected, [EVENTS]: next - first }))
      this.#compare(`the number of rows '${kind}' of ${key}`, this.take(kind + tag).length, count);
    if (inbox + delayed + tasks + parked > 0) this.found.push(`${key} still holds a message`);
    if (notes.expiresMs !== undefined) this.take(IDEMPOTENCY_KEYS + tag);
    if (notes.rowWrites !== undefined) this.take(storagePrefix(tag, notes.generation ?? 0));
    if (notes.sweepMs !== undefined) this.take(STORAGE + tag);

    const sums = this.#sumsOf(shard);
    const counts = [inbox, tasks, Number(parked > 0), Number((blockedBy ?? overdueId) !== undefined)];
    for (const [i, count] of counts.entries()) (sums.counts[i] as number) += count;
    for (const [schedule, dueMs] of scheduled.entries()) {
      if (dueMs === null) continue;
      sums.times[schedule]?.push(dueMs);
      if (!this.rest.delete(schedulePrefix(schedule, shard) + sortable(dueMs) + tag))
        this.found.push(`${key} is missing from schedule ${schedule}`);
    }
  }

  checkShard(shard: number, row: string | undefined): void {
    const record = new ShardRecord({} as OwnedRows, shard, row);
    const { counts, taken } = record;
    const schedules = Object.values(SCHEDULES).map((schedule) => record.find(schedule, '') as RowQueue);
    const sums = this.#sumsOf(shard);
    this.shards.delete(shard);
    this.#compare(`the counts of shard ${shard}`, counts, sums.counts);
    this.#compare(`the taken entries of shard ${shard}`, [...taken], []);
    for (const [i, { count, dueMs }] of schedules.entries()) {
      const times = sums.times[i] as number[];
      this.#compare(`the size of schedule ${i} of shard ${shard}`, count, times.length);
      if (dueMs > Math.min(...times)) this.found.push(`schedule ${i} of shard ${shard} begins after its first row`);
    }
  }

  #sumsOf(shard: number): { readonly counts: Counts; readonly times: number[][] } {
    const sums = this.shards.get(shard) ?? { counts: [0, 0, 0, 0], times: Object.values(SCHEDULES).map(() => []) };
    this.shards.set(shard, sums);
    return sums;
  }

  #compare(what: string, actual: unknown, expected: unknown): void {
    if (!isDeepStrictEqual(actual, expected)) this.found.push(`${what}: ${String(actual)}, not ${String(expected)}`);
  }
}
