/**
 * The steps of one attempt: a Prepare (or a plain read), the replies of a quorum, the decision and the Accept. An
 * attempt ends with an answer, or with a backoff before the next attempt. `proposer.ts` passes replies, time and
 * connection changes to these functions, and states their invariants.
 */
import { lowWaterAbove } from './ballot.ts';
import { isPurgeable, makeCell, NOTHING_HELD } from './change.ts';
import { countObservations, decide, mayHavePurged } from './decide.ts';
import { countBits, resetAttempt } from './operation.ts';
import { quorumSize } from './quorum.ts';
import { decideRead } from './read.ts';
import type { Outcome } from './decide.ts';
import type { Operation } from './operation.ts';
import type { Ballot, Cell, Config, Key, RegisterRequest, Report } from './messages.ts';
import type { Prepared, Proposer, ProposerEffects } from './proposer-state.ts';

/** A retry advances the round by at most 2 to the power of this number. */
const ROUND_SKIP_BITS_MAX = 10;
/** The backoff doubles at most this many times, which is enough for a few dozen proposers on one key. */
const DOUBLINGS_MAX = 6;
/** The minimum base of the backoff when no attempt could be made. Such a backoff does not grow. */
const WAIT_BASE_MS = 10;

/** Whether a quorum is connected, not counting the members in the bit mask `without`. */
export function hasQuorum({ config, connected }: Proposer, without = 0): boolean {
  return config !== null && countBits(connected & ~without) >= quorumSize(config.size);
}

/** Starts the next attempt of an operation. Without a quorum, the operation backs off or ends with `no_quorum`. */
export function attempt(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = proposer.config;
  proposer.running.delete(operation.ballot.round);
  if (config === null || !hasQuorum(proposer)) {
    if (operation.isExposed) return backOff(proposer, operation, nowMs, out);
    if (!proposer.awaitsQuorum) return answer(proposer, operation, { kind: 'no_quorum' }, out);
    // `running` is keyed by round, so an operation needs a round of its own even before its first attempt.
    operation.ballot = { epoch: 0, round: ++proposer.clock, proposer: proposer.number };
    return backOff(proposer, operation, nowMs, out, WAIT_BASE_MS);
  }
  const isFirst = operation.attempts === 0;
  // Inactive members reply immediately, but each futile attempt costs the active members a write. While too many
  // members are inactive, all operations therefore share one retry per `inactiveMs` (3.15).
  if (!hasQuorum(proposer, proposer.inactive)) {
    if (!isFirst && nowMs < proposer.inactiveUntilMs) return backOff(proposer, operation, nowMs, out, WAIT_BASE_MS);
    proposer.inactiveUntilMs = nowMs + proposer.limits.inactiveMs;
  } else if (nowMs >= proposer.inactiveUntilMs) proposer.inactive = 0;
  operation.attempts += 1;
  operation.wakeAtMs = timeoutOf(proposer, operation, nowMs);
  const prepared = isFirst && operation.kind === 'change' ? takePrepared(proposer, operation.key) : null;
  const all = (1 << config.members.length) - 1;
  // A retry offers no fast cell (3.10). Otherwise: the first attempt is chosen but its replies are lost, the key is
  // erased and purged, and all members accept the retry's fast cell, which creates the key a second time.
  const isFast = isFirst && (operation.kind === 'put' || operation.isKeyNew) && (proposer.connected & all) === all;
  const b = prepared?.next ?? nextBallot(proposer, config, roundsOf(operation));
  resetAttempt(operation, config, b, nowMs);
  operation.nackCount = config.members.length - countBits(proposer.connected);
  proposer.running.set(b.round, operation);
  if (prepared !== null) return skipPrepare(proposer, operation, prepared.cell, nowMs, out);
  if (operation.kind === 'read' && operation.attempts <= 1 + proposer.limits.rereads && !operation.startsClassic) {
    operation.phase = 'reading';
    const message: RegisterRequest = { kind: 'read', epoch: config.epoch, key: operation.key, ballot: b };
    return void out.push({ kind: 'send', to: proposer.connected, message });
  }
  if (isFast) offerFast(operation);
  operation.phase = 'preparing';
  const { key, fastCell: fast } = operation;
  // This Prepare supersedes the cached next ballot of the key, which is lower (3.16).
  proposer.cache.delete(key);
  const message: RegisterRequest = { kind: 'prepare', epoch: config.epoch, key, ballot: b, fast };
  out.push({ kind: 'send', to: proposer.connected, message });
}

