/** How long an attempt waits for its replies: one that is slow is not lost, and the next would be no quicker. */
import { LARGE_BYTES, valueBytes } from '../../key.ts';
import { isAnswered } from '../../paxos/attempt.ts';
import type { RegisterReply } from '../../paxos/messages.ts';
import { countBits, type Operation } from '../../paxos/operation.ts';
import { PROPOSER_LIMITS, type Proposer, type ProposerLimits } from '../../paxos/proposer-state.ts';
import { quorumSize } from '../../paxos/quorum.ts';

/** After so long it is lost, whatever else arrives. */
const ATTEMPT_MS_MAX = 20_000;
const GIVEN_UP_MAX = 1024;
/** With each write that was quicker. */
const DECAY = 0.9;
const FORGET_MS = 60_000;

/**
 * Limits that follow slow disks and long links. Only replies make them longer, never silence: after a network
 * partition a proposer is as quick to try again as before.
 */
export class Patience {
  readonly limits: ProposerLimits & { attemptMs: number } = { ...PROPOSER_LIMITS };
  /** By round, how long those attempts were waited for whose time ran out. */
  readonly #givenUp: Map<number, number> = new Map();
  #measuredMs = 0;

  /** One that was refused has waited for the slowest member, which says nothing of a quorum. */
  onBackOff({ ballot, sentAtMs, refused }: Operation, nowMs: number): void {
    if (refused !== 0 || nowMs - sentAtMs < this.limits.attemptMs) return;
    this.#measuredMs = nowMs;
    if (this.#givenUp.size >= GIVEN_UP_MAX) this.#givenUp.clear();
    this.#givenUp.set(ballot.round, this.limits.attemptMs);
  }

  onReply(proposer: Proposer, reply: RegisterReply, nowMs: number): void {
    waitBehind(proposer, reply, nowMs);
    this.onHeard(reply.ballot.round);
  }

  onHeard(round: number): void {
    const waitedMs = this.#givenUp.size === 0 ? undefined : this.#givenUp.get(round);
    if (waitedMs === undefined) return;
    this.#givenUp.delete(round);
    this.#allow(Math.max(this.limits.attemptMs, 3 * waitedMs));
  }

  /** The time of a read says nothing: it waits for no disk. */
  onDone({ isExposed, sentAtMs }: Operation, nowMs: number): void {
    const { attemptMs } = this.limits;
    if (attemptMs === PROPOSER_LIMITS.attemptMs) return;
    if (isExposed) {
      this.#measuredMs = nowMs;
      this.#allow(Math.max(DECAY * attemptMs, 3 * Math.min(attemptMs, nowMs - sentAtMs)));
    } else if (nowMs - this.#measuredMs > FORGET_MS) this.#allow(0);
  }

  #allow(wantedMs: number): void {
    this.limits.attemptMs = Math.max(PROPOSER_LIMITS.attemptMs, Math.floor(Math.min(wantedMs, ATTEMPT_MS_MAX)));
  }
}

/**
 * An attempt that was refused for a higher ballot may still get through with the members that have not answered. Once a
 * quorum has, those get as long again: a silent one would else cost each contended attempt all of `attemptMs`.
 */
export function hurryRefused({ running, config, idle, limits }: Proposer, nowMs: number): void {
  for (const operation of running.values()) {
    const { phase, refused, answered, accepted, sentAtMs, wakeAtMs } = operation;
    const nacked = refused & ~idle;
    if (nacked === 0 || config === null || (phase !== 'preparing' && phase !== 'accepting')) continue;
    if (countBits(nacked | (phase === 'accepting' ? accepted : answered)) >= quorumSize(config.size))
      operation.wakeAtMs = Math.min(wakeAtMs, nowMs + Math.max(limits.slowMsMax, nowMs - sentAtMs));
  }
}

/**
 * Replies wait behind each other. To make an attempt again while large ones arrive would put its value on the wire once
 * more, and the line would never get shorter.
 */
function waitBehind({ running, limits }: Proposer, reply: RegisterReply, nowMs: number): void {
  const cell = reply.kind === 'state' || reply.kind === 'promise' ? reply.cell : null;
  if (valueBytes(cell) < LARGE_BYTES) return;
  for (const operation of running.values()) {
    const { phase, refused, sentAtMs, wakeAtMs } = operation;
    const isAsking = (phase === 'reading' || phase === 'preparing') && !isAnswered(operation);
    if (refused === 0 && (isAsking || phase === 'accepting'))
      operation.wakeAtMs = Math.max(wakeAtMs, Math.min(nowMs + limits.attemptMs, sentAtMs + ATTEMPT_MS_MAX));
  }
}

/** Until something that runs has to be woken. */
export function quietMs({ running }: Proposer, nowMs: number, mostMs: number): number {
  let dueMs = nowMs + mostMs;
  for (const { wakeAtMs, deadlineMs } of running.values()) dueMs = Math.min(dueMs, wakeAtMs, deadlineMs);
  return dueMs - nowMs;
}
