/**
 * Decides how long an attempt waits for replies before it is retried. With a slow disk or link, a fixed timeout would
 * abandon every attempt, although its replies are only late and the next attempt would be no faster.
 */
import { LARGE_BYTES, valueBytes } from '../../key.ts';
import { isAnswered } from '../../paxos/attempt.ts';
import type { RegisterReply } from '../../paxos/messages.ts';
import { countBits, type Operation } from '../../paxos/operation.ts';
import { PROPOSER_LIMITS, type Proposer, type ProposerLimits } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';

/** The upper limit for the timeout of an attempt. */
const ATTEMPT_MS_MAX = 20_000;
const TIMED_OUT_MAX = 1024;
/** Each fast write shrinks the timeout by this factor. */
const DECAY = 0.9;
/** If no write has been measured for this long, the next successful read resets the timeout. */
const RESET_AFTER_MS = 60_000;

/**
 * An adaptive timeout for attempts. It triples when a reply arrives for an attempt that has timed out, and decays as
 * writes get faster. Silence alone never increases it, so a proposer retries promptly after a network partition.
 */
export class AttemptTimeout {
  readonly limits: ProposerLimits & { attemptMs: number } = { ...PROPOSER_LIMITS };
  /** The attempts that timed out, by round, each with the timeout that applied to it. */
  readonly #timedOut: Map<number, number> = new Map();
  #measuredMs = 0;

  /**
   * Records an attempt that timed out. A refused attempt is ignored, because it has waited for the slowest member and
   * not for a quorum.
   */
  onBackOff({ ballot, sentAtMs, refused }: Operation, nowMs: number): void {
    if (refused !== 0 || nowMs - sentAtMs < this.limits.attemptMs) return;
    this.#measuredMs = nowMs;
    if (this.#timedOut.size >= TIMED_OUT_MAX) this.#timedOut.clear();
    this.#timedOut.set(ballot.round, this.limits.attemptMs);
  }

  onReply(proposer: Proposer, reply: RegisterReply, nowMs: number): void {
    extendBehindLargeReply(proposer, reply, nowMs);
    this.onRoundAnswered(reply.ballot.round);
  }

  /** Increases the timeout if the reply belongs to an attempt that timed out. */
  onRoundAnswered(round: number): void {
    const waitedMs = this.#timedOut.size === 0 ? undefined : this.#timedOut.get(round);
    if (waitedMs === undefined) return;
    this.#timedOut.delete(round);
    this.#setTimeout(Math.max(this.limits.attemptMs, 3 * waitedMs));
  }

  /** Adapts the timeout to the latency of a successful write. Reads are not measured, because they wait for no disk. */
  onDone({ isExposed, sentAtMs }: Operation, nowMs: number): void {
    const { attemptMs } = this.limits;
    if (attemptMs === PROPOSER_LIMITS.attemptMs) return;
    if (isExposed) {
      this.#measuredMs = nowMs;
      this.#setTimeout(Math.max(DECAY * attemptMs, 3 * Math.min(attemptMs, nowMs - sentAtMs)));
    } else if (nowMs - this.#measuredMs > RESET_AFTER_MS) this.#setTimeout(0);
  }

  #setTimeout(wantedMs: number): void {
    this.limits.attemptMs = Math.max(PROPOSER_LIMITS.attemptMs, Math.floor(Math.min(wantedMs, ATTEMPT_MS_MAX)));
  }
}

/**
 * Shortens the wait of attempts that a member refused because of a higher ballot. Such an attempt can still succeed
 * with the members that have not replied. Once a quorum has replied, those members get only as much time again as has
 * passed. Otherwise one unresponsive member would cost every contended attempt the full `attemptMs`.
 */
export function shortenRefusedAttempts({ running, config, inactive, limits }: Proposer, nowMs: number): void {
  for (const operation of running.values()) {
    const { phase, refused, answered, accepted, sentAtMs, wakeAtMs, isBelowMark } = operation;
    const nacked = refused & ~inactive;
    if (nacked === 0 || isBelowMark || config === null || (phase !== 'preparing' && phase !== 'accepting')) continue;
    if (countBits(nacked | (phase === 'accepting' ? accepted : answered)) >= quorumSize(config.size))
      operation.wakeAtMs = Math.min(wakeAtMs, nowMs + Math.max(limits.slowMsMax, nowMs - sentAtMs));
  }
}

/**
 * Extends the timeouts of running attempts when a large reply arrives, because their own replies may be queued behind
 * it. A retry would put its value on the wire again, and the queue would never drain.
 */
function extendBehindLargeReply({ running, limits }: Proposer, reply: RegisterReply, nowMs: number): void {
  const cell = reply.kind === 'state' || reply.kind === 'promise' ? reply.cell : null;
  if (valueBytes(cell) < LARGE_BYTES) return;
  for (const operation of running.values()) {
    const { phase, refused, sentAtMs, wakeAtMs } = operation;
    const awaitsReplies = (phase === 'reading' || phase === 'preparing') && !isAnswered(operation);
    if (refused === 0 && (awaitsReplies || phase === 'accepting'))
      operation.wakeAtMs = Math.max(wakeAtMs, Math.min(nowMs + limits.attemptMs, sentAtMs + ATTEMPT_MS_MAX));
  }
}

/** The time until the next timeout or deadline of a running operation, at most `maxMs`. */
export function timeUntilDue({ running }: Proposer, nowMs: number, maxMs: number): number {
  let dueMs = nowMs + maxMs;
  for (const { wakeAtMs, deadlineMs } of running.values()) dueMs = Math.min(dueMs, wakeAtMs, deadlineMs);
  return dueMs - nowMs;
}
