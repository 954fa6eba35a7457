/**
 * The outcomes of an actor's recent calls, which make a call run once however often it is sent. They are stored with
 * the state that the calls produced. Whatever is dropped leaves a watermark behind, so that a call is never mistaken
 * for a new one. Sessions follow Ongaro, "Consensus: Bridging Theory and Practice", section 6.3.
 */
import { CALL_MS_MAX } from './options.ts';
import type { ActorCall, Outcome } from './messages.ts';
import type { KeyRow } from './rows/ledger.ts';

/** `sentAtMs` is the latest of its calls. Calls below `doneBelow` must not run, and have no stored outcome. */
type Session = [id: string, doneBelow: number, sentAtMs: number, outcomes: [number: number, outcome: Outcome][]];
/** In format 1, the head also has the idempotency keys. The outcome is null if it was dropped for its size. */
type Keyed = readonly [digest: string, sentAtMs: number, outcome: Outcome | null, args?: string];

export type StoredResults = readonly [Session[], forgottenMs: number, Keyed[], keysForgottenMs: number];

export const SESSION_MS: number = 2 * CALL_MS_MAX;
const SESSIONS_MAX = 256;
const SESSION_BYTES_MAX = 128 * 1024;
const FORMAT_1_KEY_MS: number = 24 * 3_600_000;
/** The stored size of an entry without its outcome. */
const ENTRY_BYTES = 16;
/** The stored size of a session without its outcomes. */
const IDENTITY_BYTES = 64;

export class ResultLog {
  /** Roughly the size of the log when it was last stored. */
  bytes = 0;
  /** Format 1 has forgotten idempotency keys that were first sent until this time. */
  readonly keysForgottenMs: number;
  /** It ends with the most recent session. */
  readonly #sessions: Session[];
  #forgottenMs: number;

  constructor(stored: StoredResults = [[], 0, [], 0]) {
    [this.#sessions, this.#forgottenMs, , this.keysForgottenMs] = stored;
  }

  static keysOfFormat1(stored: StoredResults | undefined): (readonly [digest: string, row: KeyRow])[] {
    return (stored?.[2] ?? []).map(([digest, sentAtMs, ...rest]) => [digest, [sentAtMs + FORMAT_1_KEY_MS, ...rest]]);
  }

  get forgottenMs(): number {
    return this.#forgottenMs;
  }

  get isEmpty(): boolean {
    return this.#sessions.length === 0;
  }

  /** Returns undefined if the call has not run, and null if that is no longer known. */
  find({ session, number, sentAtMs }: ActorCall): Outcome | null | undefined {
    const [, doneBelow = 0, , outcomes = []] = this.#sessions.findLast(([id]) => id === session) ?? [];
    const outcome = outcomes.find((entry) => entry[0] === number)?.[1];
    return outcome ?? (number < doneBelow || sentAtMs <= this.#forgottenMs ? null : undefined);
  }

  add(call: ActorCall, outcome: Outcome): void {
    const index = this.#sessions.findLastIndex(([id]) => id === call.session);
    const [session = [call.session, 0, 0, []]] = index === -1 ? [] : this.#sessions.splice(index, 1);
    session[1] = Math.max(session[1], call.doneBelow);
    session[2] = Math.max(session[2], call.sentAtMs);
    session[3].push([call.number, outcome]);
    this.#sessions.push(session);
  }

  /** Applies the limits, and returns a copy that later calls do not change. */
  toStored(nowMs: number): StoredResults {
    this.bytes = this.#trimSessions(nowMs);
    const sessions = this.#sessions.map(([id, doneBelow, ms, outcomes]): Session => [id, doneBelow, ms, [...outcomes]]);
    return [sessions, this.#forgottenMs, [], this.keysForgottenMs];
  }

  /** Returns the size of what is left. */
  #trimSessions(nowMs: number): number {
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
    return bytes + sessions.length * IDENTITY_BYTES;
  }
}
