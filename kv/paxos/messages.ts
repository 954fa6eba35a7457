/**
 * The words of the register protocol (PROTOCOL.md): what members keep, and what they say to each other. No logic.
 *
 * - *ballot*: the number of an attempt. *promise*: a member refuses every lower ballot from now on.
 * - *acceptance*: a member took a cell at a ballot; *fast* when it came with the Prepare itself.
 * - *quorum*: more than half of the cluster size. *chosen*: accepted by enough members, for ever. *known chosen*:
 *   there is evidence of it.
 * - *cell*: what a key holds; a *tombstone* is a cell with `live: false`, a value like any other.
 * - *incarnation* of a key: its life from creation to erasure, named by the ballot that created it (`created`).
 * - *epoch*: the number of a configuration; *floor*: lower ballots are refused for unknown keys.
 * - *place*: a member's index in the list M of its configuration. There is one configuration per epoch,
 *   so (epoch, place) names exactly one member; replies carry those two instead of its id.
 *
 * Ballots, cells and configurations are shared between messages and tables and never changed once made.
 */
import type { Pid } from '../../runtime/index.ts';

/** Compared in this order. Epoch and round are safe integers, the proposer's number a random one of 53 bits. */
export interface Ballot {
  readonly epoch: number;
  readonly round: number;
  readonly proposer: number;
}

/** The canonical encoding of a key term, one character per byte: equal keys are equal strings. */
export type Key = string;
export type NodeName = string;
/** The random id of a data directory, in hexadecimal. */
export type MemberId = string;

/** What a key's life depends on; whichever ends first ends the key. */
export interface Lifetime {
  readonly pid: Pid | null;
  readonly node: NodeName | null;
  readonly key: { readonly key: Key; readonly created: Ballot } | null;
  /** System time in milliseconds. */
  readonly until: number | null;
  /** A process that lives as long as `node` does: by it members that were down too tell that it was started again. */
  readonly anchor?: Pid;
}

/**
 * A lifetime as a cell has it: `life` is the ballot that set it. A key can get another lifetime, and what ended before
 * does not end that one.
 */
export interface Bind extends Lifetime {
  readonly life: Ballot;
}

/** What a key knows of the lock that guards it. */
export interface Guard {
  /** The key of the lock. */
  readonly lock: Key;
  /** The highest fencing token that the key was written with. */
  readonly token: number;
}

export interface Cell {
  readonly live: boolean;
  /** Made by a put: its value never changes. Otherwise it is a register. */
  readonly once: boolean;
  /** Opaque here. In the store it is an encoded term, one character per byte (`encodeValue`), or null for nothing. */
  readonly value: unknown;
  /** The ballot that created this incarnation, which identifies it. ZERO in tombstones. */
  readonly created: Ballot;
  /** In a tombstone: how long it has to be remembered, null when it can be forgotten. */
  readonly bind: Bind | null;
  /**
   * Ballots of the newest changes, and of the newest of each proposer, newest first. Empty in a live cell: its
   * creation, `created`, is the only one. Most cells are never changed, and a list each would be a sixth of what
   * a key costs (`historyOf` gives the whole).
   */
  readonly history: readonly Ballot[];
  /** The highest ballot that was dropped from `history`. */
  readonly historyCut: Ballot;
  /** Most cells have none, and no place for it. */
  readonly guard?: Guard;
}

/** What an acceptor keeps for a key. `acceptedAt` is ZERO when it has only promised. */
export interface Entry {
  promised: Ballot;
  acceptedAt: Ballot;
  fast: boolean;
  cell: Cell | null;
  /** This very acceptance is known to be chosen; a hint, may be lost. */
  chosen: boolean;
  /** Epoch in which this member really accepted it; 0 when inherited by state transfer. */
  acceptedEpoch: number;
  /** The acceptor's floor when it last went from knowing nothing about the key to knowing something. */
  floorBefore: Ballot;
  /** The last lifetime of this key whose end the member has observed itself (5.1). */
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
  /** The last epoch that continued with whatever its members held, and so may have lost data; 0 if there was none. */
  readonly resetEpoch: number;
  /** Proposers use only higher rounds, so that versions continue above those of data that is gone (7.11). */
  readonly firstRound: number;
  /** The configuration before this one, without its own `prev`. */
  readonly prev: Config | null;
}

/** Requests about a key's register. `epoch` is the one they were sent under. */
export interface Prepare {
  readonly kind: 'prepare';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  /** Taken at once by a member that holds nothing for the key. */
  readonly fast: Cell | null;
}

export interface Accept {
  readonly kind: 'accept';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly cell: Cell;
  /** Above `ballot`, of the same proposer: accepting is also a promise for it. */
  readonly next: Ballot | null;
}

/** `ballot` is the read's id: a ballot of the reader that is used for nothing else. */
export interface Read {
  readonly kind: 'read';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
}

/** A hint: the acceptance at this ballot is chosen. May be lost. */
export interface Chosen {
  readonly kind: 'chosen';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly fast: boolean;
}

/** Every member accepted the tombstone at `ballot`: drop the key and refuse what is below `floor`. */
export interface Forget {
  readonly kind: 'forget';
  readonly epoch: number;
  readonly key: Key;
  readonly ballot: Ballot;
  readonly floor: Ballot;
}

/** Answers to Prepare, Accept and Read: `from` is a place, `ballot` the one, or the read id, that is answered. */
export interface Answering {
  readonly from: number;
  readonly epoch: number;
  readonly ballot: Ballot;
  readonly clock: number;
}

/** What a member holds for a key. */
export interface Holding {
  readonly acceptedAt: Ballot;
  readonly fast: boolean;
  readonly cell: Cell | null;
  readonly chosen: boolean;
  readonly acceptedEpoch: number;
  readonly floorBefore: Ballot;
}

/** What a member holds for a key, and its own observation. */
export interface Report extends Holding {
  readonly seen: Ballot | null;
}

export interface Promised extends Answering, Report {
  readonly kind: 'promise';
}

/**
 * A promise of a member that took the fast cell of this very ballot. What else it could say does not matter: only a
 * first attempt offers a fast cell, so that nothing earlier of the same operation can have been forgotten, and nobody
 * waits for the end of a key that is just being made.
 */
export interface Taken extends Answering {
  readonly kind: 'taken';
}

export interface Nack extends Answering {
  readonly kind: 'nack';
  readonly promised: Ballot;
  readonly floor: Ballot;
}

export interface Accepted extends Answering {
  readonly kind: 'accepted';
}

export interface StateReply extends Answering, Holding {
  readonly kind: 'state';
}

/** The receiver is newer than the request; `config` is what it stands at. */
export interface OldEpoch extends Answering {
  readonly kind: 'oldEpoch';
  readonly config: Config;
}

/** The receiver is older than the request: it lacks the configurations after `epoch`. */
export interface Behind extends Answering {
  readonly kind: 'behind';
}

/** Neither a vote nor a Nack: the receiver does not vote (yet) in this epoch. `from` is -1 outside of M. */
export interface Inactive extends Answering {
  readonly kind: 'inactive';
}

export type RegisterRequest = Prepare | Accept | Read | Chosen | Forget;
export type RegisterReply = Promised | Taken | Nack | Accepted | StateReply | OldEpoch | Behind | Inactive;

export type KeyedEntry = readonly [Key, Entry];
