/**
 * The roles of Paxos one by one, for tests, teaching and tools: acceptors in memory, their handlers, the two phases of
 * a proposer, and both together. They are the very steps that the store runs, without its network and without its fast
 * path.
 *
 * `acceptors` are those in reach. A phase needs more than half of all that were started together; what they hold
 * decides, not who calls. Acceptors can be served on ports too (`servers.ts`).
 */
import { createAcceptor, stepAcceptor, type Acceptor, type AcceptorEffect } from '../../paxos/acceptor.ts';
import { isLower, isZero, maxBallot, ZERO } from '../../paxos/ballot.ts';
import { EMPTY, makeCell } from '../../paxos/change.ts';
import { choice, quorumSize } from '../../paxos/quorum.ts';
import { adopt } from '../../paxos/transfer.ts';
import type { Accepted, Ballot, Cell, Config, Entry, Nack, Promised, RegisterRequest } from '../../paxos/messages.ts';
import { encodeKey } from '../../key.ts';
import { StoreError } from '../../errors.ts';

export type { Acceptor, Accepted, Ballot, Nack, Promised };

/** Fewer than a quorum agreed: `highest` is the highest ballot that one of them has promised, to be raised above. */
export interface NotEnough {
  readonly ok: false;
  readonly highest: Ballot;
}

/** `found`: the value that has to be proposed, when one may be chosen already. */
export type Phase1Result = { readonly ok: true; readonly found: { readonly value: unknown } | null } | NotEnough;
export type Phase2Result = { readonly ok: true } | NotEnough;

/**
 * What one replica knows of an instance: nothing, a value taken from its proposer at once (`fast`) or by ballot, or
 * that it is chosen.
 */
export type InstanceStatus =
  | { readonly kind: 'nil' }
  | { readonly kind: 'accepted'; readonly ballot: Ballot; readonly fast: boolean; readonly value: unknown }
  | { readonly kind: 'committed'; readonly ballot: Ballot; readonly value: unknown };

const ANSWERS: readonly string[] = ['promise', 'accepted', 'nack'];

/**
 * So many acceptors that vote together, with nothing in them.
 *
 * ```ts
 * const acceptors = PaxosRoles.startAcceptors(3);
 * ```
 *
 * @throws `invalid_value`
 */
export function startAcceptors(count: number): Acceptor[] {
  if (!Number.isInteger(count) || count < 1)
    throw refused(`cannot start ${count} acceptors: give a whole number from 1`);
  const members = Array.from({ length: count }, (_, i) => ({ name: `acceptor${i + 1}`, id: `${i + 1}` }));
  const config: Config = {
    cluster: 'roles',
    epoch: 1,
    size: count,
    members,
    syncEpoch: 1,
    resetEpoch: 0,
    firstRound: 0,
    prev: null,
  };
  return members.map((me) => {
    const acceptor = createAcceptor(me, false);
    adopt(acceptor, config, 1);
    return acceptor;
  });
}

/**
 * A proposer's ballot: `round` is compared first. No two proposers may have the same number.
 *
 * ```ts
 * const ballot = PaxosRoles.ballotOf(1, 1);
 * ```
 */
export function ballotOf(round: number, proposer: number): Ballot {
  return { epoch: 1, round, proposer };
}

/**
 * The acceptor's answer to Prepare: it promises to take nothing lower any more, and says what it has accepted; or it
 * refuses.
 *
 * ```ts
 * const isPromised = PaxosRoles.prepare(acceptors[0], 'x', ballot).kind === 'promise';
 * ```
 */
export function prepare(acceptor: Acceptor, key: unknown, ballot: Ballot): Promised | Nack {
  return ask(acceptor, { kind: 'prepare', epoch: ballot.epoch, key: encoded(key), ballot, fast: null }) as
    Promised | Nack;
}

/**
 * The acceptor's answer to Accept: it takes the value over what it had, unless it has promised a higher ballot.
 *
 * ```ts
 * const isTaken = PaxosRoles.accept(acceptors[0], 'x', ballot, 'apple').kind === 'accepted';
 * ```
 */
export function accept(acceptor: Acceptor, key: unknown, ballot: Ballot, value: unknown): Accepted | Nack {
  const cell = makeCell({ live: true, value, bind: null }, null, ballot);
  return ask(acceptor, { kind: 'accept', epoch: ballot.epoch, key: encoded(key), ballot, cell, next: null }) as
    Accepted | Nack;
}

/**
 * Prepare with all of them.
 *
 * ```ts
 * const mayPropose = PaxosRoles.phase1(acceptors, 'x', ballot).ok;
 * ```
 */
export function phase1(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot): Phase1Result {
  return judgePromises(
    acceptors.map((acceptor) => prepare(acceptor, key, ballot)),
    seatsOf(acceptors),
  );
}

