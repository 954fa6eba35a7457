/**
 * The course of one attempt: Prepare with or without a fast value (or a plain read), the replies of a quorum, the
 * decision, the Accept, and how it ends: with an answer, or with a back-off before the next attempt. The invariants are
 * those of `proposer.ts`, which brings replies, time and connections here.
 */
import { floorAbove, ZERO } from './ballot.ts';
import { isForgettable, makeCell } from './change.ts';
import { countObservations, decide } from './decide.ts';
import { countBits, resetAttempt } from './operation.ts';
import { quorumSize } from './quorum.ts';
import { decideRead } from './read.ts';
import type { Outcome } from './decide.ts';
import type { Operation } from './operation.ts';
import type { Ballot, Cell, Config, Key, RegisterRequest, Report } from './messages.ts';
import type { Prepared, Proposer, ProposerEffects } from './proposer-state.ts';

/** Rounds that a retry leaves out at most, as a power of two. */
const JUMP_MAX = 10;
/** How often the back-off doubles: enough for some dozens of proposers that want the same key at once. */
const DOUBLINGS_MAX = 6;
/** Of a back-off that follows no attempt, and so does not grow. */
const IDLE_BASE_MS = 10;

/** Are enough members connected for an attempt, without these? */
export function hasQuorum({ config, connected }: Proposer, without = 0): boolean {
  return config !== null && countBits(connected & ~without) >= quorumSize(config.size);
}

/** Begins the next attempt of an operation, or ends it for want of members. */
export function attempt(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = proposer.config;
  proposer.running.delete(operation.ballot.round);
  if (config === null || !hasQuorum(proposer)) {
    if (operation.isExposed) return backOff(proposer, operation, nowMs, out);
    if (!proposer.awaitsQuorum) return answer(proposer, operation, { kind: 'no_quorum' }, out);
    // `running` is keyed by round, so an operation needs a round of its own even before its first attempt.
    operation.ballot = { epoch: 0, round: ++proposer.clock, proposer: proposer.number };
    return backOff(proposer, operation, nowMs, out, IDLE_BASE_MS);
  }
  const isFirst = operation.attempts === 0;
  // Those who do not vote say so at once, while each attempt in vain costs the others a write: one asks for all.
  if (!hasQuorum(proposer, proposer.idle)) {
    if (!isFirst && nowMs < proposer.idleUntilMs) return backOff(proposer, operation, nowMs, out, IDLE_BASE_MS);
    proposer.idleUntilMs = nowMs + proposer.limits.idleMs;
  } else if (nowMs >= proposer.idleUntilMs) proposer.idle = 0;
  operation.attempts += 1;
  operation.wakeAtMs = nowMs + proposer.limits.attemptMs;
  const prepared = isFirst && operation.kind === 'change' ? takePrepared(proposer, operation.key) : null;
  const b = prepared === null ? nextBallot(proposer, config, operation.attempts) : prepared.next;
  resetAttempt(operation, config, b, nowMs);
  operation.nackCount = config.members.length - countBits(proposer.connected);
  proposer.running.set(b.round, operation);
  if (prepared !== null) return changeAtOnce(proposer, operation, prepared.cell, nowMs, out);
  if (operation.kind === 'read' && operation.attempts <= 1 + proposer.limits.rereads && !operation.startsClassic) {
    operation.phase = 'reading';
    const message: RegisterRequest = { kind: 'read', epoch: config.epoch, key: operation.key, ballot: b };
    return void out.push({ kind: 'send', to: proposer.connected, message });
  }
  const all = (1 << config.members.length) - 1;
  if (isFirst && operation.kind === 'put' && (proposer.connected & all) === all) offerFast(operation);
  operation.phase = 'preparing';
  const { key, fastCell: fast } = operation;
  // the promises asked for here are above the one that a change would have begun with
  proposer.cache.delete(key);
  const message: RegisterRequest = { kind: 'prepare', epoch: config.epoch, key, ballot: b, fast };
  out.push({ kind: 'send', to: proposer.connected, message });
}

/** A quorum has answered: take its time, and bound the wait for the others. */
function waitForSlowest(proposer: Proposer, operation: Operation, nowMs: number): void {
  const { slowMsMin, slowMsMax } = proposer.limits;
  proposer.roundTripMs += (nowMs - operation.sentAtMs - proposer.roundTripMs) / 8;
  operation.wakeAtMs = nowMs + Math.min(slowMsMax, Math.max(slowMsMin, 3 * proposer.roundTripMs));
}