/**
 * Returns when a phase times out. An urgent operation waits up to five times as long, because a lease leaves no time to
 * learn that the disks have become slow. Otherwise: the Accept of a lease renewal times out during a sync that would
 * have completed it, the retry needs two more syncs behind that one, and the lease ends first. A read of the lease that
 * times out has the same effect, because it falls back to a Prepare.
 */
const timeoutOf = ({ limits: { attemptMs } }: Proposer, { isUrgent, deadlineMs }: Operation, nowMs: number): number =>
  nowMs + Math.max(attemptMs, isUrgent ? Math.min(5 * attemptMs, 0.9 * (deadlineMs - nowMs)) : 0);

/** Updates the round-trip estimate when a quorum has replied, and limits the wait for the other members. */
function waitForSlowest(proposer: Proposer, operation: Operation, nowMs: number): void {
  const { slowMsMin, slowMsMax } = proposer.limits;
  proposer.roundTripMs += (nowMs - operation.sentAtMs - proposer.roundTripMs) / 8;
  operation.wakeAtMs = nowMs + Math.min(slowMsMax, Math.max(slowMsMin, 3 * proposer.roundTripMs));
}

/** Whether a quorum has promised the ballot or replied to the plain read. */
export function isAnswered({ answered, config }: Operation): boolean {
  return config !== null && countBits(answered) >= quorumSize(config.size);
}

/** Returns the number of replies to the current attempt that may still arrive. */
function expectedCount(proposer: Proposer, operation: Operation): number {
  const silent = proposer.connected & ~proposer.inactive & ~operation.refused & ~operation.answered;
  return Math.max(0, countBits(silent) - operation.unindexedCount);
}

/**
 * Ends an operation with this outcome. If it leaves promises on a key without a value, they are reported as garbage.
 */
export function answer(proposer: Proposer, operation: Operation, outcome: Outcome, out: ProposerEffects): void {
  const isUnwritten = operation.phase === 'preparing' && operation.kind !== 'collect';
  const isEmpty = outcome.kind === 'ok' && isPurgeable(outcome.cell);
  if (isUnwritten && isEmpty && proposer.limits.purges) out.push({ kind: 'garbage', key: operation.key });
  leave(proposer, operation);
  out.push({ kind: 'answer', operation, outcome });
}

/**
 * Returns by how many rounds an attempt advances the clock. The fast cell of a change has a round of its own. Each
 * retry skips more rounds (3.15): a proposer that keeps changing the key raises the promised ballot while this Prepare
 * is in flight, so a ballot just above the last known one would always be too low.
 */
function roundsOf({ attempts, isKeyNew }: Operation): number {
  return attempts === 1 && !isKeyNew ? 1 : 2 ** Math.min(attempts, ROUND_SKIP_BITS_MAX);
}

function nextBallot(proposer: Proposer, config: Config, rounds: number): Ballot {
  proposer.clock += rounds;
  return { epoch: config.epoch, round: proposer.clock, proposer: proposer.number };
}

/** Removes and returns the key's cached next ballot. A ballot is used only once, even if its attempt fails. */
function takePrepared(proposer: Proposer, key: Key): Prepared | null {
  const prepared = proposer.cache.get(key) ?? null;
  proposer.cache.delete(key);
  return prepared;
}

/**
 * A change offers its fast cell at the round before its Prepare, and so treats it like the offer of an earlier attempt
 * (3.10). With one ballot for both: A has X, and B and C take the fast cell. The proposer hears A and B, and applies
 * the change to X. That Accept is lost, another proposer gets the fast cell chosen, and the retry finds its ballot in
 * the history and answers with the result for X.
 */
function offerFast(operation: Operation): void {
  const { ballot: b, kind } = operation;
  const at = kind === 'put' ? b : { epoch: b.epoch, round: b.round - 1, proposer: b.proposer };
  const { draft, result } = operation.change(null, at);
  if (draft?.live !== true) return;
  operation.fastCell = makeCell(draft, null, at);
  operation.isExposed = true;
  if (kind === 'put') operation.offer = { ballot: at, result };
  else operation.offers = [{ ballot: at, result }];
}

/**
 * Skips the Prepare, because a quorum promised this ballot with the previous Accept (3.16). The cached cell may be
 * stale, so it is sent in an Accept even if the change leaves it as it is.
 */
function skipPrepare(proposer: Proposer, operation: Operation, cell: Cell, nowMs: number, out: ProposerEffects): void {
  const { draft, result } = operation.change(cell, operation.ballot);
  const next = draft === null ? cell : makeCell(draft, cell, operation.ballot, operation.systemMs);
  operation.isPrepared = true;
  write(proposer, operation, next, draft !== null, { kind: 'ok', result, cell: next }, nowMs, out);
}

