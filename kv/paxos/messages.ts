/**
 * The state and the messages of the register protocol (PROTOCOL.md).
 *
 * - A *ballot* numbers an attempt. A *promise* commits a member to refusing every lower ballot.
 * - An *acceptance* is a member's vote for a cell at a ballot. It is *fast* if the cell came with the Prepare.
 * - A *quorum* is more than half of the cluster size. A cell is *chosen* once enough members have accepted it (3.7).
 * - A *cell* is the content of a key, and a *tombstone* is the cell of a deleted key.
 * - An *incarnation* is one life of a key, from its creation to its deletion.
 * - An *epoch* is the number of a configuration.
 * - The *low-water mark* is the ballot below which a member refuses requests for unknown keys.
 *
 * A reply identifies its sender by epoch and _member index_, which is the position in `Config.members`. Each epoch has
 * one configuration, so this pair names exactly one member.
 *
 * Ballots, cells and configurations are immutable, because messages and tables share them.
 */
import type { Pid } from '../../runtime/index.ts';

/** The number of a proposal. Ballots are compared by `epoch`, then `round`, then `proposer`. All are safe integers. */
export interface Ballot {
  /** The number of the cluster configuration. */
  readonly epoch: number;
  /** The proposer's logical clock. */
  readonly round: number;
  /** Identifies the proposer, which makes the ballot unique. In the store, it is a random number of 53 bits. */
  readonly proposer: number;
}

/** The canonical encoding of a key term, with one character per byte. Equal keys are equal strings. */
export type Key = string;
/** The name of a node, in the form `name@host`. */
export type NodeName = string;
/** The random id of a data directory, in hexadecimal. */
export type MemberId = string;

/** What a key is bound to. The key is erased when the first of these ends. */
export interface Lifetime {
  readonly pid: Pid | null;
  readonly node: NodeName | null;
  readonly key: { readonly key: Key; readonly created: Ballot } | null;
  /** The expiry, as system time in milliseconds. */
  readonly until: number | null;
  /** A process that lives as long as this incarnation of `node`. It reveals a restart to members that were down. */
  readonly anchor?: Pid;
  /** Whether `until` was computed from a TTL, and so depends on the writer's clock. It is not stored. */
  readonly isTtl?: boolean;
}

/**
 * A lifetime as it is stored in a cell. `life` is the ballot that set it, and serves as its name. A key can get a new
 * lifetime, which the end of an earlier one does not affect.
 */
export interface Bind extends Lifetime {
  readonly life: Ballot;
}

/** The fencing record of a key (PROTOCOL.md, 10.7). */
export interface FencingRecord {
  /** The key of the lock. */
  readonly lock: Key;
  /** The highest fencing token that the key was written with. */
  readonly token: number;
}

/** The content of a key, on which the members vote (PROTOCOL.md, 2.4). A tombstone has `live: false`. */
export interface Cell {
  readonly live: boolean;
  /** True if a put created the cell, so that its value never changes. False for a mutable register. */
  readonly once: boolean;
  /** Opaque to the protocol. The store uses an encoded term (`encodeValue`), and null for no value. */
  readonly value: unknown;
  /** The ballot that created this incarnation of the key, and identifies it. `ZERO` in a tombstone. */
  readonly created: Ballot;
  /** The lifetime, if any. In a tombstone, this is the retention period of the fencing record. */
  readonly bind: Bind | null;
  /**
   * The ballots of recent changes, newest first. Use `historyOf` to read it: in a live cell, an empty list stands for
   * `[created]`. Most cells never change, and a list for each would be a sixth of a key's memory.
   */
  readonly history: readonly Ballot[];
  /** The highest ballot that was dropped from `history`. */
  readonly historyCut: Ballot;
  /** Absent instead of null, to save memory in the many cells that have no fencing record. */
  readonly fencing?: FencingRecord;
}

/** An acceptor's state for one key (PROTOCOL.md, 2.2). `acceptedAt` is `ZERO` if it has only promised. */
export interface Entry {
  promised: Ballot;
  acceptedAt: Ballot;
  fast: boolean;
  cell: Cell | null;
  /** Whether this acceptance is known to be chosen. This is a hint, which may be lost. */
  chosen: boolean;
  /** The epoch in which this member accepted the cell, or 0 if it inherited the cell in a state transfer. */
  acceptedEpoch: number;
  /** The low-water mark when this entry was created, or a higher one from a state transfer. */
  lowWaterBefore: Ballot;
  /** The last lifetime of this key whose end this member has itself observed (5.1). */
  seen: Ballot | null;
}