/** Whether a quorum has promised, or has answered the plain read. */
export function isAnswered({ answered, config }: Operation): boolean {
  return config !== null && countBits(answered) >= quorumSize(config.size);
}

/** How many members' answers to the present attempt may still come. */
function expectedCount(proposer: Proposer, operation: Operation): number {
  const silent = proposer.connected & ~proposer.idle & ~operation.refused & ~operation.answered;
  return Math.max(0, countBits(silent) - operation.elsewhereCount);
}

export function answer(proposer: Proposer, operation: Operation, outcome: Outcome, out: ProposerEffects): void {
  const isUnwritten = operation.phase === 'preparing' && operation.kind !== 'collect';
  const isEmpty = outcome.kind === 'ok' && isForgettable(outcome.cell);
  if (isUnwritten && isEmpty && proposer.limits.forgets) out.push({ kind: 'litter', key: operation.key });
  leave(proposer, operation);
  out.push({ kind: 'answer', operation, outcome });
}

/**
 * Retries jump ahead, further each time: whoever changes the key again and again raises the promised ballot while a
 * Prepare is on its way, and one that comes just above the last it heard of would never arrive in time.
 */
function nextBallot(proposer: Proposer, config: Config, attempts: number): Ballot {
  proposer.clock += attempts === 1 ? 1 : 2 ** Math.min(attempts, JUMP_MAX);
  return { epoch: config.epoch, round: proposer.clock, proposer: proposer.number };
}

/** Takes it out: a ballot is used once, whether its attempt succeeds or not. */
function takePrepared(proposer: Proposer, key: Key): Prepared | null {
  const prepared = proposer.cache.get(key) ?? null;
  proposer.cache.delete(key);
  return prepared;
}

function offerFast(operation: Operation): void {
  const { draft, result } = operation.change(null, operation.ballot);
  if (draft === null) return;
  operation.fastCell = makeCell(draft, null, operation.ballot);
  operation.offer = { ballot: operation.ballot, result };
  operation.isExposed = true;
}

/** A quorum promised this ballot with the Accept before: no Prepare. A kept cell is written, never just answered. */
function changeAtOnce(proposer: Proposer, operation: Operation, cell: Cell, nowMs: number, out: ProposerEffects): void {
  const { draft, result } = operation.change(cell, operation.ballot);
  const next = draft === null ? cell : makeCell(draft, cell, operation.ballot, operation.systemMs);
  operation.isPrepared = true;
  write(proposer, operation, next, draft !== null, { kind: 'ok', result, cell: next }, nowMs, out);
}

export function onPromise(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = operation.config as Config;
  const { fastCell: fast, key, ballot: b } = operation;
  if (fast !== null && operation.okCount === config.members.length) {
    // an Accept that is under way to them makes a classic acceptance of the fast one: the hint names what is there
    const isFast = operation.phase === 'preparing';
    out.push({ kind: 'hint', message: { kind: 'chosen', epoch: config.epoch, key, ballot: b, fast: isFast } });
    const { result } = operation.change(null, b);
    return answer(proposer, operation, { kind: 'ok', result, cell: fast }, out);
  }
  if (operation.phase !== 'preparing') return;
  if (countBits(operation.answered) === quorumSize(config.size)) waitForSlowest(proposer, operation, nowMs);
  if (operation.refused === 0) decideWhenDue(proposer, operation, nowMs, out);
  else onFewer(proposer, operation, nowMs, out);
}

function decideWhenDue(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  if (isAnswered(operation) && !worthWaiting(proposer, operation)) carryOut(proposer, operation, nowMs, out);
}

/** After each reply to a plain read: answer if they agree; when no more are to come, it goes on. */
export function onState(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = operation.config as Config;
  const decision = decideRead(operation.states, config);
  if (decision.kind === 'done') {
    const result = operation.change(decision.cell, operation.ballot).result;
    return answer(proposer, operation, { kind: 'ok', result, cell: decision.cell }, out);
  }
  if (!isAnswered(operation)) return;
  if (expectedCount(proposer, operation) === 0) return wake(proposer, operation, nowMs, out);
  if (countBits(operation.answered) === quorumSize(config.size)) waitForSlowest(proposer, operation, nowMs);
}

