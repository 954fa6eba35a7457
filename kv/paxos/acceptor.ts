/**
 * One member's acceptor for all keys: a table, and one step per request (PROTOCOL.md, 3.1 to 3.5).
 *
 * - The epoch is checked before every rule; a member that is not active neither votes nor refuses.
 * - What is promised, `floor`, `clock` and `epoch` never go down; nothing is accepted above the promise; a fast value
 *   is never taken over an acceptance.
 * - A durable acceptor's promise, acceptance or forgetting leaves only inside the `then` of a `persist`: the
 *   shell performs `then` when the record is synced. It encodes the record before the next step, as the entry
 *   in it is the live one.
 * - A `watch` asks the shell to monitor what the cell is bound to, and to report the end with `observe`
 *   (lifetimes.ts). Something that has ended already is reported at once.
 */
import { isLower, isZero, maxBallot, maxFloor, sameBallot, ZERO } from './ballot.ts';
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
  Forget,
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
  /** Place of `me` in the configuration's M, or -1. */
  place: number;
  epoch: number;
  /** It votes in this epoch. */
  active: boolean;
  /** It has finished every state transfer that the configuration requires (transfer.ts). */
  isComplete: boolean;
  floor: Ballot;
  clock: number;
  readonly keys: Entries;
}

/** What a durable member must have stored. `entry` null: the key is dropped, together with the raised floor. */
export type StoredRecord =
  | { readonly kind: 'entry'; readonly key: Key; readonly entry: Entry }
  | { readonly kind: 'forgotten'; readonly key: Key; readonly floor: Ballot };

export type AcceptorEffect =
  | { readonly kind: 'reply'; readonly message: RegisterReply }
  | { readonly kind: 'persist'; readonly record: StoredRecord; readonly then: readonly AcceptorEffect[] }
  /** Monitor what this cell depends on, instead of what the key's cell before depended on (none: not bound). */
  | { readonly kind: 'watch'; readonly key: Key; readonly cell: Cell; readonly before: Bind | null }
  /** For the learner: this cell is known to be chosen at `acceptedAt`. */
  | { readonly kind: 'learned'; readonly key: Key; readonly acceptedAt: Ballot; readonly cell: Cell }
  /** For the learner and for watches: the key is not in the table any more. */
  | { readonly kind: 'forgotten'; readonly key: Key }
  /** Ask this node's proposer to erase the key if it still has that lifetime, after the delay of lifetimes.ts. */
  | { readonly kind: 'eraseSoon'; readonly key: Key; readonly life: Ballot };

/** A blank acceptor: it knows no configuration and does not vote before it has adopted one. */
export function createAcceptor(me: Member, isDurable: boolean, keys: Entries = new PlainEntries()): Acceptor {
  return {
    me,
    isDurable,
    config: null,
    place: -1,
    epoch: 0,
    active: false,
    isComplete: false,
    floor: ZERO,
    clock: 0,
    keys,
  };
}

/** Handles one request. What is to be done, the reply included, is appended to `effects`. */
export function stepAcceptor(acceptor: Acceptor, message: RegisterRequest, effects: AcceptorEffect[]): void {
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
    case 'forget':
      onForget(acceptor, message, effects);
      break;
  }
}

function refuse(acceptor: Acceptor, message: RegisterRequest, effects: AcceptorEffect[]): void {
  if (message.kind === 'chosen' || message.kind === 'forget') return;
  const { place: from, epoch, clock, config } = acceptor;
  const b = message.ballot;
  if (message.epoch > epoch)
    effects.push({ kind: 'reply', message: { kind: 'behind', from, epoch, ballot: b, clock } });
  else if (message.epoch < epoch && config !== null)
    effects.push({ kind: 'reply', message: { kind: 'oldEpoch', from, epoch, ballot: b, clock, config } });
  else effects.push({ kind: 'reply', message: { kind: 'inactive', from, epoch, ballot: b, clock } });
}

