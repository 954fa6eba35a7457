/**
 * The outcomes of an actor's recent calls, which make a call run once however often it is sent. They are stored with
 * the state that the calls produced. Whatever is dropped leaves a watermark behind, so that a call is never mistaken
 * for a new one. Sessions follow Ongaro, "Consensus: Bridging Theory and Practice", section 6.3.
 */
import { createHash } from 'node:crypto';
import { CALL_MS_MAX } from './options.ts';
import type { ActorCall, Outcome } from './messages.ts';

/** `sentAtMs` is the latest of its calls. Calls below `doneBelow` must not run, and have no stored outcome. */
type Session = [id: string, doneBelow: number, sentAtMs: number, outcomes: [number: number, outcome: Outcome][]];
/** The outcome is null if it was dropped for its size. */
type Keyed = readonly [digest: string, sentAtMs: number, outcome: Outcome | null];

export type StoredResults = readonly [Session[], forgottenMs: number, Keyed[], keysForgottenMs: number];

const SESSION_MS: number = 2 * CALL_MS_MAX;
const SESSIONS_MAX = 256;
const SESSION_BYTES_MAX = 128 * 1024;
const KEY_MS: number = 24 * 3_600_000;
const KEYS_MAX = 256;
const KEY_BYTES_MAX = 64 * 1024;
/** The stored size of an entry without its outcome. */
const ENTRY_BYTES = 16;

export class ResultLog {
  /** Both lists end with the most recent entry. */
  #sessions: Session[];
  #keyed: Keyed[];
  #forgottenMs: number;
  #keysForgottenMs: number;

  constructor(stored: StoredResults = [[], 0, [], 0]) {
    [this.#sessions, this.#forgottenMs, this.#keyed, this.#keysForgottenMs] = stored;
  }

  get forgottenMs(): number {
    return this.#forgottenMs;
  }

  get isEmpty(): boolean {
    return this.#sessions.length + this.#keyed.length === 0;
  }

  /** After this time without a new entry, no call can be mistaken for a new one even if the log is deleted. */
  get retentionMs(): number {
    return this.#keyed.length > 0 ? KEY_MS : SESSION_MS;
  }

  /** Returns undefined if the call has not run, and null if that is no longer known. */
  find({ session, number, sentAtMs }: ActorCall): Outcome | null | undefined {
    const [, doneBelow = 0, , outcomes = []] = this.#sessions.findLast(([id]) => id === session) ?? [];
    const outcome = outcomes.find((entry) => entry[0] === number)?.[1];
    return outcome ?? (number < doneBelow || sentAtMs <= this.#forgottenMs ? null : undefined);
  }

  /** Like `find`, but looks for an earlier call with the same idempotency key. */
  findByKey(call: ActorCall, nowMs: number): Outcome | null | undefined {
    const digest = digestOf(call);
    const found = this.#keyed.find((entry) => entry[0] === digest);
    if (found !== undefined) return found[2];
    return (call.firstSentAt ?? Infinity) <= Math.max(this.#keysForgottenMs, nowMs - KEY_MS) ? null : undefined;
  }

  add(call: ActorCall, outcome: Outcome): void {
    const index = this.#sessions.findLastIndex(([id]) => id === call.session);
    const [session = [call.session, 0, 0, []]] = index === -1 ? [] : this.#sessions.splice(index, 1);
    session[1] = Math.max(session[1], call.doneBelow);
    session[2] = Math.max(session[2], call.sentAtMs);
    session[3].push([call.number, outcome]);
    this.#sessions.push(session);
  }

  addByKey(call: ActorCall, outcome: Outcome, nowMs: number): void {
    this.#keyed.push([digestOf(call), call.firstSentAt ?? nowMs, outcome]);
  }

  /** Applies the limits, and returns a copy that later calls do not change. */
  toStored(nowMs: number): StoredResults {
    this.#trimSessions(nowMs);
    this.#trimKeys(nowMs);
    const sessions = this.#sessions.map(([id, doneBelow, ms, outcomes]): Session => [id, doneBelow, ms, [...outcomes]]);
    return [sessions, this.#forgottenMs, [...this.#keyed], this.#keysForgottenMs];
  }

  #trimSessions(nowMs: number): void {
    const sessions = this.#sessions;
    // The latest session stays even if its caller's clock is far behind.
    while (sessions.length > SESSIONS_MAX || (sessions.length > 1 && (sessions[0] as Session)[2] < nowMs - SESSION_MS))
      this.#forgottenMs = Math.max(this.#forgottenMs, (sessions.shift() as Session)[2]);
    let bytes = 0;
    for (const session of sessions.toReversed()) {
      for (const [number, { length }] of session[3].toReversed()) {
        if (number < session[1]) continue;
        if (bytes + length + ENTRY_BYTES > SESSION_BYTES_MAX) session[1] = number + 1;
        else bytes += length + ENTRY_BYTES;
      }
      session[3] = session[3].filter(([number]) => number >= session[1]);
    }
  }

  #trimKeys(nowMs: number): void {
    const keyed = this.#keyed;
    while (keyed.length > KEYS_MAX || (keyed[0]?.[1] ?? Infinity) < nowMs - KEY_MS)
      this.#keysForgottenMs = Math.max(this.#keysForgottenMs, (keyed.shift() as Keyed)[1]);
    for (let i = keyed.length - 1, bytes = 0; i >= 0; i--) {
      const [digest, sentAtMs, outcome] = keyed[i] as Keyed;
      if (bytes + (outcome?.length ?? 0) > KEY_BYTES_MAX) keyed[i] = [digest, sentAtMs, null];
      else bytes += outcome?.length ?? 0;
    }
  }
}

/**
 * Returns a fixed-size digest of a call's idempotency key. It includes the method, because each method has its own
 * keys.
 */
function digestOf({ method, idempotencyKey }: ActorCall): string {
  return createHash('sha256').update(`${method} ${idempotencyKey}`).digest('base64').slice(0, 22);
}
