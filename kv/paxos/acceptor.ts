/**
 * The acceptor of one member: a table of all keys, and a pure step function for each request (PROTOCOL.md, 3.1 to 3.5).
 * The _shell_ is the caller that performs the returned effects.
 *
 * Invariants:
 *
 * - The epoch is checked before any other rule. A member that is not active neither votes nor sends a Nack.
 * - Promises, the low-water mark, the clock and the epoch never decrease. No acceptance is above the promise, and a
 *   fast cell never replaces an acceptance.
 * - A durable acceptor reveals a promise, an acceptance or a purge only in the `then` of a `persist` effect, which the
 *   shell performs after it has synced the record. The record refers to the mutable entry, so the shell must encode it
 *   before the next step.
 * - A `watch` effect asks the shell to monitor the cell's lifetime and to report its end with `observe` (lifetimes.ts).
 *   If the lifetime has already ended, the shell reports that immediately.
 */
import { isLower, isZero, maxBallot, maxLowWater, sameBallot, ZERO } from './ballot.ts';
import { NOTHING_HELD } from './change.ts';
import { PlainEntries, type Entries } from './entries.ts';
import type {
  Accept,
  Ballot,
  Bind,
  Cell,
  Chosen,
  Config,
  Entry,
  Purge,
  Key,
  Member,
  Prepare,
  Read,
  RegisterReply,
  RegisterRequest,
} from './messages.ts';

export interface Acceptor {
  readonly me: Member;
  readonly isDurable: boolean;
  config: Config | null;
  /** The index of `me` in `config.members`, or -1 if it is not a member. */
  memberIndex: number;
  epoch: number;
  /** Whether this member votes in the current epoch. */
  active: boolean;
  /** Whether this member has finished every state transfer that the configuration requires (transfer.ts). */
  isComplete: boolean;
  /** The low-water mark. Lower ballots are refused for keys that are not in the table (2.3). */
  lowWater: Ballot;
  /** The highest round that this acceptor has seen. */
  clock: number;
  readonly keys: Entries;
}

/** A record that a durable member must store: the new entry of a key, or a purge with the raised low-water mark. */
export type StoredRecord =
  | { readonly kind: 'entry'; readonly key: Key; readonly entry: Entry }
  | { readonly kind: 'purged'; readonly key: Key; readonly lowWater: Ballot };

export type AcceptorEffect =
  | { readonly kind: 'reply'; readonly message: RegisterReply }
  | { readonly kind: 'persist'; readonly record: StoredRecord; readonly then: readonly AcceptorEffect[] }
  /** Monitor the lifetime of `cell`, if it has one, and stop monitoring the previous lifetime `before`. */
  | { readonly kind: 'watch'; readonly key: Key; readonly cell: Cell; readonly before: Bind | null }
  /** Tells the learner that this cell is known to be chosen at `acceptedAt`. */
  | { readonly kind: 'learned'; readonly key: Key; readonly acceptedAt: Ballot; readonly cell: Cell }
  /** Tells the learner and the watches that the key was removed from the table. */
  | { readonly kind: 'purged'; readonly key: Key }
  /** Ask this node's proposer to erase the key if it still has this lifetime, after `eraseDelayMs`. */
  | { readonly kind: 'eraseSoon'; readonly key: Key; readonly life: Ballot };

/** Creates an acceptor without a configuration. It does not vote until it has adopted one. */
export function createAcceptor(me: Member, isDurable: boolean, keys: Entries = new PlainEntries()): Acceptor {
  return {
    me,
    isDurable,
    config: null,
    memberIndex: -1,
    epoch: 0,
    active: false,
    isComplete: false,
    lowWater: ZERO,
    clock: 0,
    keys,
  };
}