export function onPromise(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const config = operation.config as Config;
  const { fastCell: fast, key, ballot: b } = operation;
  // A fast cell needs all members (3.7). Otherwise: A, B and C purge a tombstone and accept X as a fast cell, D still
  // has the tombstone, and the next quorum with D prefers that classic acceptance to X.
  // A change that has sent its Accept waits for it, because the next ballot saves its successor a round (3.16).
  const isFast = operation.phase === 'preparing';
  if (fast !== null && (isFast || operation.kind === 'put') && operation.okCount === config.members.length) {
    // If the Accept was already sent, it turns the fast acceptances into classic ones, so the hint must name those.
    const ballot = isFast ? fast.created : b;
    out.push({ kind: 'hint', message: { kind: 'chosen', epoch: config.epoch, key, ballot, fast: isFast } });
    // No Accept has used the ballot that all members have promised (3.16).
    if (operation.kind === 'change') rememberPrepared(proposer, key, { next: b, cell: fast });
    const { result } = operation.offers[0] ?? operation.change(null, b);
    return answer(proposer, operation, { kind: 'ok', result, cell: fast }, out);
  }
  if (operation.phase !== 'preparing') return;
  const isQuorum = countBits(operation.answered) === quorumSize(config.size);
  if (isQuorum && !isInDoubt(operation)) waitForSlowest(proposer, operation, nowMs);
  if (operation.refused === 0) decideWhenDue(proposer, operation, nowMs, out);
  else onFewerExpected(proposer, operation, nowMs, out);
}

function decideWhenDue(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  if (isAnswered(operation) && !isWorthWaiting(proposer, operation)) executeDecision(proposer, operation, nowMs, out);
}

/** Handles a reply to a plain read. Answers if the replies settle the value, and retries if no more can arrive. */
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

/** Whether the promises so far would end the operation as `unknown`, although another one may rule out a purge. */
function isInDoubt({ offers, promises, okCount, config }: Operation): boolean {
  return okCount === 0 && mayHavePurged(offers, promises, config as Config);
}

/** Whether the missing replies could still complete a fast round or the observations for an erase, or end a doubt. */
function isWorthWaiting(proposer: Proposer, operation: Operation): boolean {
  const rest = expectedCount(proposer, operation);
  if (rest === 0) return false;
  if (isInDoubt(operation)) return true;
  const config = operation.config as Config;
  if (operation.fastCell !== null) {
    return operation.okCount === countBits(operation.answered) && operation.okCount + rest === config.members.length;
  }
  return operation.kind === 'erase' && countObservations(operation.life, operation.promises) < quorumSize(config.size);
}

function executeDecision(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const decision = decide(operation, promisesOf(operation), operation.config as Config);
  if (decision.kind === 'done') answer(proposer, operation, decision.outcome, out);
  else write(proposer, operation, decision.cell, decision.own, decision.outcome, nowMs, out);
}

/** Returns the promises so far, with an equivalent report for each member that replied `taken`. */
function promisesOf({ promises, okCount, fastCell }: Operation): readonly Report[] {
  if (fastCell === null || okCount === 0) return promises;
  const b = fastCell.created;
  const taken = { ...NOTHING_HELD, acceptedAt: b, fast: true, cell: fastCell, acceptedEpoch: b.epoch, seen: null };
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
  operation.unindexedCount = 0;
  operation.cell = cell;
  operation.outcome = outcome;
  operation.wakeAtMs = timeoutOf(proposer, operation, nowMs);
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
    if (!proposer.limits.purges || !isPurgeable(cell)) return;
    // A purge needs every member (6.1).
    if (countBits(proposer.connected | operation.accepted) < config.members.length) return;
    operation.phase = 'collecting';
    proposer.running.set(b.round, operation);
  }
  if (operation.phase === 'accepting' && operation.isPrepared && operation.refused !== 0)
    return onOvertaken(proposer, operation, nowMs, out);
  // A purge needs all members (6.1). Otherwise a member that missed the tombstone would bring the old value back.
  if (operation.phase === 'collecting' && countBits(operation.accepted) === config.members.length) {
    leave(proposer, operation);
    const lowWater = lowWaterAbove(next ?? b);
    out.push({ kind: 'hint', message: { kind: 'purge', epoch: b.epoch, key, ballot: b, lowWater } });
  }
}