/** Whether the members that have not answered could still save a round trip, or complete the evidence. */
function worthWaiting(proposer: Proposer, operation: Operation): boolean {
  const rest = expectedCount(proposer, operation);
  if (rest === 0) return false;
  const config = operation.config as Config;
  if (operation.fastCell !== null) {
    return operation.okCount === countBits(operation.answered) && operation.okCount + rest === config.members.length;
  }
  return operation.kind === 'erase' && countObservations(operation.life, operation.promises) < quorumSize(config.size);
}

function carryOut(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const decision = decide(operation, promisesOf(operation), operation.config as Config);
  if (decision.kind === 'done') answer(proposer, operation, decision.outcome, out);
  else write(proposer, operation, decision.cell, decision.own, decision.outcome, nowMs, out);
}

/** What the members that answered hold: those that took the fast cell hold that. */
function promisesOf({ promises, okCount, fastCell, ballot: b }: Operation): readonly Report[] {
  if (okCount === 0) return promises;
  const taken: Report = {
    acceptedAt: b,
    fast: true,
    cell: fastCell,
    chosen: false,
    acceptedEpoch: b.epoch,
    floorBefore: ZERO,
    seen: null,
  };
  return [...promises, ...new Array<Report>(okCount).fill(taken)];
}

function write(
  proposer: Proposer,
  operation: Operation,
  cell: Cell,
  own: boolean,
  outcome: Outcome,
  nowMs: number,
  out: ProposerEffects,
): void {
  const { ballot: b, key } = operation;
  operation.phase = 'accepting';
  operation.refused = 0;
  operation.elsewhereCount = 0;
  operation.cell = cell;
  operation.outcome = outcome;
  operation.wakeAtMs = nowMs + proposer.limits.attemptMs;
  if (own) {
    operation.offer = { ballot: b, result: outcome.kind === 'ok' ? outcome.result : undefined };
    operation.isExposed = true;
  }
  operation.next = operation.kind === 'change' ? nextBallot(proposer, operation.config as Config, 1) : null;
  const message: RegisterRequest = { kind: 'accept', epoch: b.epoch, key, ballot: b, cell, next: operation.next };
  out.push({ kind: 'send', to: proposer.connected, message });
}

export function onAccepted(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = operation.config as Config;
  const { key, ballot: b, cell, next } = operation;
  if (operation.phase === 'accepting' && countBits(operation.accepted) >= quorumSize(config.size)) {
    out.push({ kind: 'hint', message: { kind: 'chosen', epoch: config.epoch, key, ballot: b, fast: false } });
    if (next !== null) rememberPrepared(proposer, key, { next, cell: cell as Cell });
    answer(proposer, operation, operation.outcome as Outcome, out);
    if (!proposer.limits.forgets || next !== null || !isForgettable(cell)) return;
    if (countBits(proposer.connected | operation.accepted) < config.members.length) return; // it would wait in vain
    operation.phase = 'collecting';
    proposer.running.set(b.round, operation);
  }
  if (operation.phase === 'accepting' && operation.isPrepared && operation.refused !== 0)
    return onOvertaken(proposer, operation, nowMs, out);
  if (operation.phase === 'collecting' && countBits(operation.accepted) === config.members.length) {
    leave(proposer, operation);
    out.push({ kind: 'hint', message: { kind: 'forget', epoch: config.epoch, key, ballot: b, floor: floorAbove(b) } });
  }
}

/** A member will not vote for this attempt: it nacked, or cannot vote in this epoch. */
export function onRefused(
  proposer: Proposer,
  operation: Operation,
  bit: number,
  isNack: boolean,
  nowMs: number,
  out: ProposerEffects,
): void {
  if (proposer.limits.deliversOnce && (operation.refused & bit) === 0) operation.nackCount += 1;
  operation.refused |= bit;
  const isLost = isNack || !hasQuorum(proposer, operation.refused);
  if (isLost && operation.isPrepared && operation.phase === 'accepting') onOvertaken(proposer, operation, nowMs, out);
  else onFewer(proposer, operation, nowMs, out);
}