/** Handles one request, and appends the reply and all other effects to `effects`. */
export function stepAcceptor(acceptor: Acceptor, message: RegisterRequest, effects: AcceptorEffect[]): void {
  // Without this check: D copies from B and C for epoch 2, A and B then choose X in epoch 1, and the new quorum of C
  // and D lacks X (3.1).
  if (message.epoch !== acceptor.epoch || !acceptor.active) {
    refuse(acceptor, message, effects);
    return;
  }
  switch (message.kind) {
    case 'prepare':
      onPrepare(acceptor, message, effects);
      break;
    case 'accept':
      onAccept(acceptor, message, effects);
      break;
    case 'read':
      onRead(acceptor, message, effects);
      break;
    case 'chosen':
      onChosen(acceptor, message, effects);
      break;
    case 'purge':
      onPurge(acceptor, message, effects);
      break;
  }
}

function refuse(acceptor: Acceptor, message: RegisterRequest, effects: AcceptorEffect[]): void {
  if (message.kind === 'chosen' || message.kind === 'purge') return;
  const { memberIndex: from, epoch, clock, config } = acceptor;
  const b = message.ballot;
  if (message.epoch > epoch)
    effects.push({ kind: 'reply', message: { kind: 'behind', from, epoch, ballot: b, clock } });
  else if (message.epoch < epoch && config !== null)
    effects.push({ kind: 'reply', message: { kind: 'oldEpoch', from, epoch, ballot: b, clock, config } });
  else effects.push({ kind: 'reply', message: { kind: 'inactive', from, epoch, ballot: b, clock } });
}

function onPrepare(acceptor: Acceptor, m: Prepare, effects: AcceptorEffect[]): void {
  if (m.ballot.round > acceptor.clock) acceptor.clock = m.ballot.round;
  // An incomplete member takes no fast cell (7.6). Otherwise: C alone accepts Z and is removed, all remaining members
  // accept Y as a fast cell, which chooses it, and a state transfer from C then replaces Y with Z.
  const fast = acceptor.isComplete ? m.fast : null;
  const at = fast?.created ?? m.ballot;
  const known = acceptor.keys.get(m.key);
  if (known === undefined) {
    if (at.round < acceptor.lowWater.round) return nack(acceptor, m.ballot, acceptor.lowWater, effects);
    const entry = createEntry(acceptor, m.ballot, fast === null ? ZERO : at, fast !== null, fast);
    acceptor.keys.set(m.key, entry);
    if (fast !== null) watch(m.key, null, fast, effects);
    return promise(acceptor, m, entry, effects);
  }
  if (isLower(m.ballot, known.promised) || m.ballot.round < lowestRound(known, m))
    return nack(acceptor, m.ballot, known.promised, effects);
  // A lower promise does not prevent a fast acceptance, but any earlier acceptance does (3.3).
  if (fast !== null && isZero(known.acceptedAt) && isLower(known.promised, at) && at.round >= lowestRound(known, m)) {
    take(acceptor, known, m.ballot, at, true, fast);
    watch(m.key, null, fast, effects);
    return promise(acceptor, m, known, effects);
  }
  known.promised = m.ballot;
  promise(acceptor, m, known, effects);
}

/**
 * Returns the lowest round that a Prepare needs for this entry. Versions are rounds and must increase (3.18), which a
 * higher ballot does not ensure: X is chosen at round 101, and a new proposer then changes the key at round 1 of the
 * next epoch, or at round 101 with a higher proposer number.
 *
 * A put never changes a fast cell, so two colliding puts may share a round. Otherwise each would get the other refused,
 * and both would have to retry. Only a put offers its fast cell at the round of its Prepare.
 */
function lowestRound({ acceptedAt, fast, lowWaterBefore }: Entry, m: Prepare): number {
  return Math.max(lowWaterBefore.round, acceptedAt.round + (fast && m.fast?.created.round === m.ballot.round ? 0 : 1));
}

