/**
 * The individual roles of Paxos: in-memory acceptors, their handlers, and the two phases of a proposer. They use the
 * store's own acceptor, without its network and its fast path. `servers.ts` serves the acceptors over TCP.
 *
 * The `acceptors` argument lists the reachable acceptors. A quorum is always a majority of all acceptors that were
 * started together.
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

/** The result of a phase that did not reach a quorum. */
export interface NotEnough {
  readonly ok: false;
  /** The highest ballot that a refusing acceptor has promised. A retry needs a higher one. */
  readonly highest: Ballot;
}

/** The result of phase 1. If `found` is not null, its value may already be chosen and must be proposed in phase 2. */
export type Phase1Result = { readonly ok: true; readonly found: { readonly value: unknown } | null } | NotEnough;
/** The result of phase 2. If `ok` is true, the value is chosen. */
export type Phase2Result = { readonly ok: true } | NotEnough;

/**
 * The state of a Paxos instance on one acceptor:
 *
 * - `nil`: the acceptor holds no value.
 * - `accepted`: it has accepted a value. `fast` is true if the value came with a Prepare, on the store's fast path.
 * - `committed`: it knows that the value is chosen.
 */
export type InstanceStatus =
  | { readonly kind: 'nil' }
  | { readonly kind: 'accepted'; readonly ballot: Ballot; readonly fast: boolean; readonly value: unknown }
  | { readonly kind: 'committed'; readonly ballot: Ballot; readonly value: unknown };

const ANSWERS: readonly string[] = ['promise', 'accepted', 'nack'];

/**
 * Creates a group of `count` empty acceptors in memory.
 *
 * ```ts
 * const acceptors = PaxosRoles.startAcceptors(3);
 * ```
 *
 * @throws `invalid_value` if `count` is not a positive integer
 */
