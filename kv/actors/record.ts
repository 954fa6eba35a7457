/** The head of one actor: its owner, state, timers and recent results, and the roots of its rows. */
import { isTuple, type Pid } from '../../runtime/index.ts';
import { canonicalKey, tuple2 } from '../../runtime/internal.ts';
import {
  bytesOf,
  prefixOf,
  registerKey,
  selectorOf,
  termIn,
  type RegisterKey,
  type RegisterState,
} from '../backends/registers.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { ORDERED_BYTES_MAX, rangeOfPrefix, sortPrefixOf, type KeyRange } from '../order.ts';
import type { Position, Serial, Wakeup } from './addresses.ts';
import type { FieldPath } from './fields.ts';
import { idOf, type Outgoing } from './entry.ts';
import { ResultLog, SESSION_MS, type StoredResults } from './results.ts';
import { KEYS } from './rows/ledger.ts';
import type { Pages } from './rows/pages.ts';
import { Rows, type StoredRows } from './rows/rows.ts';

export interface ActorTimer {
  readonly name: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  /** The system time of the next run. */
  readonly dueMs: number;
  /** The system time of the first run, which identifies the timer across retries. */
  readonly firstDueMs: number;
  readonly failures: number;
}

/** What the class that wrote a state knew about it. */
export interface StateLayout {
  /** The `stateVersion` of that class. */
  readonly version: number;
  /** The fields of an initial state that the actor has deleted. Other missing fields belong to a later class. */
  readonly deleted: readonly FieldPath[];
  /** The top-level fields that `onActivate` has migrated away. A class that needs one of them is outdated. */
  readonly replaced: readonly string[];
}

/** No committed tree has a page between `after` and `epoch`, but a late write of a former owner may create one. */
export type Unswept = readonly [after: Serial | null, epoch: number, dueMs: number];

/** What an activation must know without reading a row. All times are system times. */
export interface Notes {
  /** The wake-up register that exists for the actor. */
  wakeup?: Wakeup;
  /** The register that shows that the actor has parked messages. */
  parkedMark?: readonly [serial: Serial, isBlocked: boolean];
  /** No committed tree has a later page. */
  lastPage?: Serial;
  /** The takeovers whose second sweep is still to come, oldest first. */
  unswept?: readonly Unswept[];
  /** Set while garbage or an outbox may be left, so that the actor is woken after a crash. */
  choresMs?: number;
  /** When to remove the idempotency keys and events that have expired. */
  expiresMs?: number;
  /** When the failed message runs again. */
  retryMs?: number;
  /** No delayed message is due before this time. */
  delayedMs?: number;
  /** No task is due before this time. */
  tasksMs?: number;
  tasks?: number;
  parked?: number;
  /** A parked message holds up the later ones. */
  isBlocked?: true;
  /** The failed message has waited for a deploy for so long that it is reported like a parked one. */
  isOverdue?: true;
  /** The time in the position of the actor's latest entry. */
  sentMs?: number;
  /** Changes whenever a receiver may have missed a notice (mail/courier.ts). */
  doubt?: string;
  /** The repairs that were made while the actor slept. Its next host logs them. */
  repairs?: readonly (readonly [action: string, by: string])[];
  /** The digest of the event log, the number of its oldest event, and the number of its next one. */
  events?: readonly [digest: string, first: number, next: number];
}

/** The number of messages that the actor has taken from an entry that may still exist. */
export type Taken = readonly [position: Position, count: number];
export const ALL_TAKEN = -1;

export interface StoredActor {
  /** The host that may run the actor for as long as it is a member. It is null while the actor sleeps. */
  readonly owner: Pid | null;
  /** The encoded state, or null for the initial state of the class. */
  readonly state: string | null;
  /** Missing without a state, and in records of format 1. */
  readonly layout?: StateLayout | undefined;
  readonly timers: readonly ActorTimer[];
  readonly results: StoredResults;
  /** The system time at which a register that holds nothing but results is deleted. */
  readonly purgeMs: number | null;
  /** The following fields are missing if they would be empty. */
  readonly rows?: StoredRows;
  readonly ledger?: StoredRows;
  readonly taken?: readonly Taken[];
  readonly notes?: Readonly<Notes>;
}