function onAccept(acceptor: Acceptor, m: Accept, effects: AcceptorEffect[]): void {
  const promised = m.next ?? m.ballot;
  if (promised.round > acceptor.clock) acceptor.clock = promised.round;
  let entry = acceptor.keys.get(m.key);
  if (entry === undefined) {
    // Without this check, a delayed Accept would bring back a value that was erased and purged (6.3).
    if (isLower(m.ballot, acceptor.lowWater)) return nack(acceptor, m.ballot, acceptor.lowWater, effects);
    entry = createEntry(acceptor, promised, m.ballot, false, m.cell);
    acceptor.keys.set(m.key, entry);
    watch(m.key, null, m.cell, effects);
  } else if (isRepeatedAccept(acceptor, entry, m.ballot)) {
    // The reply also promises `next` (3.4). Otherwise: this member inherits X before the Accept of X arrives, helps
    // to choose Z at a ballot below `next`, and the next change of X's proposer overwrites Z without having seen it.
    entry.acceptedEpoch = acceptor.epoch;
    entry.promised = maxBallot(entry.promised, promised);
  } else {
    if (isLower(m.ballot, entry.promised)) return nack(acceptor, m.ballot, entry.promised, effects);
    const before = entry.cell;
    take(acceptor, entry, maxBallot(entry.promised, promised), m.ballot, false, m.cell);
    watch(m.key, before, m.cell, effects);
  }
  const { memberIndex: from, epoch, clock } = acceptor;
  replyDurably(acceptor, m.key, entry, { kind: 'accepted', from, epoch, ballot: m.ballot, clock }, effects);
}

/**
 * Whether an Accept repeats the acceptance that the entry has from a duplicate message or from a state transfer.
 *
 * An inherited cell must not bypass a higher promise (7.6). Otherwise: the member promises P and reports no acceptance,
 * a state transfer brings the cell of a lower ballot B, and the delayed Accept of B makes that cell chosen although the
 * proposer of P has not seen it.
 */
function isRepeatedAccept(acceptor: Acceptor, entry: Entry, ballot: Ballot): boolean {
  if (entry.fast || !sameBallot(entry.acceptedAt, ballot)) return false;
  return entry.chosen || entry.acceptedEpoch === acceptor.epoch || !isLower(ballot, entry.promised);
}

function onRead(acceptor: Acceptor, m: Read, effects: AcceptorEffect[]): void {
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore } = acceptor.keys.get(m.key) ?? {
    ...NOTHING_HELD,
    lowWaterBefore: acceptor.lowWater,
  };
  const { memberIndex: from, epoch, clock } = acceptor;
  effects.push({
    kind: 'reply',
    message: {
      kind: 'state',
      from,
      epoch,
      ballot: m.ballot,
      clock,
      acceptedAt,
      fast,
      cell,
      chosen,
      acceptedEpoch,
      lowWaterBefore,
    },
  });
}

function onChosen(acceptor: Acceptor, m: Chosen, effects: AcceptorEffect[]): void {
  const entry = acceptor.keys.get(m.key);
  if (entry === undefined || entry.fast !== m.fast || !sameBallot(entry.acceptedAt, m.ballot) || entry.chosen) return;
  entry.chosen = true;
  effects.push({ kind: 'learned', key: m.key, acceptedAt: entry.acceptedAt, cell: entry.cell as Cell });
}

