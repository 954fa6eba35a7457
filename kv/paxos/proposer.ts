/**
 * The proposer of one node for one set of registers (PROTOCOL.md, 3.9 to 3.16). Its step functions take replies, time,
 * connection changes and configurations, and return effects. `attempt.ts` has the steps of a single operation.
 *
 * Invariants:
 *
 * - Each ballot is used by one attempt. The proposer's number is new at every start, and its clock never decreases.
 * - Only the first attempt of an operation offers a fast cell, and only if all members are connected.
 * - The decision is made once per ballot. Later promises only count toward a unanimous fast round.
 * - A reply counts once per member, and only while the member that the configuration lists is connected.
 * - If an attempt offered the operation's change and ends without an answer, its ballot stays in `offers` for the rest
 *   of the operation, across epochs. `keepOffer` describes the one exception.
 * - An operation ends with `no_quorum` only if its change was never sent.
 *
 * The shell delivers each `send` to the given members, including the node's own acceptor, and may delay and batch
 * hints. For a `backOff`, it sets `operation.wakeAtMs` to a uniformly random point of the interval. It calls `stepTime`
 * about once per millisecond while operations are running.
 */
import { KeyMap } from '../key-map.ts';
import {
  answer,
  attempt,
  keepOffer,
  leave,
  onAccepted,
  onFewerExpected,
  onPromise,
  onRefused,
  onState,
  wake,
} from './attempt.ts';
import { isLower, sameBallot } from './ballot.ts';
import { UNKNOWN } from './decide.ts';
import type { Behind, Config, OldEpoch, RegisterReply } from './messages.ts';
import type { Operation } from './operation.ts';
import { PROPOSER_LIMITS } from './proposer-state.ts';
import type { Proposer, ProposerEffects, ProposerLimits } from './proposer-state.ts';

export function createProposer(number: number, limits: ProposerLimits = PROPOSER_LIMITS): Proposer {
  return {
    number,
    limits,
    clock: 0,
    config: null,
    connected: 0,
    inactive: 0,
    inactiveUntilMs: 0,
    awaitsQuorum: false,
    roundTripMs: 1,
    running: new Map(),
    cache: new KeyMap(),
  };
}

export function startOperation(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  attempt(proposer, operation, nowMs, out);
}

/** Ends an operation that its caller has abandoned: as `unknown` if its change was sent, otherwise as `no_quorum`. */
export function cancelOperation(proposer: Proposer, operation: Operation, out: ProposerEffects): void {
  if (operation.phase === 'collecting') leave(proposer, operation);
  if (operation.phase === 'ended') return;
  answer(proposer, operation, operation.isExposed ? UNKNOWN : { kind: 'no_quorum' }, out);
}

/** Advances the proposer's clock to that of a member. Every reply counts, even one to an attempt that has ended. */
export function stepClock(proposer: Proposer, clock: number): void {
  if (clock > proposer.clock) proposer.clock = clock;
}

export function stepReply(proposer: Proposer, reply: RegisterReply, nowMs: number, out: ProposerEffects): void {
  stepClock(proposer, reply.clock);
  // News about epochs matters even if the operation has already ended.
  if (reply.kind === 'oldEpoch' || reply.kind === 'behind') return onOtherEpoch(proposer, reply, nowMs, out);
  const operation = proposer.running.get(reply.ballot.round);
  if (operation === undefined || !sameBallot(operation.ballot, reply.ballot)) return;
  const config = operation.config as Config;
  if (reply.kind === 'inactive' && reply.from < 0) return onUnindexedReply(proposer, operation, nowMs, out);
  if (reply.from < 0 || reply.from >= config.members.length || (proposer.connected & (1 << reply.from)) === 0) return;
  if (reply.epoch !== config.epoch) return;
  const bit = 1 << reply.from;
  proposer.inactive &= ~bit;
  switch (reply.kind) {
    case 'promise':
      if ((operation.answered & bit) !== 0) return;
      operation.answered |= bit;
      if (operation.phase === 'preparing') operation.promises = [...operation.promises, reply];
      return onPromise(proposer, operation, nowMs, out);
    case 'taken':
      if (operation.fastCell === null || (operation.answered & bit) !== 0) return;
      operation.answered |= bit;
      operation.okCount += 1;
      return onPromise(proposer, operation, nowMs, out);
    case 'accepted':
      if ((operation.accepted & bit) !== 0) return;
      operation.accepted |= bit;
      return onAccepted(proposer, operation, nowMs, out);
    case 'state':
      if (operation.phase !== 'reading' || (operation.answered & bit) !== 0) return;
      operation.answered |= bit;
      operation.states = [...operation.states, reply];
      return onState(proposer, operation, nowMs, out);
    case 'nack':
      proposer.clock = Math.max(proposer.clock, reply.promised.round, reply.lowWater.round);
      operation.isBelowMark ||= operation.offer !== null && isLower(operation.ballot, reply.lowWater);
      return onRefused(proposer, operation, bit, true, nowMs, out);
    case 'inactive':
      proposer.inactive |= bit;
      proposer.inactiveUntilMs = nowMs + proposer.limits.inactiveMs;
      return onRefused(proposer, operation, bit, false, nowMs, out);
  }
}

function onOtherEpoch(proposer: Proposer, reply: OldEpoch | Behind, nowMs: number, out: ProposerEffects): void {
  if (reply.kind === 'oldEpoch') {
    if (reply.config.epoch > (proposer.config?.epoch ?? 0)) out.push({ kind: 'adopt', config: reply.config });
    return;
  }
  const operation = proposer.running.get(reply.ballot.round);
  if (operation !== undefined && sameBallot(operation.ballot, reply.ballot))
    onUnindexedReply(proposer, operation, nowMs, out);
}

/** Handles a reply that has no member index in this configuration. It only reduces the number of expected replies. */
function onUnindexedReply(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  operation.unindexedCount += 1;
  onFewerExpected(proposer, operation, nowMs, out);
}

/** Handles all expired waits, attempt timeouts, backoffs and deadlines. */
export function stepTime(proposer: Proposer, nowMs: number, out: ProposerEffects): void {
  for (const operation of proposer.running.values()) {
    if (nowMs >= operation.deadlineMs) cancelOperation(proposer, operation, out);
    else if (nowMs >= operation.wakeAtMs) wake(proposer, operation, nowMs, out);
  }
}

/** Records that a member has connected or disconnected. The shell verifies the member's identity first (3.9). */
export function stepConnected(
  proposer: Proposer,
  memberIndex: number,
  isConnected: boolean,
  nowMs: number,
  out: ProposerEffects,
): void {
  if (isConnected) proposer.connected |= 1 << memberIndex;
  else proposer.connected &= ~(1 << memberIndex);
  if (isConnected) return;
  for (const operation of Array.from(proposer.running.values())) onFewerExpected(proposer, operation, nowMs, out);
}

/** Moves to a new configuration. Attempts of the old epoch are restarted, but their offers are kept (3.12). */
export function stepConfig(
  proposer: Proposer,
  config: Config,
  connected: number,
  nowMs: number,
  out: ProposerEffects,
): void {
  proposer.config = config;
  stepClock(proposer, config.firstRound);
  proposer.connected = connected;
  proposer.inactive = 0;
  proposer.cache.clear();
  for (const operation of Array.from(proposer.running.values())) {
    if (operation.phase === 'collecting') leave(proposer, operation);
    if (operation.phase === 'waiting' || operation.phase === 'ended') continue;
    keepOffer(operation);
    attempt(proposer, operation, nowMs, out);
  }
}