/**
 * Somebody else prepared the key meanwhile: the ordinary way, at once when all have said whether they took this one. If
 * none did it can be forgotten (`keepOffer`).
 */
function onOvertaken(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  operation.wakeAtMs = Math.min(operation.wakeAtMs, nowMs + proposer.limits.slowMsMax);
  if ((proposer.connected & ~operation.refused & ~operation.accepted) !== 0) return;
  keepOffer(operation);
  attempt(proposer, operation, nowMs, out);
}

/** Fewer members can still answer: go on with what is there, or end the attempt when it cannot succeed. */
export function onFewer(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const { phase } = operation;
  if (phase !== 'reading' && phase !== 'preparing' && phase !== 'accepting') return;
  const voted = phase === 'accepting' ? operation.accepted : operation.answered;
  const reachable = countBits(voted | (proposer.connected & ~operation.refused)) - operation.elsewhereCount;
  if (reachable < quorumSize((operation.config as Config).size)) {
    // when the others refuse a fast cell too, it can be forgotten (`keepOffer`); they may take some times as long
    const { fastCell, refused, answered, sentAtMs, wakeAtMs } = operation;
    const mayBeDead = fastCell !== null && refused !== 0 && answered === 0 && reachable > 0;
    if (mayBeDead) operation.wakeAtMs = Math.min(wakeAtMs, nowMs + proposer.limits.slowMsMax + 4 * (nowMs - sentAtMs));
    else backOff(proposer, operation, nowMs, out);
  } else if (phase === 'preparing') decideWhenDue(proposer, operation, nowMs, out);
  else if (phase === 'reading') onState(proposer, operation, nowMs, out);
}

export function wake(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const { phase, attempts } = operation;
  if (phase === 'collecting') return leave(proposer, operation);
  // who has read again in vain backs off before he prepares
  const goesOn = phase === 'waiting' || (phase === 'reading' && attempts <= Math.max(1, proposer.limits.rereads));
  if (goesOn) return attempt(proposer, operation, nowMs, out);
  if (phase === 'preparing' && isAnswered(operation)) return carryOut(proposer, operation, nowMs, out);
  backOff(proposer, operation, nowMs, out);
}

/** Ends the attempt without an answer; the next one follows after a random time. */
function backOff(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects, fromMs = 0): void {
  const { backOffMsMax, slowMsMin } = proposer.limits;
  const baseMs = Math.max(proposer.roundTripMs, slowMsMin, fromMs);
  // The loser of a fast collision waits until the winner's cell has been accepted, so as to find it.
  const lostFast = operation.fastCell !== null && operation.refused !== 0;
  const leastMs = lostFast ? baseMs : 0;
  const mostMs = lostFast
    ? 2 * baseMs
    : Math.min(backOffMsMax, baseMs * 2 ** Math.min(operation.attempts, DOUBLINGS_MAX));
  keepOffer(operation);
  operation.phase = 'waiting';
  operation.wakeAtMs = nowMs + mostMs;
  proposer.running.set(operation.ballot.round, operation);
  out.push({ kind: 'backOff', operation, leastMs, mostMs });
}

/**
 * The ballot at which an own change was offered is kept for good: its cell may still be accepted anywhere. Except when
 * every member that got it refused it: their promises and floors only grow, and the transport brings no second copy of
 * what they took before. Otherwise the first put of a node whose clock is behind a floor could not tell what became of
 * it, nor a change at a ballot that was promised long ago.
 */
export function keepOffer(operation: Operation): void {
  const { offer, phase, isPrepared, nackCount, config } = operation;
  const isDead = (phase === 'preparing' || isPrepared) && nackCount === config?.members.length;
  if (offer !== null && !isDead) operation.offers = [...operation.offers, offer];
  operation.offer = null;
}

export function leave(proposer: Proposer, operation: Operation): void {
  proposer.running.delete(operation.ballot.round);
  operation.phase = 'ended';
}

function rememberPrepared(proposer: Proposer, key: Key, prepared: Prepared): void {
  const { cache, limits } = proposer;
  if (cache.size >= limits.cachedKeysMax) {
    // many at once: the way to the oldest leads over all that were deleted before it
    for (const oldest of cache.keys()) if (cache.delete(oldest) && cache.size < limits.cachedKeysMax * 0.9) break;
  }
  cache.set(key, prepared);
}