/** Purges exactly the tombstone that all members accepted, unless the new mark is not above the promise (6.2). */
function onPurge(acceptor: Acceptor, m: Purge, effects: AcceptorEffect[]): void {
  // An incomplete member purges nothing (7.6). Otherwise: a state transfer reads X from another member, X is erased and
  // purged here, and the state transfer then brings X back.
  if (!acceptor.isComplete) return;
  const entry = acceptor.keys.get(m.key);
  if (entry === undefined || entry.fast || entry.cell === null || entry.cell.live) return;
  // Without the first check: a delayed request purges a later tombstone at A and B, and C, which missed that tombstone,
  // brings its value back. Without the second: A and B promise ballot 4, purge the key with that promise, and accept Y
  // as a fast cell at ballot 3 together with C. Y is chosen, and the proposer of ballot 4 overwrites it.
  if (!sameBallot(entry.acceptedAt, m.ballot) || !isLower(entry.promised, m.lowWater)) return;
  acceptor.lowWater = maxLowWater(acceptor.lowWater, m.lowWater);
  acceptor.clock = Math.max(acceptor.clock, m.lowWater.round);
  acceptor.keys.delete(m.key);
  const purged: AcceptorEffect = { kind: 'purged', key: m.key };
  if (!acceptor.isDurable) effects.push(purged);
  else {
    const record: StoredRecord = { kind: 'purged', key: m.key, lowWater: acceptor.lowWater };
    effects.push({ kind: 'persist', record, then: [purged] });
  }
}

/** Creates the entry of a previously unknown key. If `cell` is null, the entry records only a promise. */
function createEntry(acceptor: Acceptor, promised: Ballot, at: Ballot, fast: boolean, cell: Cell | null): Entry {
  return {
    promised,
    acceptedAt: at,
    fast,
    cell,
    chosen: false,
    acceptedEpoch: cell === null ? 0 : acceptor.epoch,
    lowWaterBefore: acceptor.lowWater,
    seen: null,
  };
}

function take(acceptor: Acceptor, entry: Entry, promised: Ballot, acceptedAt: Ballot, fast: boolean, cell: Cell): void {
  entry.promised = promised;
  entry.acceptedAt = acceptedAt;
  entry.fast = fast;
  entry.cell = cell;
  entry.chosen = false;
  entry.acceptedEpoch = acceptor.epoch;
  // The observation of an earlier lifetime is no longer needed. If that lifetime returns, it is monitored again.
  if (entry.seen !== null && cell.live && isLower(entry.seen, cell.bind?.life ?? cell.created)) entry.seen = null;
}

function watch(key: Key, before: Cell | null, cell: Cell, effects: AcceptorEffect[]): void {
  const [life, now] = [before?.bind?.life, cell.bind?.life];
  if (life === now || (life !== undefined && now !== undefined && sameBallot(life, now))) return;
  effects.push({ kind: 'watch', key, cell, before: before?.bind ?? null });
}

function promise(acceptor: Acceptor, m: Prepare, entry: Entry, effects: AcceptorEffect[]): void {
  const { memberIndex: from, epoch, clock } = acceptor;
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, lowWaterBefore, seen } = entry;
  // An incomplete member never replies `taken`, even if it has inherited the fast cell (7.6, see `onPrepare`).
  const message: RegisterReply =
    fast && m.fast !== null && sameBallot(acceptedAt, m.fast.created) && acceptor.isComplete
      ? { kind: 'taken', from, epoch, ballot: m.ballot, clock }
      : {
          kind: 'promise',
          from,
          epoch,
          ballot: m.ballot,
          clock,
          acceptedAt,
          fast,
          cell,
          chosen,
          acceptedEpoch,
          lowWaterBefore,
          seen,
        };
  replyDurably(acceptor, m.key, entry, message, effects);
}

/** Refuses a ballot. A refusal promises nothing, so it needs no sync. */
function nack(acceptor: Acceptor, b: Ballot, promised: Ballot, effects: AcceptorEffect[]): void {
  const { memberIndex: from, epoch, clock, lowWater } = acceptor;
  effects.push({ kind: 'reply', message: { kind: 'nack', from, epoch, ballot: b, clock, promised, lowWater } });
}

function replyDurably(
  acceptor: Acceptor,
  key: Key,
  entry: Entry,
  message: RegisterReply,
  effects: AcceptorEffect[],
): void {
  const reply: AcceptorEffect = { kind: 'reply', message };
  if (acceptor.isDurable) effects.push({ kind: 'persist', record: { kind: 'entry', key, entry }, then: [reply] });
  else effects.push(reply);
}
