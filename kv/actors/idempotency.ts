/** The idempotency keys of an actor, which calls and messages share. Each is a row of the ledger until it expires. */
import { createHash } from 'node:crypto';
import { decodeValue, encodeKey } from '../key.ts';
import { ITEM_BYTES_MAX } from './item-size.ts';
import { actorError } from './error-messages.ts';
import { failed, type Outcome } from './messages.ts';
import type { ActorRecord } from './record.ts';
import { KEYS, type KeyRow } from './rows/ledger.ts';

interface KeyedRequest {
  readonly method: string;
  readonly args: string;
  readonly idempotencyKey?: string;
  readonly firstSentAt?: number;
}

/** One use of a key. */
export class KeyUse {
  readonly #record: ActorRecord;
  readonly #request: KeyedRequest;
  readonly #sentMs: number;
  readonly #retentionMs: number;
  readonly #digest: string;

  /** `sentMs` decides whether the key has expired, because a duplicate may wait for longer than the retention. */
  constructor(record: ActorRecord, request: KeyedRequest, sentMs: number, retentionMs: number) {
    this.#record = record;
    this.#request = request;
    this.#sentMs = sentMs;
    this.#retentionMs = retentionMs;
    this.#digest = digestOf(request);
  }

  /** The outcome that the request gets instead of running, or null. It is a promise only if a page has to be read. */
  find(label: string): Outcome | null | Promise<Outcome | null> {
    const found = KEYS.get(this.#record.ledger, this.#digest);
    return found instanceof Promise ? found.then((row) => this.#outcomeOf(row, label)) : this.#outcomeOf(found, label);
  }

  use(outcome: Outcome, nowMs: number): void {
    const untilMs = Math.ceil(nowMs + this.#retentionMs);
    const kept = outcome.length > ITEM_BYTES_MAX ? null : outcome;
    KEYS.set(this.#record.ledger, this.#digest, [untilMs, kept, argumentsDigestOf(this.#request)]);
    this.#record.keepUntil(untilMs);
  }

  #outcomeOf(row: KeyRow | null, call: string): Outcome | null {
    const forgotten = (): Outcome => failed(actorError('actor_call_forgotten', 'unknown', { call }));
    if (row === null || row[0] < this.#sentMs) {
      const forgottenMs = Math.max(this.#record.results.keysForgottenMs, this.#sentMs - this.#retentionMs);
      return (this.#request.firstSentAt ?? Infinity) <= forgottenMs ? forgotten() : null;
    }
    const [, outcome, args] = row;
    if (args === undefined || args === argumentsDigestOf(this.#request)) return outcome ?? forgotten();
    return failed(actorError('actor_key_reused', 'not-applied', { call }));
  }
}

/** The name of a key in the ledger. It includes the method, because each method has its own keys. */
export function digestOf({ method, idempotencyKey }: KeyedRequest): string {
  return shortHash(`${method} ${idempotencyKey}`);
}

/** A retry may list the properties of an argument in another order, or leave out a final `undefined`. */
function argumentsDigestOf({ args }: KeyedRequest): string {
  const values = decodeValue(args) as unknown[];
  const canonical = encodeKey(values.slice(0, values.findLastIndex((value) => value !== undefined) + 1));
  return shortHash(canonical.ok ? canonical.value : args).slice(0, 11);
}

function shortHash(text: string): string {
  return createHash('sha256').update(text).digest('base64').slice(0, 22);
}
