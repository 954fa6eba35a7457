/**
 * A member's part in a backup (snapshot-quorum.ts) and in a restore. A snapshot shares its memory with the tables, and
 * is kept until its owner exits.
 */
import { isPid, type Env, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, TermWriter } from '../../runtime/internal.ts';
import { maxLowWater, ZERO } from '../paxos/ballot.ts';
import { mayVote } from '../paxos/transfer.ts';
import { isName } from '../key.ts';
import { isCount, listOf, union, type Shape } from '../servers/shape.ts';
import type { Frozen } from '../storage/keys/block.ts';
import { inPositionOrder, POSITIONS_PER_SHARD, type Positioned } from '../storage/keys/shards.ts';
import type { Replica } from '../storage/replica.ts';
import type { Storage } from '../storage/storage.ts';
import { FIRST_ROUND_MAX } from './config.ts';
import { HOLD_MS } from './snapshot-quorum.ts';
import { writePage, type Page } from './transfer-server.ts';

export const SNAPSHOT_PAGE_BYTES: number = 512 * 1024;

export type SnapshotQuery =
  | { readonly kind: 'hold' | 'release'; readonly owner: Pid; readonly epoch: number }
  | {
      readonly kind: 'page';
      readonly owner: Pid;
      readonly bucket: string;
      readonly from: number;
      readonly bytes: number;
    }
  /** Makes all later versions in these buckets higher than `round`. The answer is the member's system time. */
  | { readonly kind: 'raise'; readonly epoch: number; readonly buckets: readonly string[]; readonly round: number };

export const isSnapshotQuery: Shape = union({
  hold: { owner: isPid, epoch: isCount },
  release: { owner: isPid, epoch: isCount },
  page: { owner: isPid, bucket: isName, from: isCount, bytes: isCount },
  raise: {
    epoch: isCount,
    buckets: listOf(isName),
    round: (round) => isCount(round) && Number(round) <= FIRST_ROUND_MAX,
  },
});

export interface HeldTable {
  readonly bucket: string;
  readonly keys: number;
  readonly clock: number;
}

/** Null is a refusal. */
export type SnapshotAnswer = readonly HeldTable[] | Page | number | true | null;

interface Snapshot {
  readonly storage: Storage;
  readonly tables: ReadonlyMap<string, readonly Frozen[][]>;
}

export class SnapshotServer {
  readonly #self: Self;
  readonly #env: Env;
  /** By the key of the owner's pid. */
  readonly #snapshots = new Map<string, Snapshot>();

  constructor(self: Self) {
    this.#self = self;
    this.#env = innerOf(self).scheduler.env;
  }

  answer({ storage, saved }: Replica, query: SnapshotQuery, reply: (answer: SnapshotAnswer) => void): void {
    if (query.kind === 'page') return reply(this.#page(query));
    const { config } = saved;
    if (config === null || storage?.epoch !== query.epoch || !mayVote(config, saved)) return reply(null);
    if (query.kind === 'raise') return raise(storage, query, () => reply(this.#env.systemTime()));
    // A sole voter has no other snapshot to wait for.
    const pauses = config.size > 1;
    if (query.kind === 'hold') return reply(this.#hold(storage, query.owner, pauses));
    const snapshot = this.#snapshots.get(query.owner.key);
    reply(snapshot?.storage === storage && (storage.holds.delete(snapshot) || !pauses) ? true : null);
  }

  onDown({ key }: Pid): void {
    const snapshot = this.#snapshots.get(key);
    snapshot?.storage.holds.delete(snapshot);
    this.#snapshots.delete(key);
  }

  #hold(storage: Storage, owner: Pid, pauses: boolean): HeldTable[] {
    const all = [...storage.tables];
    const tables = new Map(all.map(([bucket, { acceptor }]) => [bucket, acceptor.keys.frozenShards()]));
    const snapshot = { storage, tables };
    this.onDown(owner);
    this.#snapshots.set(owner.key, snapshot);
    this.#self.monitor(owner);
    if (pauses) storage.holds.add(snapshot);
    this.#env.setTimer(HOLD_MS, () => storage.holds.delete(snapshot), true);
    return all.map(([bucket, { acceptor }]) => ({ bucket, keys: acceptor.keys.size, clock: acceptor.clock }));
  }

  #page({ owner, bucket, from, bytes }: SnapshotQuery & { kind: 'page' }): Page | null {
    const snapshot = this.#snapshots.get(owner.key);
    if (snapshot === undefined) return null;
    const shards = snapshot.tables.get(bucket) ?? [];
    function* entries(): Generator<Positioned> {
      for (const blocks of shards.slice(Math.floor(from / POSITIONS_PER_SHARD))) yield* inPositionOrder(blocks, from);
    }
    return writePage(new TermWriter(), ZERO, entries(), Math.min(bytes, SNAPSHOT_PAGE_BYTES));
  }
}

/** A higher low-water mark is always safe, because it only makes the member refuse more ballots. */
function raise(
  storage: Storage,
  { epoch, buckets, round }: SnapshotQuery & { kind: 'raise' },
  onSynced: () => void,
): void {
  for (const table of buckets.flatMap((bucket) => storage.tableOf(bucket) ?? [])) {
    const { acceptor } = table;
    acceptor.lowWater = maxLowWater(acceptor.lowWater, { epoch, round, proposer: 0 });
    acceptor.clock = Math.max(acceptor.clock, round);
    storage.record(table, { kind: 'lowWater', lowWater: acceptor.lowWater, clock: acceptor.clock });
  }
  storage.whenSynced(onSynced);
}