function onPrepare(acceptor: Acceptor, m: Prepare, effects: AcceptorEffect[]): void {
  if (m.ballot.round > acceptor.clock) acceptor.clock = m.ballot.round;
  // A removed member alone has accepted Z, all remaining members take Y fast, and a state transfer then puts Z over Y.
  const fast = acceptor.isComplete ? m.fast : null;
  const known = acceptor.keys.get(m.key);
  if (known === undefined) {
    if (m.ballot.round < acceptor.floor.round) return nack(acceptor, m.ballot, acceptor.floor, effects);
    const entry = createEntry(acceptor, m.ballot, fast === null ? ZERO : m.ballot, fast !== null, fast);
    acceptor.keys.set(m.key, entry);
    if (fast !== null) watch(m.key, null, fast, effects);
    return promise(acceptor, m, entry, effects);
  }
  if (isLower(m.ballot, known.promised) || m.ballot.round < lowestRound(known, m))
    return nack(acceptor, m.ballot, known.promised, effects);
  // Only promised so far, and for less: a fast value is still fine. Over an acceptance never.
  if (fast !== null && isZero(known.acceptedAt) && isLower(known.promised, m.ballot)) {
    take(acceptor, known, m.ballot, m.ballot, true, fast);
    watch(m.key, null, fast, effects);
    return promise(acceptor, m, known, effects);
  }
  known.promised = m.ballot;
  promise(acceptor, m, known, effects);
}

/**
 * Versions are rounds, and must increase (3.18). A higher ballot is not enough for that: it may be of a later epoch
 * with a lower round, or of another proposer with the same round. A put never changes a fast cell, so two puts that
 * collide may share a round. Otherwise they would refuse each other, and both would have to start again.
 */
function lowestRound({ acceptedAt, fast, floorBefore }: Entry, m: Prepare): number {
  return Math.max(floorBefore.round, acceptedAt.round + (fast && m.fast !== null ? 0 : 1));
}

function onAccept(acceptor: Acceptor, m: Accept, effects: AcceptorEffect[]): void {
  const promised = m.next ?? m.ballot;
  if (promised.round > acceptor.clock) acceptor.clock = promised.round;
  let entry = acceptor.keys.get(m.key);
  if (entry === undefined) {
    if (isLower(m.ballot, acceptor.floor)) return nack(acceptor, m.ballot, acceptor.floor, effects);
    entry = createEntry(acceptor, promised, m.ballot, false, m.cell);
    acceptor.keys.set(m.key, entry);
    watch(m.key, null, m.cell, effects);
  } else if (holdsAlready(acceptor, entry, m.ballot)) {
    entry.acceptedEpoch = acceptor.epoch;
    entry.promised = maxBallot(entry.promised, promised);
  } else {
    if (isLower(m.ballot, entry.promised)) return nack(acceptor, m.ballot, entry.promised, effects);
    const before = entry.cell;
    take(acceptor, entry, maxBallot(entry.promised, promised), m.ballot, false, m.cell);
    watch(m.key, before, m.cell, effects);
  }
  const { place: from, epoch, clock } = acceptor;
  replyDurably(acceptor, m.key, entry, { kind: 'accepted', from, epoch, ballot: m.ballot, clock }, effects);
}

/**
 * Whether an Accept repeats what the entry holds, from an earlier copy of the message or from a state transfer.
 *
 * An inherited cell must not pass a higher promise: the member promises P and reports nothing, a transfer brings the
 * cell of a lower ballot B, and the late Accept of B would then make it chosen although the proposer of P missed it.
 */
function holdsAlready(acceptor: Acceptor, entry: Entry, ballot: Ballot): boolean {
  if (entry.fast || !sameBallot(entry.acceptedAt, ballot)) return false;
  return entry.chosen || entry.acceptedEpoch === acceptor.epoch || !isLower(ballot, entry.promised);
}

