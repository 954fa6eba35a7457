/**
 * Loads and saves the records of one owner. A record is saved once per group, however often it has changed, and its
 * rows in the schedules and the counts of its shard change in the same group.
 */
import type { Env } from '../../../runtime/index.ts';
import { rangeOfPrefix } from '../../order.ts';
import { bytesOfText } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import { scanRows } from '../../shards/pages.ts';
import { encodeHead, headIn, stateVersionOf } from './head.ts';
import { ActorRecord, type RecordKeeper } from './record.ts';
import { headKey, shardKey, SHARDS } from './row-keys.ts';
import type { RowQueue } from './row-queue.ts';
import { ShardRecord } from './shard-record.ts';

export class RecordStore implements RecordKeeper {
  readonly rows: OwnedRows;
  readonly env: Env;
  /** Called when a schedule of a shard has got a row. */
  onScheduled: ((schedule: number, shard: ShardRecord) => void) | null = null;
  #unsaved: ActorRecord[] = [];
  #unsavedShards: ShardRecord[] = [];
  readonly #unscheduled = new Set<ActorRecord>();

  constructor(rows: OwnedRows, env: Env) {
    this.rows = rows;
    this.env = env;
    rows.beforeClose = () => this.#save();
  }

  /** The shards must have been acquired. */
  async loadShards(shards: readonly number[]): Promise<ShardRecord[]> {
    const stored = new Map<string, string>();
    for await (const [key, row] of scanRows(this.rows.page, rangeOfPrefix(SHARDS))) stored.set(key, row);
    return shards.map((shard) => new ShardRecord(this.rows, shard, stored.get(shardKey(shard))));
  }

  /** There must be no other record of the actor, except one that is durable and is no longer used. */
  async load(shard: ShardRecord, key: string): Promise<ActorRecord> {
    return new ActorRecord(this, shard, key, headIn(await this.rows.get(headKey(key))));
  }

  onChanged(record: ActorRecord): void {
    this.#unscheduled.add(record);
    if (record.group === this.rows.group) return;
    this.#unsaved.push(record);
    this.rows.reserve((record.state?.length ?? 0) + record.results.bytes);
  }

  /** Marks a shard's record for the next commit. No `await` may come between a change of the record and this call. */
  touchShard(shard: ShardRecord): void {
    if (shard.group === this.rows.group) return;
    shard.group = this.rows.group;
    this.#unsavedShards.push(shard);
    this.rows.reserve(0);
  }

  /** Brings the schedules and the counts up to date. */
  reschedule(): void {
    if (this.#unscheduled.size === 0) return;
    for (const record of this.#unscheduled) this.#reschedule(record);
    this.#unscheduled.clear();
  }

  #reschedule(record: ActorRecord): void {
    const { shard, scheduled, dueTimes, counted, counts } = record;
    let isChanged = stateVersionOf(record) > shard.version;
    if (isChanged) shard.version = stateVersionOf(record);
    for (let i = 0; i < counts.length; i++) {
      (shard.counts[i] as number) += (counts[i] as number) - (counted[i] as number);
      isChanged ||= counts[i] !== counted[i];
    }
    for (let i = 0; i < dueTimes.length; i++) {
      const [queue, before, dueMs] = [shard.schedules[i] as RowQueue, scheduled[i] ?? null, dueTimes[i] ?? null];
      if (before === dueMs) continue;
      isChanged = true;
      if (before !== null) queue.remove(queue.keyOf(before, record.tag));
      if (dueMs === null) continue;
      queue.add(dueMs, record.tag, bytesOfText(record.key));
      this.onScheduled?.(i, shard);
    }
    record.scheduled = dueTimes;
    record.counted = counts;
    if (isChanged) this.touchShard(shard);
  }

  #save(): void {
    const { rows } = this;
    this.reschedule();
    for (const record of this.#unsaved) {
      const { isEmpty, hasHead } = record;
      if (hasHead || !isEmpty) rows.set(headKey(record.key), isEmpty ? null : encodeHead(record.toHead()), !hasHead);
      record.hasHead = !isEmpty;
    }
    for (const shard of this.#unsavedShards) rows.set(shardKey(shard.number), shard.encode());
    this.#unsaved = [];
    this.#unsavedShards = [];
  }
}
