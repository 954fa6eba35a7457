/**
 * Decides when a change has lost its key so often that its Prepare asks for a reservation (PROTOCOL.md, 3.17). A change
 * loses in two ways: its attempts are refused, or it is a compare-and-set that its caller repeats after each conflict.
 */
import { KeyMap } from '../../key-map.ts';
import { versionOf } from '../../paxos/change.ts';
import type { Outcome } from '../../paxos/decide.ts';
import type { Prepare } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import { RESERVATION_MS_MAX } from '../wire.ts';

type Reservation = NonNullable<Prepare['reservation']>;

/** Consecutive changes of a key that wrote nothing, and that each found a newer version than the one before. */
interface Conflicts {
  readonly count: number;
  readonly version: number;
  readonly sinceMs: number;
  readonly lastMs: number;
  readonly tookMs: number;
}

/** Proposers that are equally fast usually win within this many attempts, and a reservation would only delay them. */
const ATTEMPTS_WITHOUT_RESERVATION = 3;
const CONFLICTS_WITHOUT_RESERVATION = 2;
/** A change that starts later than this after a conflict is not its retry. */
const RETRY_WITHIN_MS = 100;
/** The time that a proposer and its caller need between a reply and their next request. */
const SPARE_MS = 4;
/** Versions must grow more slowly than the clock that seeds a new store, which counts 1,000 per millisecond. */
const SKIPPED_ROUNDS_PER_MS = 16;
const SKIPPED_ROUNDS_MAX = 1024;
const KEYS_MAX = 1024;

/** The urgent changes are those of leases, whose renewals must never wait for a reservation. */
const mayReserve = ({ kind, isUrgent }: Operation): boolean => kind === 'change' && !isUrgent;

/** Whether the next attempt of an operation that has just lost one asks for a reservation. */
export function reservesNext(operation: Operation): boolean {
  return mayReserve(operation) && operation.attempts >= ATTEMPTS_WITHOUT_RESERVATION;
}

export class Starvation {
  readonly #conflicts = new KeyMap<Conflicts>();
  #skippedMs = -Infinity;

  /** Only a Prepare that is promised reserves the key, so its ballot must exceed those that others use meanwhile. */
  roundsToSkip(nowMs: number): number {
    const rounds = Math.min(SKIPPED_ROUNDS_MAX, Math.floor((nowMs - this.#skippedMs) * SKIPPED_ROUNDS_PER_MS));
    this.#skippedMs = nowMs;
    return rounds;
  }

  onAnswer(operation: Operation, outcome: Outcome, nowMs: number): void {
    const { kind, key, offer, fastCell, sinceMs, sentAtMs } = operation;
    if (kind !== 'change') return;
    const before = this.#conflictsBefore(operation);
    this.#conflicts.delete(key);
    if (outcome.kind !== 'ok' || offer !== null || fastCell !== null) return;
    const version = versionOf(outcome.cell);
    if (this.#conflicts.size >= KEYS_MAX) this.#conflicts.clear();
    // A caller that repeats a change although the key stays the same is not losing to anyone.
    const run = before?.version === version ? undefined : before;
    const [count, tookMs] = [(run?.count ?? 0) + 1, nowMs - sentAtMs];
    this.#conflicts.set(key, { count, version, sinceMs: run?.sinceMs ?? sinceMs, lastMs: nowMs, tookMs });
  }

  /** `attemptMs` estimates how long the operation needs from its Prepare to the reply. */
  reservationFor(operation: Operation, attemptMs: number, nowMs: number): Reservation | null {
    if (!mayReserve(operation)) return null;
    const conflicts = this.#conflictsBefore(operation);
    const isStarved = (conflicts?.count ?? 0) >= CONFLICTS_WITHOUT_RESERVATION;
    if (!isStarved && operation.attempts <= ATTEMPTS_WITHOUT_RESERVATION) return null;
    const neededMs = 2 * Math.max(attemptMs, conflicts?.tookMs ?? 0) + SPARE_MS;
    const waitedMs = Math.ceil(nowMs - (conflicts ?? operation).sinceMs);
    return { waitedMs, forMs: Math.min(RESERVATION_MS_MAX, Math.ceil(neededMs)) };
  }

  #conflictsBefore({ key, sinceMs }: Operation): Conflicts | undefined {
    const conflicts = this.#conflicts.get(key);
    return conflicts !== undefined && sinceMs - conflicts.lastMs < RETRY_WITHIN_MS ? conflicts : undefined;
  }
}
