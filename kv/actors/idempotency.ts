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
  readonly #nowMs: number;
  readonly #retentionMs: number;
  /** It includes the method, because each method has its own keys. */
  readonly #digest: string;

  constructor(record: ActorRecord, request: KeyedRequest, nowMs: number, retentionMs: number) {
    this.#record = record;
    this.#request = request;
    this.#nowMs = nowMs;
    this.#retentionMs = retentionMs;
    this.#digest = shortHash(`${request.method} ${request.idempotencyKey}`);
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
    if (row === null || row[0] < this.#nowMs) {
      const forgottenMs = Math.max(this.#record.results.keysForgottenMs, this.#nowMs - this.#retentionMs);
      return (this.#request.firstSentAt ?? Infinity) <= forgottenMs ? forgotten() : null;
    }
    const [, outcome, args] = row;
    if (args === undefined || args === argumentsDigestOf(this.#request)) return outcome ?? forgotten();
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
  return createHash('sha256').update(text).digest('base64').slice(0, 22);
}