export function startAcceptors(count: number): Acceptor[] {
  if (!Number.isInteger(count) || count < 1)
    throw refused(`cannot start ${count} acceptors: the count must be a positive integer`);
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
 * Creates a ballot. Ballots are ordered by `round` and then by `proposer`, a number that must be unique to each
 * proposer.
 *
 * ```ts
 * const ballot = PaxosRoles.ballotOf(1, 1);
 * ```
 */
export function ballotOf(round: number, proposer: number): Ballot {
  return { epoch: 1, round, proposer };
}

/**
 * Sends a Prepare to one acceptor. A `promise` reply reports the accepted value, if any, and commits the acceptor to
 * refusing lower ballots. A `nack` reply means that the ballot is too low.
 *
 * ```ts
 * const isPromised = PaxosRoles.prepare(acceptors[0], 'x', ballot).kind === 'promise';
 * ```
 */
export function prepare(acceptor: Acceptor, key: unknown, ballot: Ballot): Promised | Nack {
  return sendRequest(acceptor, { kind: 'prepare', epoch: ballot.epoch, key: encoded(key), ballot, fast: null }) as
    Promised | Nack;
}

/**
 * Sends an Accept to one acceptor. It replaces its value and replies `accepted`, or replies `nack` if it has promised a
 * higher ballot.
 *
 * ```ts
 * const isTaken = PaxosRoles.accept(acceptors[0], 'x', ballot, 'apple').kind === 'accepted';
 * ```
 */
export function accept(acceptor: Acceptor, key: unknown, ballot: Ballot, value: unknown): Accepted | Nack {
  const cell = makeCell({ live: true, value, bind: null }, null, ballot);
  return sendRequest(acceptor, { kind: 'accept', epoch: ballot.epoch, key: encoded(key), ballot, cell, next: null }) as
    Accepted | Nack;
}

/**
 * Runs phase 1: sends a Prepare to each acceptor, and succeeds if a quorum promises.
 *
 * ```ts
 * const mayPropose = PaxosRoles.phase1(acceptors, 'x', ballot).ok;
 * ```
 */
export function phase1(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot): Phase1Result {
  return phase1Result(
    acceptors.map((acceptor) => prepare(acceptor, key, ballot)),
    groupSizeOf(acceptors),
  );
}

/** Computes the result of phase 1 from the replies to a Prepare. */
export function phase1Result(replies: readonly (Promised | Nack)[], groupSize: number): Phase1Result {
  const promises = replies.filter((reply) => reply.kind === 'promise');
  if (promises.length < quorumSize(groupSize)) return notEnough(replies);
  const cell = choice(promises)?.cell ?? null;
  return { ok: true, found: cell?.live === true ? { value: cell.value } : null };
}

/**
 * Runs phase 2: sends an Accept to each acceptor. The value is chosen if a quorum accepts it.
 *
 * ```ts
 * const isChosen = PaxosRoles.phase2(acceptors, 'x', ballot, 'apple').ok;
 * ```
 */
export function phase2(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot, value: unknown): Phase2Result {
  return phase2Result(
    acceptors.map((acceptor) => accept(acceptor, key, ballot, value)),
    groupSizeOf(acceptors),
  );
}

/** Computes the result of phase 2 from the replies to an Accept. */
export function phase2Result(replies: readonly (Accepted | Nack)[], groupSize: number): Phase2Result {
  const count = replies.filter(({ kind }) => kind === 'accepted').length;
  return count >= quorumSize(groupSize) ? { ok: true } : notEnough(replies);
}

/** The result of a Paxos run. */
export interface Chosen {
  /** The chosen value. It is null if the run was a read and no value had been chosen. */
  readonly value: unknown;
  /** The ballot with which the run succeeded. */
  readonly ballot: Ballot;
}

/**
 * Runs both phases, and retries with higher ballots until they succeed. Returns the chosen value, which is `value`
 * unless phase 1 finds another one. Returns null if `acceptors` is smaller than a quorum.
 *
 * Pass null as `value` to read the key without proposing a value.
 *
 * ```ts
 * const chosen = PaxosRoles.runPaxos(acceptors, 'x', ballot, 'apple');
 * ```
 */
export function runPaxos(acceptors: readonly Acceptor[], key: unknown, ballot: Ballot, value: unknown): Chosen | null {
  if (acceptors.length < quorumSize(groupSizeOf(acceptors))) return null;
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
 * Informs the acceptors that the value accepted at `ballot` is chosen. Acceptors that hold another ballot ignore this.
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
 * Returns the state of a key on one acceptor: `nil`, `accepted` or `committed`.
 *
 * ```ts
 * const { kind } = PaxosRoles.statusOf(acceptors[0], 'x');
 * ```
 */
export function statusOf(acceptor: Acceptor, key: unknown): InstanceStatus {
  return entryStatus(acceptor.keys.get(encoded(key)));
}

/** Converts an acceptor's entry to a status. A deleted key is `nil`. */
export function entryStatus(entry: Pick<Entry, 'acceptedAt' | 'fast' | 'cell' | 'chosen'> | undefined): InstanceStatus {
  const cell: Cell = entry?.cell ?? EMPTY;
  if (entry === undefined || isZero(entry.acceptedAt) || !cell.live) return { kind: 'nil' };
  const { acceptedAt: ballot, fast, chosen } = entry;
  const { value } = cell;
  return chosen ? { kind: 'committed', ballot, value } : { kind: 'accepted', ballot, fast, value };
}

function sendRequest(acceptor: Acceptor, request: RegisterRequest): unknown {
  const effects: AcceptorEffect[] = [];
  stepAcceptor(acceptor, request, effects);
  for (const effect of effects) {
    if (effect.kind === 'reply' && ANSWERS.includes(effect.message.kind)) return effect.message;
  }
  throw refused('the acceptor ignored the request; create the ballot with ballotOf');
}

/** The number of acceptors that were started together. */
export function groupSizeOf([first]: readonly Acceptor[]): number {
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