export const HEADS = '$actor';
export const ACTOR_PREFIX: RegisterKey = prefixOf(HEADS);

export const KEY_LENGTH_MAX = 1024;

export function isActorKey(key: unknown): boolean {
  return typeof key === 'string' && key.length <= KEY_LENGTH_MAX;
}

/** @throws `invalid_value` */
export function assertActorKey(operation: string, key: string): void {
  assertArgument(
    operation,
    'key',
    isActorKey(key),
    `a string of up to ${KEY_LENGTH_MAX} characters, such as String(id)`,
  );
}

/** @throws `invalid_value` */
export function actorKey(type: string, key: string): RegisterKey {
  return registerKey(type, HEADS, type, key);
}

/** The actors of a type whose keys begin with the prefix. For a very long prefix, it contains others too. */
export function actorRange(type: string, prefix = ''): KeyRange {
  const ofKey = prefix === '' ? '' : sortPrefixOf({ kind: 'prefix', prefix: canonicalKey(prefix) });
  return rangeOfPrefix((sortPrefixOf(selectorOf(HEADS, type)) + ofKey).slice(0, ORDERED_BYTES_MAX));
}

/**
 * A register holds `{1, record}` if the actor exists and `{0, record}` otherwise, so a listing needs only its first
 * bytes. In format 1 it holds just the record.
 */
const EXISTING_HEAD = 'h\x02a\x01';
const NOT_EXISTING_HEAD = 'h\x02a\0';
export const HEAD_BYTES: number = EXISTING_HEAD.length;

export function encodeActor(stored: StoredActor): string {
  return bytesOf(tuple2(Number(exists(stored)), stored));
}

export function actorIn(register: Pick<RegisterState, 'bytes'>): StoredActor | null {
  const term = termIn(register);
  return (isTuple(term) ? term[1] : term) as StoredActor | null;
}

/** What `exists` returns for the record that begins with these bytes, or null if the whole record is needed. */
export function existsByHead(head: string): boolean | null {
  return head.startsWith(EXISTING_HEAD) || (head.startsWith(NOT_EXISTING_HEAD) ? false : null);
}

/** Whether the actor has been changed since it was created or destroyed. */
export function exists({ state, timers }: Pick<StoredActor, 'state' | 'timers'>): boolean {
  return state !== null || timers.length > 0;
}

/** A state that was stored without a version has version 1. */
export function stateVersionOf({ layout }: Pick<StoredActor, 'layout'>): number {
  return layout?.version ?? 1;
}

/** An actor that has never had a page is not woken for a sweep, so its takeover stays cheap. */
export function sweepMsOf({ lastPage, unswept }: Readonly<Notes>): number | undefined {
  return lastPage && unswept?.[0]?.[2];
}

/**
 * When the actor must be woken next, or Infinity. An active actor is already doing the work that is due, so it needs a
 * wake-up for that only at `recoveryMs`, in case it crashes.
 */
export function nextDueMs(
  { timers, purgeMs, notes = {} }: Pick<StoredActor, 'timers' | 'purgeMs' | 'notes'>,
  nowMs = 0,
  recoveryMs = 0,
): number {
  const messageMs = notes.isBlocked ? undefined : (notes.retryMs ?? notes.delayedMs);
  let earliest = purgeMs ?? Infinity;
  for (const dueMs of [messageMs, notes.tasksMs, notes.expiresMs, notes.choresMs, sweepMsOf(notes)])
    if (dueMs !== undefined) earliest = Math.min(earliest, dueMs <= nowMs ? Math.max(dueMs, recoveryMs) : dueMs);
  return timers.reduce((before, { dueMs }) => Math.min(before, dueMs), earliest);
}

