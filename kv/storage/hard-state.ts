/** What a node must remember about its membership across restarts (PROTOCOL.md, 8.1). It is plain, immutable data. */
import { ZERO } from '../paxos/ballot.ts';
import type { Ballot, Config, MemberId, NodeName } from '../paxos/messages.ts';

/** Where a node keeps its keys: on `disk`, where they survive a restart, or only in `memory`. */
export type StorageKind = 'memory' | 'disk';

export interface ClusterConfig extends Config {
  /** `disk` from the moment when all members use a disk. A memory node never gets a vote in a disk cluster. */
  readonly storage: StorageKind;
  /** A table of such a bucket is void if it was created before that epoch. */
  readonly destroyed: readonly { readonly bucket: string; readonly epoch: number }[];
  /** The size to grow to as nodes arrive. A cluster of one would lose its quorum by a vacant vote. */
  readonly goal?: number;
}

/** The state of an acceptor in the Paxos instance that decides the next configuration. */
export interface Vote {
  readonly promised: Ballot;
  readonly acceptedAt: Ballot;
  readonly accepted: ClusterConfig | null;
}

export interface HardState {
  readonly id: MemberId;
  /** The node that opened the directory last. */
  readonly name: NodeName;
  /** Where the directory was when that node opened it; see `placeOf`. Absent if it is not a real directory. */
  readonly place?: string;
  readonly storage: StorageKind;
  /** The newest configuration that is known to be decided. */
  readonly config: ClusterConfig | null;
  readonly vote: Vote;
  /** The epoch of the bootstrap or of the last finished state transfer; 0 if there are no usable tables. */
  readonly syncedEpoch: number;
  /** The epoch in which the tables were last lost. The member must not vote on keys in it again. */
  readonly lostEpoch: number;
  /** The number that the names of the current table files begin with. */
  readonly generation: number;
  /** Set when this directory has turned out to be a copy of the one that the named node runs on. */
  readonly copyOf: NodeName | null;
}

export const NO_VOTE: Vote = { promised: ZERO, acceptedAt: ZERO, accepted: null };

export function createHardState(id: MemberId, name: NodeName, storage: StorageKind): HardState {
  return { id, name, storage, config: null, vote: NO_VOTE, syncedEpoch: 0, lostEpoch: 0, generation: 1, copyOf: null };
}

/** Abandons the tables (PROTOCOL.md, 7.7). New ones get the next generation, so the old files are not overwritten. */
export function withoutTables(hard: HardState): HardState {
  if (hard.syncedEpoch === 0) return hard;
  return { ...hard, syncedEpoch: 0, lostEpoch: hard.config?.epoch ?? 0, generation: hard.generation + 1 };
}

/** The epoch in which the bucket was last destroyed, or 0. */
export function destroyedEpoch({ destroyed }: ClusterConfig, bucket: string): number {
  return destroyed.find((one) => one.bucket === bucket)?.epoch ?? 0;
}
