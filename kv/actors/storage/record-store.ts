/**
 * Loads and saves the records of one owner. A record is saved once per group, however often it has changed, and its
 * rows in the schedules and the counts of its shard change in the same group.
 */
import type { Env } from '../../../runtime/index.ts';
import { rangeOfPrefix } from '../../order.ts';
import { bytesOfText } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import { scanRows } from '../../shards/pages.ts';
import { encodeHead, headIn, stateVersionOf, type Lanes } from './head.ts';
import { RETENTION_MS } from './idempotency.ts';
import { ActorRecord, type RecordKeeper } from './record.ts';
import { headKey, lanePrefix, shardKey, SHARDS } from './row-keys.ts';
import { SCHEDULES, ShardRecord } from './shard-record.ts';

/** What only a host knows, because it has the class. */
export interface RecordHost {
  readonly retentionMs: number;
  /** The lanes that the actor belongs in, or undefined if both are the default one. */
  lanesOf(record: ActorRecord): Lanes | undefined;
  /** Called when a schedule of a shard has got a row. */
  onScheduled(schedule: number, shard: ShardRecord, lane: string): void;
}

/** The positions of messages and tasks in `Lanes`, `Counts` and `Backlog`. */
const KINDS = [0, 1] as const;

const NO_HOST: RecordHost = {
  retentionMs: RETENTION_MS,
  lanesOf: (record) => record.notes.lanes,
  onScheduled: () => undefined,
};

export class RecordStore implements RecordKeeper {
  readonly rows: OwnedRows;
  readonly env: Env;
  readonly #host: RecordHost;
  #unsaved: ActorRecord[] = [];
  #unsavedShards: ShardRecord[] = [];
  readonly #unscheduled = new Set<ActorRecord>();

  constructor(rows: OwnedRows, env: Env, host: RecordHost = NO_HOST) {
    this.rows = rows;
    this.env = env;
    this.#host = host;
    rows.beforeClose = () => this.#save();
  }

  get retentionMs(): number {
    return this.#host.retentionMs;
  }

  /** The shards must have been acquired. */
  async loadShards(shards: readonly number[]): Promise<ShardRecord[]> {
    const stored = new Map<string, string>();
    for await (const [key, row] of scanRows(this.rows.page, rangeOfPrefix(SHARDS))) stored.set(key, row);
    const records = shards.map((shard) => new ShardRecord(this.rows, shard, stored.get(shardKey(shard))));
    const loadLanes = async (record: ShardRecord): Promise<void> => {
      for await (const [, row] of scanRows(this.rows.page, rangeOfPrefix(lanePrefix(record.number))))
        record.addLane(row);
    };
    await Promise.all(records.filter(({ hadLanes }) => hadLanes).map(loadLanes));
    return records;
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

  /** Must be called when an actor may belong in other lanes although it has not changed. */
  checkLanes(record: ActorRecord): void {
    const [lanes, stored] = [this.#host.lanesOf(record), record.notes.lanes];
    if (lanes?.[0] !== stored?.[0] || lanes?.[1] !== stored?.[1]) record.touch();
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
    const lanes = this.#host.lanesOf(record);
    for (let i = 0; i < dueTimes.length; i++) {
      const [before, dueMs] = [scheduled[i] ?? null, dueTimes[i] ?? null];
      const [from, to] = [laneIn(record.notes.lanes, i), laneIn(lanes, i)];
      if (before === dueMs && (from === to || dueMs === null)) continue;
      isChanged = true;
      const former = before === null ? null : shard.change(i, from);
      former?.remove(former.keyOf(before as number, record.tag));
      if (dueMs === null) continue;
      shard.change(i, to).add(dueMs, record.tag, bytesOfText(record.key));
      this.#host.onScheduled(i, shard, to);
    }
    for (const kind of (lanes ?? record.notes.lanes) === undefined ? [] : KINDS) {
      const [from = '', to = ''] = [record.notes.lanes?.[kind], lanes?.[kind]];
      if (from === to && counted[kind] === counts[kind]) continue;
      isChanged = true;
      shard.addToBacklog(from, kind, -counted[kind]);
      shard.addToBacklog(to, kind, counts[kind]);
    }
    if (lanes !== undefined) record.notes.lanes = lanes;
    else if (record.notes.lanes !== undefined) delete record.notes.lanes;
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
    for (const shard of this.#unsavedShards) shard.save();
    this.#unsaved = [];
    this.#unsavedShards = [];
  }
}

function laneIn(lanes: Lanes | undefined, schedule: number): string {
  return (schedule === SCHEDULES.inbox ? lanes?.[0] : schedule === SCHEDULES.tasks ? lanes?.[1] : '') ?? '';
}
