/**
 * The proposer of one node for one set of registers: runs operations as state machines (PROTOCOL.md, 3.9 to 3.16).
 * Replies, time, connections and configurations go in, effects come out. What they do to an operation is in
 * `attempt.ts`.
 *
 * - A ballot is used by one attempt. The proposer's number is new at every start of a proposer; the clock only grows.
 * - A fast cell goes only with the first attempt of a put, and only while all members are connected.
 * - The decision is taken once per ballot; later promises only count towards "all took the fast value".
 * - A reply counts once per member, and only while the very incarnation that the configuration lists is connected.
 * - An attempt that ends unanswered after it offered an own change leaves that ballot in `offers`, for good, in any
 *   epoch.
 * - `no_quorum` is answered only by operations whose own change never left this proposer.
 *
 * The shell delivers `send` to the given places (the own acceptor included), may delay and batch hints, draws a
 * uniform random point of a `backOff`'s interval into `operation.wakeAtMs`, and calls `stepTime` every
 * millisecond or so while operations run.
 */
import { KeyMap } from '../key-map.ts';
import {
  answer,
  attempt,
  keepOffer,
  leave,
  onAccepted,
  onFewer,
  onPromise,
  onRefused,
  onState,
  wake,
} from './attempt.ts';
import { sameBallot } from './ballot.ts';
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
    idle: 0,
    idleUntilMs: 0,
    awaitsQuorum: false,
    roundTripMs: 1,
    running: new Map(),
    cache: new KeyMap(),
  };
}

export function startOperation(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  attempt(proposer, operation, nowMs, out);
}

/** Ends an operation that its caller gave up: `unknown` when its change may take effect, else `no_quorum`. */
export function cancelOperation(proposer: Proposer, operation: Operation, out: ProposerEffects): void {
  if (operation.phase === 'collecting') leave(proposer, operation);
  if (operation.phase === 'ended') return;
  answer(proposer, operation, operation.isExposed ? UNKNOWN : { kind: 'no_quorum' }, out);
}

/** A member's clock, heard with whatever it replied, also to attempts that are over. */
export function stepClock(proposer: Proposer, clock: number): void {
  if (clock > proposer.clock) proposer.clock = clock;
}

export function stepReply(proposer: Proposer, reply: RegisterReply, nowMs: number, out: ProposerEffects): void {
  stepClock(proposer, reply.clock);
  // What is said about epochs matters also when the operation has been answered by others meanwhile.
  if (reply.kind === 'oldEpoch' || reply.kind === 'behind') return onOtherEpoch(proposer, reply, nowMs, out);
  const operation = proposer.running.get(reply.ballot.round);
  if (operation === undefined || !sameBallot(operation.ballot, reply.ballot)) return;
  const config = operation.config as Config;
  if (reply.kind === 'inactive' && reply.from < 0) return onElsewhere(proposer, operation, nowMs, out);
  if (reply.from < 0 || reply.from >= config.members.length || (proposer.connected & (1 << reply.from)) === 0) return;
  if (reply.epoch !== config.epoch) return;
  const bit = 1 << reply.from;
  proposer.idle &= ~bit;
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
      proposer.clock = Math.max(proposer.clock, reply.promised.round, reply.floor.round);
      return onRefused(proposer, operation, bit, true, nowMs, out);
    case 'inactive':
      proposer.idle |= bit;
      proposer.idleUntilMs = nowMs + proposer.limits.idleMs;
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
    onElsewhere(proposer, operation, nowMs, out);
}

/** A member that stands elsewhere has no place here that it could name: it is only counted as one less to wait for. */
function onElsewhere(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  operation.elsewhereCount += 1;
  onFewer(proposer, operation, nowMs, out);
}

/** Wakes what is due: waits that are over, attempts that took too long, back-offs, deadlines. */
export function stepTime(proposer: Proposer, nowMs: number, out: ProposerEffects): void {
  for (const operation of proposer.running.values()) {
    if (nowMs >= operation.deadlineMs) cancelOperation(proposer, operation, out);
    else if (nowMs >= operation.wakeAtMs) wake(proposer, operation, nowMs, out);
  }
}

/** A member's connection came up (with a Hello that showed the very incarnation) or broke. */
export function stepConnected(
  proposer: Proposer,
  place: number,
  isConnected: boolean,
  nowMs: number,
  out: ProposerEffects,
): void {
  if (isConnected) proposer.connected |= 1 << place;
  else proposer.connected &= ~(1 << place);
  if (isConnected) return;
  for (const operation of Array.from(proposer.running.values())) onFewer(proposer, operation, nowMs, out);
}

/** The configuration was adopted: attempts under the old one are void, their offers are not. */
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
  proposer.idle = 0;
  proposer.cache.clear();
  for (const operation of Array.from(proposer.running.values())) {
    if (operation.phase === 'collecting') leave(proposer, operation);
    if (operation.phase === 'waiting' || operation.phase === 'ended') continue;
    keepOffer(operation);
    attempt(proposer, operation, nowMs, out);
  }
}
