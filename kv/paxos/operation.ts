/**
 * The proposer's state for one operation on one key: the request, and the progress of its current attempt.
 *
 * Sets of members are bit masks, in which bit i stands for the member with index i. This makes replies cheap to count,
 * and counts each member once. The fields under "Progress" belong to attempt.ts and proposer.ts.
 */
import { ZERO } from './ballot.ts';
import { eraseChange, putChange, readChange } from './change.ts';
import { withFencing } from './fencing.ts';
import type { Change } from './change.ts';
import type { Offer, OperationKind, Outcome } from './decide.ts';
import type { Ballot, Cell, Config, FencingRecord, Holding, Key, Lifetime, Promised } from './messages.ts';

/** An operation in `collecting` has been answered, but waits until all members have accepted its tombstone. */
export type Phase = 'new' | 'reading' | 'preparing' | 'accepting' | 'waiting' | 'collecting' | 'ended';

export interface Operation {
  readonly kind: OperationKind;
  readonly key: Key;
  readonly change: Change;
  /** For an erase, the lifetime that has ended. Otherwise null. */
  readonly life: Ballot | null;
  /** When the caller stops waiting, on the shell's monotonic clock. Infinity if there is no deadline. */
  readonly deadlineMs: number;
  /** Whether a read skips the plain read and starts with a Prepare. */
  readonly startsClassic: boolean;
  /** Whether the operation bypasses the proposer's backlog. */
  readonly isUrgent: boolean;
  /** The system time of the request. If the operation deletes a key, the fencing record is retained from then on. */
  readonly systemMs: number;
  /** Opaque to the protocol. The shell uses it to find the caller. */
  readonly tag: unknown;

  /** Whether the key probably does not exist, so that a change offers a fast cell (3.10). The shell sets it. */
  isKeyNew: boolean;

  // Progress
  phase: Phase;
  config: Config | null;
  /** The ballot of the current attempt, or the id of the current plain read. */
  ballot: Ballot;
  attempts: number;
  offers: readonly Offer[];
  /** Whether the operation's own change was sent at least once, and so may take effect. */
  isExposed: boolean;
  /** The own change that the current attempt offers, if any. `offers` has those of earlier attempts. */
  offer: Offer | null;
  fastCell: Cell | null;
  /** The members that promised this ballot or replied to the plain read. The next two fields hold their replies. */
  answered: number;
  promises: readonly Promised[];
  states: readonly Holding[];
  /** The number of members that accepted the fast cell. */
  okCount: number;
  /** Whether the attempt skipped the Prepare, because its ballot was promised with the previous change (3.16). */
  isPrepared: boolean;
  /**
   * Whether the offer is below a member's low-water mark, so that the operation may be `unknown` unless all refuse it.
   */
  isBelowMark: boolean;
  /** The members that sent a Nack or are inactive in this epoch. */
  refused: number;
  /** The number of members that will never accept anything at this ballot, because they refused or were not asked. */
  nackCount: number;
  /** The number of replies without a usable member index. It may count a member twice, so it only shortens waits. */
  unindexedCount: number;
  accepted: number;
  /**
   * The cell in the Accept. `next` is the ballot that is promised with it, and `outcome` the answer once it is chosen.
   */
  cell: Cell | null;
  next: Ballot | null;
  outcome: Outcome | null;
  /** When the shell received the operation. Only the shell uses this field. */
  sinceMs: number;
  sentAtMs: number;
  wakeAtMs: number;
}

export interface OperationSettings {
  readonly deadlineMs?: number;
  readonly startsClassic?: boolean;
  readonly isUrgent?: boolean | undefined;
  /** Required if the operation may delete a key that has a fencing record. */
  readonly systemMs?: number;
  readonly tag?: unknown;
}

/** Creates a write-once put. Its result is the value that the key has afterwards. */
export function createPut(
  key: Key,
  value: unknown,
  bind: Lifetime | null,
  settings: OperationSettings = {},
  fencing: FencingRecord | null = null,
): Operation {
  return createOperation('put', key, withFencing(putChange(value, bind), fencing), null, settings);
}

export function createChange(key: Key, change: Change, settings: OperationSettings = {}): Operation {
  return createOperation('change', key, change, null, settings);
}

/** Creates a read. The key has no value if the cell of the outcome is null or a tombstone. */
export function createRead(key: Key, settings: OperationSettings = {}): Operation {
  return createOperation('read', key, readChange, null, settings);
}

/** Creates an erase, which ends as `gave_up` unless a quorum has observed the end of the lifetime `life`. */
export function createErase(key: Key, life: Ballot, settings: OperationSettings = {}): Operation {
  return createOperation('erase', key, eraseChange(life), life, settings);
}

/** Creates a garbage collection. It writes a tombstone to a key without a value, and then purges the key (6.1). */
export function createCollect(key: Key, settings: OperationSettings = {}): Operation {
  return createOperation('collect', key, readChange, null, settings);
}

/** Creates a classic read that writes the chosen cell back to all members. It finishes an abandoned write (6.4). */
export function createSettle(key: Key, settings: OperationSettings = {}): Operation {
  return createOperation('settle', key, readChange, null, settings);
}
const NONE: readonly never[] = [];

function createOperation(
  kind: OperationKind,
  key: Key,
  change: Change,
  life: Ballot | null,
  settings: OperationSettings,
): Operation {
  return {
    kind,
    key,
    change,
    life,
    deadlineMs: settings.deadlineMs ?? Infinity,
    startsClassic: settings.startsClassic ?? false,
    isUrgent: settings.isUrgent ?? false,
    systemMs: settings.systemMs ?? 0,
    tag: settings.tag,
    isKeyNew: false,
    phase: 'new',
    config: null,
    ballot: ZERO,
    attempts: 0,
    offers: NONE,
    isExposed: false,
    offer: null,
    fastCell: null,
    answered: 0,
    promises: NONE,
    states: NONE,
    okCount: 0,
    isPrepared: false,
    isBelowMark: false,
    refused: 0,
    nackCount: 0,
    unindexedCount: 0,
    accepted: 0,
    cell: null,
    next: null,
    outcome: null,
    sinceMs: 0,
    sentAtMs: 0,
    wakeAtMs: Infinity,
  };
}

/** Resets an operation that was answered without taking effect, so that the shell can run it again. */
export function renewOperation(operation: Operation): void {
  operation.phase = 'new';
  operation.attempts = 0;
  operation.offers = NONE;
  operation.isExposed = false;
}

/** Clears the state of the previous attempt, for a new attempt or plain read at ballot `b`. */
export function resetAttempt(operation: Operation, config: Config, b: Ballot, nowMs: number): void {
  operation.config = config;
  operation.ballot = b;
  operation.offer = null;
  operation.fastCell = null;
  operation.answered = 0;
  operation.promises = NONE;
  operation.states = NONE;
  operation.okCount = 0;
  operation.isPrepared = operation.isBelowMark = false;
  operation.refused = 0;
  operation.unindexedCount = 0;
  operation.accepted = 0;
  operation.cell = null;
  operation.next = null;
  operation.outcome = null;
  operation.sentAtMs = nowMs;
}

export function countBits(mask: number): number {
  let count = 0;
  for (let rest = mask; rest !== 0; rest &= rest - 1) count += 1;
  return count;
}
