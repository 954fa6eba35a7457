/**
 * The outcomes of an actor's recent calls, which make a call run once however often it is sent. They are stored with
 * the state that the calls produced. Whatever is dropped leaves a watermark behind, so that a call is never mistaken
 * for a new one. Sessions follow Ongaro, "Consensus: Bridging Theory and Practice", section 6.3.
 */
import type { Env } from '../../../runtime/index.ts';
import { CALL_MS_MAX, type ActorCall } from '../call.ts';
import type { Outcome } from '../outcome.ts';

/** `sentAtMs` is the latest of its calls. Calls below `doneBelow` must not run, and have no stored outcome. */
type Session = [id: string, doneBelow: number, sentAtMs: number, outcomes: [number: number, outcome: Outcome][]];

export type StoredResults = readonly [Session[], forgottenMs: number];

export const SESSION_MS: number = 2 * CALL_MS_MAX;
const SESSIONS_MAX = 256;
const SESSION_BYTES_MAX = 128 * 1024;
/** The stored size of an entry without its outcome. */
const ENTRY_BYTES = 16;
/** The stored size of a session without its outcomes. */
const IDENTITY_BYTES = 64;

export class ResultLog {
  /** Roughly the size of the log when it was last stored. */
  bytes = 0;
  /** It ends with the most recent session. */
  readonly #sessions: Session[];
  #forgottenMs: number;

  constructor(stored: StoredResults = [[], 0]) {
    [this.#sessions, this.#forgottenMs] = stored;
  }

  get forgottenMs(): number {
    return this.#forgottenMs;
  }

  get isEmpty(): boolean {
    return this.#sessions.length === 0;
  }

  /** Returns undefined if the call has not run, and null if that is no longer known. */
  find({ session, number, sentAtMs }: ActorCall): Outcome | null | undefined {
    const known = this.#sessions.findLast(([id]) => id === session);
    const outcome = known?.[3].find((entry) => entry[0] === number)?.[1];
    return outcome ?? (number < (known?.[1] ?? 0) || sentAtMs <= this.#forgottenMs ? null : undefined);
  }

  add(call: ActorCall, outcome: Outcome): void {
    const sessions = this.#sessions;
    const index = sessions.findLastIndex(([id]) => id === call.session);
    const session: Session = sessions[index] ?? [call.session, 0, 0, []];
    if (index !== -1) sessions.copyWithin(index, index + 1).pop();
    sessions.push(session);
    session[1] = Math.max(session[1], call.doneBelow);
    session[2] = Math.max(session[2], call.sentAtMs);
    session[3].push([call.number, outcome]);
  }

  /** Replaces all outcomes, so that a call which is sent again still does not run. */
  redact(outcome: Outcome): void {
    for (const session of this.#sessions) for (const entry of session[3]) entry[1] = outcome;
  }

  /** Applies the limits. The result must be encoded before the next call. */
  toStored(env: Env): StoredResults {
    const sessions = this.#sessions;
    const oldestMs = sessions.length > 1 ? env.systemTime() - SESSION_MS : -Infinity;
    // The latest session stays even if its caller's clock is far behind.
    while (sessions.length > SESSIONS_MAX || (sessions.length > 1 && (sessions[0] as Session)[2] < oldestMs))
      this.#forgottenMs = Math.max(this.#forgottenMs, (sessions.shift() as Session)[2]);
    let bytes = 0;
    for (let i = sessions.length - 1; i >= 0; i--) {
      const session = sessions[i] as Session;
      for (let j = session[3].length - 1; j >= 0; j--) {
        const [number, { length }] = session[3][j] as Session[3][number];
        if (number < session[1]) continue;
        if (bytes + length + ENTRY_BYTES > SESSION_BYTES_MAX) session[1] = number + 1;
        else bytes += length + ENTRY_BYTES;
      }
      if (session[3].some(([number]) => number < session[1]))
        session[3] = session[3].filter(([number]) => number >= session[1]);
    }
    this.bytes = bytes + sessions.length * IDENTITY_BYTES;
    return [sessions, this.#forgottenMs];
  }
}