/** The contents of the head after the calls that have finished. They may not be durable yet. */
export class ActorRecord {
  readonly pages: Pages;
  state: string | null;
  layout: StateLayout | undefined;
  timers: readonly ActorTimer[];
  results: ResultLog;
  purgeMs: number | null;
  /** The actor's own storage. */
  rows: Rows;
  readonly ledger: Rows;
  /** By the id of the entry. */
  readonly taken: Map<string, Taken>;
  readonly notes: Notes;
  /** The record differs from the last one that was handed to the store. */
  isChanged = false;
  /** Counts the calls of `touch`. */
  changes = 0;
  /** The next write commits these messages. */
  readonly sends: Outgoing[] = [];
  /** The next write turns these rows into garbage. */
  readonly dropped: Rows[] = [];
  /** The wake-up registers that have fired since the last write. */
  fired: RegisterKey[] | null = null;
  /** The next write applies all deletions to the trees. */
  mustSpillDeletions = false;
  /** The earliest expiry among the rows that were added since a sweep began. */
  addedUntilMs: number = Infinity;

  constructor(pages: Pages, stored: StoredActor | null) {
    this.pages = pages;
    this.state = stored?.state ?? null;
    this.layout = stored?.layout;
    this.timers = stored?.timers ?? [];
    this.results = new ResultLog(stored?.results);
    this.purgeMs = stored?.purgeMs ?? null;
    this.rows = new Rows(pages, stored?.rows);
    this.ledger = new Rows(pages, stored?.ledger);
    this.taken = new Map(stored?.taken?.map((one) => [idOf(one[0]), one]));
    this.notes = { ...stored?.notes };
    for (const [digest, row] of ResultLog.keysOfFormat1(stored?.results)) {
      KEYS.add(this.ledger, digest, row);
      this.keepUntil(row[0]);
    }
  }

  get isEmpty(): boolean {
    return !exists(this) && this.results.isEmpty && this.ledger.isEmpty && this.taken.size + this.dropped.length === 0;
  }

  /** Marks the record for writing after a call. A destroyed actor keeps its results until no retry can arrive. */
  touch(nowMs: number): void {
    this.isChanged = true;
    this.changes += 1;
    this.purgeMs = exists(this) || this.results.isEmpty ? null : nowMs + SESSION_MS;
  }

  /** Must be called for each row of the ledger that expires. */
  keepUntil(untilMs: number): void {
    this.notes.expiresMs ??= untilMs;
    this.addedUntilMs = Math.min(this.addedUntilMs, untilMs);
  }

  /** Makes the next write free the pages of deleted rows, which may be large although the deletions are few. */
  applyDeletions(): void {
    if (this.rows.hasDeletions || this.ledger.hasDeletions) this.isChanged = this.mustSpillDeletions = true;
  }

  purgeIfDue(nowMs: number): void {
    if (this.purgeMs === null || this.purgeMs > nowMs) return;
    this.results = new ResultLog();
    this.purgeMs = null;
  }

  /** Deletes what belongs to the actor's class. Messages, idempotency keys and events stay. */
  erase(): void {
    if (this.rows.mayHavePages) this.dropped.push(this.rows);
    Object.assign(this, { state: null, layout: undefined, timers: [], rows: new Rows(this.pages) });
  }

  toStored(owner: Pid | null, nowMs: number): StoredActor {
    const { state, layout, timers, purgeMs, taken, notes } = this;
    const [rows, ledger] = [this.rows.toStored(), this.ledger.toStored()];
    return {
      owner,
      state,
      layout,
      timers,
      results: this.results.toStored(nowMs),
      purgeMs,
      ...(rows && { rows }),
      ...(ledger && { ledger }),
      ...(taken.size > 0 && { taken: [...taken.values()] }),
      ...(Object.keys(notes).length > 0 && { notes: { ...notes } }),
    };
  }
}
