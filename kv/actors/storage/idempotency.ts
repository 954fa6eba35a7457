/**
 * The idempotency keys of an actor, which calls and messages share. Each is a row until it expires. A task and a
 * followed message _own_ their row until they end, and keep their status in it (PROTOCOL.md, 11.22).
 */
import { hash } from 'node:crypto';
import type { Env, Pid } from '../../../runtime/index.ts';
import { termToText, textToTerm } from '../../../runtime/internal.ts';
import { decodeValue, encodeKey } from '../../key.ts';
import { field, fieldsIn, numberAt, sortable, SORTABLE_BYTES } from '../../shards/bytes.ts';
import type { OwnedRows } from '../../shards/owned-rows.ts';
import { actorError } from '../error-messages.ts';
import { ITEM_BYTES_MAX } from '../item-size.ts';
import type { Message } from '../message.ts';
import { failed, RETURNED_UNSTORABLE, shortened, type Outcome } from '../outcome.ts';
import type { Notes } from './head.ts';
import { IDEMPOTENCY_KEYS } from './row-keys.ts';

export interface KeyedRequest {
  readonly method: string;
  readonly args: string;
  readonly idempotencyKey?: string | undefined;
  readonly firstSentAt?: number | undefined;
}

/** A message that owns its row. One that is canceled leaves the key free. */
export interface KeyOwner extends Pick<Message, 'id' | 'attempts' | 'progress' | 'isStarted'> {
  readonly status: 'waiting' | 'running' | 'parked' | 'canceled';
  /** The host on which it is running. */
  readonly host?: Pid | undefined;
  /** The latest failure. */
  readonly failure?: Outcome | undefined;
}

export interface KeyRow {
  readonly untilMs: number;
  /** Null while the row has an owner, or if the outcome could not be stored. */
  readonly outcome: Outcome | null;
  /** A digest, which format 1 has not stored. */
  readonly args: string | null;
  readonly owner: KeyOwner | null;
}

/** The record of the actor. */
interface KeyedActor {
  readonly tag: string;
  readonly rows: OwnedRows;
  readonly notes: Readonly<Notes>;
  keepUntil(untilMs: number): void;
  touch(): void;
}

export interface Retention {
  readonly env: Env;
  readonly retentionMs: number;
}

type Found = string | null | Promise<string | null>;

/** The default of the option `retentionMs`. */
export const RETENTION_MS: number = 7 * 24 * 3_600_000;
export const KEY_DIGEST_LENGTH = 22;
const PREFETCHED_MAX = 1000;

export function encodeKeyRow(untilMs: number, outcome: Outcome | null, args: string | null): string {
  return sortable(untilMs) + field(outcome) + field(args);
}

export function keyRowIn(row: string): KeyRow {
  const [outcome = null, args = null, owner] = fieldsIn(row, SORTABLE_BYTES);
  return { untilMs: expiryOfKey(row), outcome, args, owner: owner == null ? null : (textToTerm(owner) as KeyOwner) };
}

export function expiryOfKey(row: string): number {
  return numberAt(row, 0);
}

/** The digest includes the method, because each method has its own keys. */
export function keyDigestOf({ method, idempotencyKey }: KeyedRequest): string {
  return shortHash(`${method} ${idempotencyKey}`);
}

export function rowOfKey({ tag }: KeyedActor, request: KeyedRequest): string {
  return IDEMPOTENCY_KEYS + tag + keyDigestOf(request);
}

/** A retry may list the properties of an argument in another order, or leave out a final `undefined`. */
export function argumentsDigestOf({ args }: KeyedRequest): string {
  const values = decodeValue(args) as unknown[];
  const canonical = encodeKey(values.slice(0, values.findLastIndex((value) => value !== undefined) + 1));
  return shortHash(canonical.ok ? canonical.value : args).slice(0, 11);
}

export class IdempotencyKeys {
  readonly #record: KeyedActor;
  readonly #retention: Retention;
  /** The rows for the requests that wait for their turn, so that these do not read one after another. */
  readonly #prefetched = new Map<string, Found>();
  #writes = 0;

  constructor(record: KeyedActor, retention: Retention) {
    this.#record = record;
    this.#retention = retention;
  }

