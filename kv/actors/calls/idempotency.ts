/** The idempotency keys of an actor, which calls and messages share. Each is a row until it expires. */
import { hash } from 'node:crypto';
import { decodeValue, encodeKey } from '../../key.ts';
import { field, fieldsIn, numberAt, sortable, SORTABLE_BYTES } from '../../shards/bytes.ts';
import { actorError } from '../error-messages.ts';
import { ITEM_BYTES_MAX } from '../item-size.ts';
import { failed, type Outcome } from '../outcome.ts';
import type { ActorRecord } from '../storage/record.ts';
import { IDEMPOTENCY_KEYS } from '../storage/row-keys.ts';

export interface KeyedRequest {
  readonly method: string;
  readonly args: string;
  readonly idempotencyKey?: string | undefined;
  readonly firstSentAt?: number | undefined;
}

type Found = string | null | Promise<string | null>;

const PREFETCHED_MAX = 1000;

/** The outcome is null if it was dropped for its size. `args` is a digest, which format 1 has not stored. */
export function encodeKeyRow(untilMs: number, outcome: Outcome | null, args: string | null): string {
  return sortable(untilMs) + field(outcome) + field(args);
}

export function expiryOfKey(row: string): number {
  return numberAt(row, 0);
}

/** The digest includes the method, because each method has its own keys. */
export function rowOfKey({ tag }: ActorRecord, { method, idempotencyKey }: KeyedRequest): string {
  return IDEMPOTENCY_KEYS + tag + shortHash(`${method} ${idempotencyKey}`);
}

export class IdempotencyKeys {
  readonly #record: ActorRecord;
  readonly #retentionMs: number;
  /** The rows for the requests that wait for their turn, so that these do not read one after another. */
  readonly #prefetched = new Map<string, Found>();

  constructor(record: ActorRecord, retentionMs: number) {
    this.#record = record;
    this.#retentionMs = retentionMs;
  }

  prefetch(request: KeyedRequest): void {
    const prefetched = this.#prefetched;
    if (request.idempotencyKey === undefined || prefetched.size >= PREFETCHED_MAX) return;
    const key = rowOfKey(this.#record, request);
    const found = prefetched.has(key) ? null : this.#read(key);
    if (!(found instanceof Promise)) return;
    prefetched.set(key, found);
    found.then((row) => prefetched.get(key) === found && prefetched.set(key, row)).catch(() => undefined);
  }

  /**
   * Calls `next` with the outcome that the request gets instead of running, or else with a function that uses up the
   * key. `sentMs` decides whether the key has expired, because a duplicate may wait for longer than the retention.
   */
  check<T>(
    request: KeyedRequest,
    label: string,
    sentMs: number,
    next: (known: Outcome | ((outcome: Outcome, nowMs: number) => void), hasWaited: boolean) => T | Promise<T>,
  ): T | Promise<T> {
    const key = rowOfKey(this.#record, request);
    const found = this.#prefetched.has(key) ? (this.#prefetched.get(key) as Found) : this.#read(key);
    this.#prefetched.delete(key);
    const decide = (row: string | null, hasWaited: boolean): T | Promise<T> => {
      const use = (outcome: Outcome, nowMs: number): void => {
        const untilMs = Math.ceil(nowMs + this.#retentionMs);
        const kept = outcome.length > ITEM_BYTES_MAX ? null : outcome;
        this.#prefetched.delete(key);
        this.#record.rows.set(key, encodeKeyRow(untilMs, kept, argumentsDigestOf(request)), row === null);
        this.#record.keepUntil(untilMs);
        this.#record.touch();
      };
      return next(this.#outcomeOf(request, label, sentMs, row) ?? use, hasWaited);
    };
    return found instanceof Promise ? found.then((row) => decide(row, true)) : decide(found, false);
  }

  #read(key: string): Found {
    return this.#record.notes.expiresMs === undefined ? null : this.#record.rows.get(key);
  }

  #outcomeOf(request: KeyedRequest, call: string, sentMs: number, row: string | null): Outcome | null {
    const forgotten = (): Outcome => failed(actorError('actor_call_forgotten', 'unknown', { call }));
    if (row === null || expiryOfKey(row) < sentMs) {
      const forgottenMs = Math.max(this.#record.notes.keysForgottenMs ?? 0, sentMs - this.#retentionMs);
      return (request.firstSentAt ?? Infinity) <= forgottenMs ? forgotten() : null;
    }
    const [outcome, args] = fieldsIn(row, SORTABLE_BYTES);
    if (args === null || args === argumentsDigestOf(request)) return outcome ?? forgotten();
    return failed(actorError('actor_key_reused', 'not-applied', { call }));
  }
}

/** A retry may list the properties of an argument in another order, or leave out a final `undefined`. */
function argumentsDigestOf({ args }: KeyedRequest): string {
  const values = decodeValue(args) as unknown[];
  const canonical = encodeKey(values.slice(0, values.findLastIndex((value) => value !== undefined) + 1));
  return shortHash(canonical.ok ? canonical.value : args).slice(0, 11);
}

function shortHash(text: string): string {
  return hash('sha256', text, 'base64').slice(0, 22);
}