/** What the answers to a Prepare allow. */
export function judgePromises(replies: readonly (Promised | Nack)[], seats: number): Phase1Result {
  const promises = replies.filter((reply) => reply.kind === 'promise');
  if (promises.length < quorumSize(seats)) return notEnough(replies);
  const cell = choice(promises)?.cell ?? null;
  return { ok: true, found: cell?.live === true ? { value: cell.value } : null };
}

/**
 * Accept with all of them. After it the value is chosen.
 *
 * ```ts
 * const isChosen = PaxosRoles.phase2(acceptors, 'x', ballot, 'apple').ok;
 * ```
 */
export function phase2(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot, value: unknown): Phase2Result {
  return judgeAccepts(
    acceptors.map((acceptor) => accept(acceptor, key, ballot, value)),
    seatsOf(acceptors),
  );
}

/** What the answers to an Accept say. */
export function judgeAccepts(replies: readonly (Accepted | Nack)[], seats: number): Phase2Result {
  const count = replies.filter(({ kind }) => kind === 'accepted').length;
  return count >= quorumSize(seats) ? { ok: true } : notEnough(replies);
}

/** What a run of Paxos came to; `value` null: nothing is chosen, and nothing was to be. */
export interface Chosen {
  readonly value: unknown;
  readonly ballot: Ballot;
}

/**
 * Both phases, with higher ballots of the same proposer when others have promised higher ones: the value that is
 * chosen, the own one if none was. With null for a value it is a read, which chooses nothing where nothing was. Null
 * when fewer than a quorum are in reach.
 *
 * ```ts
 * const chosen = PaxosRoles.runPaxos(acceptors, 'x', ballot, 'apple');
 * ```
 */
export function runPaxos(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot, value: unknown): Chosen | null {
  if (acceptors.length < quorumSize(seatsOf(acceptors))) return null;
  for (let own = ballot; ;) {
    const first = phase1(acceptors, key, own);
    const chosen = first.ok && first.found !== null ? first.found.value : value;
    if (first.ok && chosen === null) return { value: null, ballot: own };
    const second = first.ok ? phase2(acceptors, key, own, chosen) : first;
    if (second.ok) return { value: chosen, ballot: own };
    own = { ...own, round: second.highest.round + 1 };
  }
}

/**
 * Tells them that the value accepted at this ballot is chosen; whoever has another one is not changed by it.
 *
 * ```ts
 * PaxosRoles.commit(acceptors, 'x', ballot);
 * ```
 */
export function commit(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot): void {
  for (const acceptor of acceptors) {
    stepAcceptor(acceptor, { kind: 'chosen', epoch: ballot.epoch, key: encoded(key), ballot, fast: false }, []);
  }
}

/**
 * What the acceptor holds for the key: nothing, a value that it has accepted, or one that it knows to be chosen.
 *
 * ```ts
 * const { kind } = PaxosRoles.statusOf(acceptors[0], 'x');
 * ```
 */
export function statusOf(acceptor: Acceptor, key: unknown): InstanceStatus {
  return entryStatus(acceptor.keys.get(encoded(key)));
}

/** A key that is erased is an instance without a value. */
export function entryStatus(entry: Pick<Entry, 'acceptedAt' | 'fast' | 'cell' | 'chosen'> | undefined): InstanceStatus {
  const cell: Cell = entry?.cell ?? EMPTY;
  if (entry === undefined || isZero(entry.acceptedAt) || !cell.live) return { kind: 'nil' };
  const { acceptedAt: ballot, fast, chosen } = entry;
  const { value } = cell;
  return chosen ? { kind: 'committed', ballot, value } : { kind: 'accepted', ballot, fast, value };
}

function ask(acceptor: Acceptor, request: RegisterRequest): unknown {
  const effects: AcceptorEffect[] = [];
  stepAcceptor(acceptor, request, effects);
  for (const effect of effects) {
    if (effect.kind === 'reply' && ANSWERS.includes(effect.message.kind)) return effect.message;
  }
  throw refused('the acceptor did not answer: its ballot must be of ballotOf');
}

/** How many acceptors were started together. */
export function seatsOf([first]: readonly Acceptor[]): number {
  return first?.config?.size ?? Infinity;
}

function notEnough(replies: readonly (Promised | Accepted | Nack)[]): NotEnough {
  let highest = ZERO;
  for (const reply of replies) {
    if (reply.kind === 'nack' && isLower(highest, reply.promised)) highest = maxBallot(highest, reply.promised);
  }
  return { ok: false, highest };
}

function encoded(key: unknown): string {
  const checked = encodeKey(key);
  if (!checked.ok) throw refused(checked.message);
  return checked.value;
}

function refused(message: string): StoreError {
  return new StoreError('invalid_value', 'not-applied', message);
}