/** A data directory, and the name of the node that has it open. */
export interface Member {
  readonly name: NodeName;
  readonly id: MemberId;
}

/** The voters of one epoch (PROTOCOL.md, 7). */
export interface Config {
  readonly cluster: string;
  readonly epoch: number;
  /** The number of votes, including vacant ones. A quorum is more than half of it. */
  readonly size: number;
  /** At least a quorum, and at most `size`. */
  readonly members: readonly Member[];
  /** The last epoch that required a state transfer of every member; 1 if there was none. */
  readonly syncEpoch: number;
  /** The last epoch that began with a `restart` or `force`, and so may have lost data (7.8); 0 if there was none. */
  readonly resetEpoch: number;
  /** Proposers use only higher rounds, so that new versions are above those of lost data (7.11). */
  readonly firstRound: number;
  /** The configuration before this one, without its own `prev`. */
  readonly prev: Config | null;
}

/** Phase 1 of Paxos. In every request, `epoch` is the sender's current epoch. */
export interface Prepare {
  readonly kind: 'prepare';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  /**
   * The fast cell, which a member accepts immediately if it has no acceptance for the key (3.3). The ballot of that
   * acceptance is `fast.created`: `ballot` for a put, and the round before it for a change (3.10).
   */
  readonly fast: Cell | null;
  /**
   * Asks a member that promises the ballot to refuse the Prepares of other proposers for `forMs` (3.17). `waitedMs` is
   * how long the change has waited. Only the shells set and read this field.
   */
  readonly reservation?: { readonly waitedMs: number; readonly forMs: number };
}

/** Phase 2 of Paxos. */
export interface Accept {
  readonly kind: 'accept';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly cell: Cell;
  /** A higher ballot of the same proposer. A member that accepts the cell also promises this ballot (3.4). */
  readonly next: Ballot | null;
}

/** A plain read, which promises nothing. `ballot` only identifies the request, and is used for nothing else. */
export interface Read {
  readonly kind: 'read';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
}

/** A hint that the acceptance at this ballot is chosen. It may be lost. */
export interface Chosen {
  readonly kind: 'chosen';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly fast: boolean;
}

/**
 * All members have accepted the tombstone at `ballot`. The receiver drops the key and raises its low-water mark to
 * `lowWater`, which is above the next ballot of that Accept.
 */
export interface Purge {
  readonly kind: 'purge';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly lowWater: Ballot;
}

/** The fields of every reply. `from` is the sender's member index, and `ballot` is the ballot of the request. */
export interface ReplyHeader {
  readonly from: number;
  readonly epoch: number;
  readonly ballot: Ballot;
  readonly clock: number;
}

/** A member's acceptance for a key. The fields are those of `Entry`. */
export interface Holding {
  readonly acceptedAt: Ballot;
  readonly fast: boolean;
  readonly cell: Cell | null;
  readonly chosen: boolean;
  readonly acceptedEpoch: number;
  readonly lowWaterBefore: Ballot;
}

/** A member's acceptance for a key, together with its observation. */
export interface Report extends Holding {
  readonly seen: Ballot | null;
}

export interface Promised extends ReplyHeader, Report {
  readonly kind: 'promise';
}

/**
 * The short promise of a member that has accepted the fast cell of this Prepare. The other fields of a promise are not
 * needed: a fast cell is the first offer of its operation, so there is no earlier offer that could have been purged,
 * and only an erase uses observations.
 */
export interface Taken extends ReplyHeader {
  readonly kind: 'taken';
}

export interface Nack extends ReplyHeader {
  readonly kind: 'nack';
  readonly promised: Ballot;
  readonly lowWater: Ballot;
}

export interface Accepted extends ReplyHeader {
  readonly kind: 'accepted';
}

export interface StateReply extends ReplyHeader, Holding {
  readonly kind: 'state';
}

/** The request had an older epoch than the acceptor, whose configuration is `config`. */
export interface OldEpoch extends ReplyHeader {
  readonly kind: 'oldEpoch';
  readonly config: Config;
}

/** The request had a newer epoch than the acceptor, which lacks the configurations after `epoch`. */
export interface Behind extends ReplyHeader {
  readonly kind: 'behind';
}

/** The acceptor does not vote in this epoch, at least not yet. `from` is -1 if it is not a member. */
export interface Inactive extends ReplyHeader {
  readonly kind: 'inactive';
}

export type RegisterRequest = Prepare | Accept | Read | Chosen | Purge;
export type RegisterReply = Promised | Taken | Nack | Accepted | StateReply | OldEpoch | Behind | Inactive;

export type KeyedEntry = readonly [Key, Entry];