  prefetch(request: KeyedRequest): void {
    if (request.idempotencyKey !== undefined && this.#prefetched.size < PREFETCHED_MAX)
      void this.#find(rowOfKey(this.#record, request));
  }

  /** Returns what `admit` must wait for, or null. */
  load(message: Message): Promise<unknown> | null {
    const found = needsRead(message) ? this.#find(rowOfKey(this.#record, message)) : null;
    return found instanceof Promise ? found : null;
  }

  /** Must be called for a message that arrives. Returns false for a duplicate, whose sender follows the original. */
  admit(message: Message): boolean {
    if (message.isFollowed !== true) return true;
    const row = holding(needsRead(message) ? this.#take(rowOfKey(this.#record, message)) : null, message);
    if (row === null) this.report(message, 'waiting');
    return row === null || !hasArguments(row, message);
  }

  /** Returns the message without `isFollowed` if it does not own its row, because another request has used the key. */
  verified(message: Message): Message | Promise<Message> {
    if (message.isFollowed !== true || message.isStarted === true) return message;
    const found = this.#find(rowOfKey(this.#record, message));
    if (found instanceof Promise) return found.then(() => this.verified(message));
    return found !== null && keyRowIn(found).owner?.id === message.id ? message : { ...message, isFollowed: undefined };
  }

  /** Stores the status of a message if it owns its row. It must have been `verified`. */
  report(message: Message, status: KeyOwner['status'], failure?: Outcome, host?: Pid): void {
    if (!ownsRow(message)) return;
    const { id, attempts, progress, isStarted } = message;
    const owner: KeyOwner = { id, status, attempts, progress, isStarted, host, failure: failure && shortened(failure) };
    const row = encodeKeyRow(status === 'canceled' ? this.#untilMs : Infinity, null, argumentsDigestOf(message));
    this.#store(rowOfKey(this.#record, message), row + field(termToText(owner)));
  }

  /** Uses up the key of a request that has returned. */
  complete(request: KeyedRequest, outcome: Outcome, isNew = false): void {
    if (request.idempotencyKey === undefined) return;
    const row = encodeKeyRow(
      this.#untilMs,
      outcome.length > ITEM_BYTES_MAX || outcome === RETURNED_UNSTORABLE ? null : outcome,
      argumentsDigestOf(request),
    );
    this.#store(rowOfKey(this.#record, request), row, isNew);
  }

  /** Calls `next` with the outcome that the request gets instead of running, or else with its `complete`. */
  check<T>(
    request: KeyedRequest | Message,
    call: string,
    next: (known: Outcome | ((outcome: Outcome) => void), hasWaited: boolean) => T | Promise<T>,
    hasWaited = false,
  ): T | Promise<T> {
    const key = rowOfKey(this.#record, request);
    const found = this.#find(key);
    if (found instanceof Promise) return found.then(() => this.check(request, call, next, true));
    const [row, writes] = [this.#take(key), this.#writes];
    const complete = (outcome: Outcome): void =>
      this.complete(request, outcome, row === null && writes === this.#writes);
    return next(this.#outcomeOf(request, call, row) ?? complete, hasWaited);
  }

  /** `touch` must follow. */
  remove(key: string): void {
    this.#write(key, null, false);
  }

  get #untilMs(): number {
    return Math.ceil(this.#retention.env.systemTime() + this.#retention.retentionMs);
  }

  #store(key: string, row: string, isNew = false): void {
    this.#write(key, row, isNew);
    this.#record.keepUntil(this.#untilMs);
    this.#record.touch();
  }

  /** A read that is in flight returns the former value, so the new one takes its place. */
  #write(key: string, row: string | null, isNew: boolean): void {
    const prefetched = this.#prefetched;
    if (prefetched.get(key) instanceof Promise) prefetched.set(key, row);
    else prefetched.delete(key);
    this.#writes += 1;
    this.#record.rows.set(key, row, isNew);
  }

  /** After a promise has resolved, the row must be found again, because it may have been written meanwhile. */
  #find(key: string): Found {
    const [prefetched, { notes, rows }] = [this.#prefetched, this.#record];
    if (prefetched.has(key)) return prefetched.get(key) as Found;
    const found = notes.expiresMs === undefined ? null : rows.get(key);
    if (!(found instanceof Promise)) return found;
    prefetched.set(key, found);
    found.then((row) => prefetched.get(key) === found && prefetched.set(key, row)).catch(() => undefined);
    return found;
  }

  /** The row must need no read. */
  #take(key: string): string | null {
    const row = this.#find(key) as string | null;
    this.#prefetched.delete(key);
    return row;
  }

  #outcomeOf(request: KeyedRequest | Message, call: string, found: string | null): Outcome | null {
    const forgotten = (): Outcome => failed(actorError('actor_call_forgotten', 'unknown', { call }));
    const { env, retentionMs } = this.#retention;
    const row = holding(found, 'id' in request ? request : { sentMs: env.systemTime() });
    if (row === null) {
      const forgottenMs = Math.max(this.#record.notes.keysForgottenMs ?? 0, env.systemTime() - retentionMs);
      return ((request as KeyedRequest).firstSentAt ?? Infinity) <= forgottenMs ? forgotten() : null;
    }
    if (!hasArguments(row, request)) return failed(actorError('actor_key_reused', 'not-applied', { call }));
    // Whichever request comes up first runs, and a message that waits then finds its outcome.
    return row.owner !== null && row.owner.isStarted !== true ? null : (row.outcome ?? forgotten());
  }
}

function ownsRow({ isFollowed, isStarted, idempotencyKey }: Message): boolean {
  return isFollowed === true || (isStarted === true && idempotencyKey !== undefined);
}

/** A followed message without a key of the application has its id as its key. */
function needsRead({ isFollowed, idempotencyKey, id }: Message): boolean {
  return isFollowed === true && idempotencyKey !== id;
}

/** The time of the send decides whether a key has expired, because a duplicate may wait for longer than that takes. */
function holding(found: string | null, { keyedMs, sentMs }: Pick<Message, 'keyedMs' | 'sentMs'>): KeyRow | null {
  const row = found === null ? null : keyRowIn(found);
  return row === null || row.untilMs < (keyedMs ?? sentMs) || row.owner?.status === 'canceled' ? null : row;
}

function hasArguments({ args }: KeyRow, request: KeyedRequest): boolean {
  return args === null || args === argumentsDigestOf(request);
}

function shortHash(text: string): string {
  return hash('sha256', text, 'base64').slice(0, KEY_DIGEST_LENGTH);
}