/** Handles a member that will not vote for this attempt, because it sent a Nack or is inactive in this epoch. */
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
  else onFewerExpected(proposer, operation, nowMs, out);
}

/**
 * Handles the refusal of an Accept at a cached ballot, typically because another proposer has prepared the key. The
 * operation falls back to a Prepare once every connected member has replied, because its offer can be discarded if all
 * of them refused it (`keepOffer`).
 */
function onOvertaken(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  if (!operation.isBelowMark) operation.wakeAtMs = Math.min(operation.wakeAtMs, nowMs + proposer.limits.slowMsMax);
  if ((proposer.connected & ~operation.refused & ~operation.accepted) !== 0) return;
  keepOffer(operation);
  attempt(proposer, operation, nowMs, out);
}

/** Handles a drop in the number of possible replies. Continues with the replies so far, or ends a hopeless attempt. */
export function onFewerExpected(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const { phase } = operation;
  if (phase !== 'reading' && phase !== 'preparing' && phase !== 'accepting') return;
  const voted = phase === 'accepting' ? operation.accepted : operation.answered;
  const reachable = countBits(voted | (proposer.connected & ~operation.refused)) - operation.unindexedCount;
  if (reachable < quorumSize((operation.config as Config).size)) {
    // If the remaining members refuse the fast cell too, the offer can be discarded (`keepOffer`). Wait for them, and
    // allow them several times as long as this reply took, or the whole attempt if the outcome depends on them.
    const { fastCell, refused, answered, sentAtMs, wakeAtMs } = operation;
    const mayBeDead = fastCell !== null && refused !== 0 && answered === 0 && reachable > 0;
    const waitMs = operation.isBelowMark ? Infinity : proposer.limits.slowMsMax + 4 * (nowMs - sentAtMs);
    if (mayBeDead) operation.wakeAtMs = Math.min(wakeAtMs, nowMs + waitMs);
    else backOff(proposer, operation, nowMs, out);
  } else if (phase === 'preparing') decideWhenDue(proposer, operation, nowMs, out);
  else if (phase === 'reading') onState(proposer, operation, nowMs, out);
}

/** Continues an operation whose `wakeAtMs` has come. */
export function wake(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects): void {
  const { phase, attempts } = operation;
  if (phase === 'collecting') return leave(proposer, operation);
  // A plain read is repeated immediately, but the last one is followed by a backoff before the Prepare (4.3).
  const retriesNow = phase === 'waiting' || (phase === 'reading' && attempts <= Math.max(1, proposer.limits.rereads));
  if (retriesNow) return attempt(proposer, operation, nowMs, out);
  if (phase === 'preparing' && isAnswered(operation)) return executeDecision(proposer, operation, nowMs, out);
  backOff(proposer, operation, nowMs, out);
}

/** Ends the attempt without an answer, and schedules the next attempt after a random delay. */
function backOff(proposer: Proposer, operation: Operation, nowMs: number, out: ProposerEffects, fromMs = 0): void {
  const { backOffMsMax, slowMsMin } = proposer.limits;
  const baseMs = Math.max(proposer.roundTripMs, slowMsMin, fromMs);
  // The loser of a fast collision waits until the winner's cell has been accepted, so that its retry finds that cell.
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
 * Records the attempt's offer for the rest of the operation (3.12). Otherwise: the offer is chosen, the replies are
 * lost, and the retry applies the change a second time.
 *
 * The offer is discarded if every member that received it refused it. Promises and low-water marks only rise, and the
 * transport delivers no duplicates, so no member has accepted it or ever will. Without this exception, a first put
 * below the low-water mark, or a change at a stale cached ballot, could end as `unknown` (3.13).
 */
export function keepOffer(operation: Operation): void {
  const { offer, phase, isPrepared, nackCount, config } = operation;
  const isRefusedByAll = (phase === 'preparing' || isPrepared) && nackCount === config?.members.length;
  if (offer !== null && !isRefusedByAll) operation.offers = [...operation.offers, offer];
  operation.offer = null;
}

export function leave(proposer: Proposer, operation: Operation): void {
  proposer.running.delete(operation.ballot.round);
  operation.phase = 'ended';
}

function rememberPrepared(proposer: Proposer, key: Key, prepared: Prepared): void {
  const { cache, limits } = proposer;
  if (cache.size >= limits.cachedKeysMax) {
    // Evict a tenth at once, because each new iteration of a Map must skip the entries that were deleted before.
    for (const oldest of cache.keys()) if (cache.delete(oldest) && cache.size < limits.cachedKeysMax * 0.9) break;
  }
  cache.set(key, prepared);
}