function onRead(acceptor: Acceptor, m: Read, effects: AcceptorEffect[]): void {
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore } = acceptor.keys.get(m.key) ?? {
    ...NOTHING_HELD,
    floorBefore: acceptor.floor,
  };
  const { place: from, epoch, clock } = acceptor;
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
      floorBefore,
    },
  });
}

function onChosen(acceptor: Acceptor, m: Chosen, effects: AcceptorEffect[]): void {
  const entry = acceptor.keys.get(m.key);
  if (entry === undefined || entry.fast !== m.fast || !sameBallot(entry.acceptedAt, m.ballot) || entry.chosen) return;
  entry.chosen = true;
  effects.push({ kind: 'learned', key: m.key, acceptedAt: entry.acceptedAt, cell: entry.cell as Cell });
}

/** Drops exactly the tombstone that all members accepted, unless anything newer was promised since. */
function onForget(acceptor: Acceptor, m: Forget, effects: AcceptorEffect[]): void {
  // A state transfer reads X from another member, X is erased and purged here, and the transfer then brings X back.
  if (!acceptor.isComplete) return;
  const entry = acceptor.keys.get(m.key);
  if (entry === undefined || entry.fast || entry.cell === null || entry.cell.live) return;
  if (!sameBallot(entry.acceptedAt, m.ballot) || !sameBallot(entry.promised, entry.acceptedAt)) return;
  acceptor.floor = maxFloor(acceptor.floor, m.floor);
  acceptor.clock = Math.max(acceptor.clock, m.floor.round);
  acceptor.keys.delete(m.key);
  const forgotten: AcceptorEffect = { kind: 'forgotten', key: m.key };
  if (!acceptor.isDurable) effects.push(forgotten);
  else {
    const record: StoredRecord = { kind: 'forgotten', key: m.key, floor: acceptor.floor };
    effects.push({ kind: 'persist', record, then: [forgotten] });
  }
}

/** Without a cell it has only promised. */
function createEntry(acceptor: Acceptor, promised: Ballot, at: Ballot, fast: boolean, cell: Cell | null): Entry {
  return {
    promised,
    acceptedAt: at,
    fast,
    cell,
    chosen: false,
    acceptedEpoch: cell === null ? 0 : acceptor.epoch,
    floorBefore: acceptor.floor,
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
  // The observation of an earlier lifetime is no longer needed. If that lifetime comes back, it is watched again.
  if (entry.seen !== null && cell.live && isLower(entry.seen, cell.bind?.life ?? cell.created)) entry.seen = null;
}

function watch(key: Key, before: Cell | null, cell: Cell, effects: AcceptorEffect[]): void {
  const [life, now] = [before?.bind?.life, cell.bind?.life];
  if (life === now || (life !== undefined && now !== undefined && sameBallot(life, now))) return;
  effects.push({ kind: 'watch', key, cell, before: before?.bind ?? null });
}

function promise(acceptor: Acceptor, m: Prepare, entry: Entry, effects: AcceptorEffect[]): void {
  const { place: from, epoch, clock } = acceptor;
  const { acceptedAt, fast, cell, chosen, acceptedEpoch, floorBefore, seen } = entry;
  // A fast cell that was inherited must not count as taken before the state transfer is over either (see `onPrepare`).
  const message: RegisterReply =
    fast && sameBallot(acceptedAt, m.ballot) && acceptor.isComplete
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
          floorBefore,
          seen,
        };
  replyDurably(acceptor, m.key, entry, message, effects);
}

/** A refusal promises nothing, so it needs no sync. */
function nack(acceptor: Acceptor, b: Ballot, promised: Ballot, effects: AcceptorEffect[]): void {
  const { place: from, epoch, clock, floor } = acceptor;
  effects.push({ kind: 'reply', message: { kind: 'nack', from, epoch, ballot: b, clock, promised, floor } });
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
