/**
 * One operation on one key, as the proposer holds it: what it wants, and how far its present attempt is.
 *
 * Members are counted by bits (bit i: place i in M), so a reply costs a few instructions and one member counts
 * once. Only attempt.ts and proposer.ts change the fields under "progress".
 */
import { ZERO } from './ballot.ts';
import { eraseChange, putChange, readChange } from './change.ts';
import { guarded } from './guard.ts';
import type { Change } from './change.ts';
import type { Offer, OperationKind, Outcome } from './decide.ts';
import type { Ballot, Cell, Config, Guard, Holding, Key, Lifetime, Promised } from './messages.ts';

/** `collecting`: answered, but it stays until all members have accepted its tombstone. */
export type Phase = 'new' | 'reading' | 'preparing' | 'accepting' | 'waiting' | 'collecting' | 'ended';

export interface Operation {
  readonly kind: OperationKind;
  readonly key: Key;
  readonly change: Change;
  /** The lifetime whose end is to erase the key. */
  readonly life: Ballot | null;
  /** When the caller stops waiting: Infinity for never. In the shell's monotonic milliseconds. */
  readonly deadlineMs: number;
  /** A read that skips the plain read and runs a classic attempt at once. */
  readonly startsClassic: boolean;
  /** The operation does not wait in the proposer's backlog. */
  readonly isUrgent: boolean;
  /** System time when it was asked for: what it ends keeps its guard for a time from then. */
  readonly systemMs: number;
  /** The shell's own: who waits for the answer. */
  readonly tag: unknown;

  // Progress
  phase: Phase;
  config: Config | null;
  /** Ballot of the present attempt, or id of the present plain read. */
  ballot: Ballot;
  attempts: number;
  offers: readonly Offer[];
  /** Its own change was handed to the transport at least once: it may take effect. */
  isExposed: boolean;
  /** This attempt offers an own change, with this result. */
  offer: Offer | null;
  fastCell: Cell | null;
  /** The members that promised for this ballot (or answered the plain read), and what they said. */
  answered: number;
  promises: readonly Promised[];
  states: readonly Holding[];
  okCount: number;
  /** Started with the Accept, at a ballot that was promised with the change before. */
  isPrepared: boolean;
  /** The members whose vote is not to be expected: nacked, or inactive in this epoch. */
  refused: number;
  /** How many members will never accept anything at this ballot: they refused it, or were not asked. */
  nackCount: number;
  /** Answers of members that stand at another epoch. Says only how long to wait: it may count a member twice. */
  elsewhereCount: number;
  accepted: number;
  /** What is being written, the ballot promised with it, and the answer once it is chosen. */
  cell: Cell | null;
  next: Ballot | null;
  outcome: Outcome | null;
  /** When the shell got it; only the shell looks at that. */
  sinceMs: number;
  sentAtMs: number;
  wakeAtMs: number;
}

export interface OperationSettings {
  readonly deadlineMs?: number;
  readonly startsClassic?: boolean;
  readonly isUrgent?: boolean | undefined;
  /** Of whatever may end a key that has a guard. */
  readonly systemMs?: number;
  readonly tag?: unknown;
}

/** Write-once put: the answer's result is the value that is there. */
export function createPut(
  key: Key,
  value: unknown,
  bind: Lifetime | null,
  settings: OperationSettings = {},
  guard: Guard | null = null,
): Operation {
  return createOperation('put', key, guarded(putChange(value, bind), guard), null, settings);
}

export function createChange(key: Key, change: Change, settings: OperationSettings = {}): Operation {
  return createOperation('change', key, change, null, settings);
}

/** The answer's cell is what was read: nothing is there when it is null or not live. */
export function createRead(key: Key, settings: OperationSettings = {}): Operation {
  return createOperation('read', key, readChange, null, settings);
}

/** Erases the key if a majority observed that its lifetime `life` has ended, else gives up. */
export function createErase(key: Key, life: Ballot, settings: OperationSettings = {}): Operation {
  return createOperation('erase', key, eraseChange(life), life, settings);
}

/** Writes a tombstone over what is not live; when all members accepted it the key is forgotten. */
export function createCollect(key: Key, settings: OperationSettings = {}): Operation {
  return createOperation('collect', key, readChange, null, settings);
}

/**
 * A classic read that gets all members to hold what is chosen, so that they know it: for what a proposer left
 * half-done.
 */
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
    refused: 0,
    nackCount: 0,
    elsewhereCount: 0,
    accepted: 0,
    cell: null,
    next: null,
    outcome: null,
    sinceMs: 0,
    sentAtMs: 0,
    wakeAtMs: Infinity,
  };
}

/** As new, for one that was answered and took no effect: the shell runs it once more. */
export function renewOperation(operation: Operation): void {
  operation.phase = 'new';
  operation.attempts = 0;
  operation.offers = NONE;
  operation.isExposed = false;
}

/** Makes ready for a new attempt, or plain read, at `b`. */
export function resetAttempt(operation: Operation, config: Config, b: Ballot, nowMs: number): void {
  operation.config = config;
  operation.ballot = b;
  operation.offer = null;
  operation.fastCell = null;
  operation.answered = 0;
  operation.promises = NONE;
  operation.states = NONE;
  operation.okCount = 0;
  operation.isPrepared = false;
  operation.refused = 0;
  operation.elsewhereCount = 0;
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
