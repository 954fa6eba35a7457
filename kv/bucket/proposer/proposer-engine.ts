/**
 * Runs the pure proposer of kv/paxos for many concurrent operations, with one timer for all of them. Requests to remote
 * members are batched, and the local acceptor is called directly.
 *
 * An operation can wait in three queues before its first attempt:
 *
 * 1. `ChangeQueue`, while another change of its key is in flight.
 * 2. `Contenders`, while another operation on its key is retrying after a conflict.
 * 3. `Admission`, while too many operations or bytes are in flight.
 *
 * Invariant: every operation receives exactly one outcome. If the process exits, that outcome is `lost` if the
 * operation's change was sent and may have been accepted, and `ended` otherwise.
 */
import type { Self, TimerHandle } from '../../../runtime/index.ts';
import { reasonOf } from '../../../runtime/internal.ts';
import { maskOf, type BucketView } from '../../membership/view.ts';
import { hasQuorum, wake } from '../../paxos/attempt.ts';
import { isLower } from '../../paxos/ballot.ts';
import { GAVE_UP } from '../../paxos/decide.ts';
import type { Chosen, Purge, RegisterReply, RegisterRequest } from '../../paxos/messages.ts';
import type { Operation } from '../../paxos/operation.ts';
import type { Proposer, ProposerEffect } from '../../paxos/proposer-state.ts';
import {
  cancelOperation,
  createProposer,
  startOperation,
  stepClock,
  stepConfig,
  stepConnected,
  stepReply,
  stepTime,
} from '../../paxos/proposer.ts';
import { sameMember } from '../../paxos/quorum.ts';
import { Admission, IN_FLIGHT_MAX } from '../admission.ts';
import type { LocalProposer, Needs } from '../context.ts';
import { ENDED, LOST, type Settle, type Settled } from '../requests.ts';
import { readReplies, type ReplyBatch } from '../wire.ts';
import { Batches, PurgeDelay } from './batches.ts';
import { ChangeQueue, Contenders, isContending, isOutdated, OvertakenPuts, resume } from './contention.ts';
import { OperationCounts } from './operation-counts.ts';
import { reservesNext, Starvation } from './starvation.ts';
import { shortenRefusedAttempts, AttemptTimeout, timeUntilDue } from './attempt-timeout.ts';

const TICK_MS = 2;
/**
 * The longest interval between ticks, used while no running operation is due. A queued operation may therefore time out
 * this much after its deadline.
 */
const TICK_MS_MAX = 20;
/** The pause between two scans for expired operations, per queued operation. Long queues are scanned less often. */
const SCAN_PAUSE_MS_PER_OPERATION = 0.002;
/** The most queued operations that time out in one tick, so that heartbeats are not delayed. */
const EXPIRED_PER_TICK = 4096;
const EFFECTS_BEFORE_RESET = 64;
/** The longest backoff before a Prepare that asks for a reservation, in durations of an attempt. */
const RESERVING_BACKOFF_ATTEMPTS = 3;
/** The outcome of an operation that was canceled or timed out before it started, and so had no effect. */
const NOT_STARTED: Settled = { kind: 'no_quorum' };

type Shared = Needs<'bucket' | 'env' | 'acceptor'>;

/** Sends a request to acceptors that are not nodes. `places` is a bit mask. Their replies are passed to `onReply`. */
export type SendRequest = (places: number, message: RegisterRequest) => void;

export class ProposerEngine implements LocalProposer {
  readonly core: Proposer;
  readonly counts: OperationCounts = new OperationCounts();
  readonly #shared: Shared;
  readonly #self: Self;
  readonly #sendToBackend: SendRequest | null;
  readonly #effects: ProposerEffect[] = [];
  /** The number of effects already applied. The array is emptied only occasionally, because V8 then reallocates it. */
  #appliedCount = 0;
  readonly #changes: ChangeQueue = new ChangeQueue();
  readonly #contenders: Contenders = new Contenders();
  readonly #starvation: Starvation = new Starvation();
  readonly #admission: Admission = new Admission(
    () => this.hasQuorum(),
    () => this.#shared.acceptor?.core ?? null,
  );
  readonly #attemptTimeout: AttemptTimeout = new AttemptTimeout();
  #isApplying = false;
  #nowMs = 0;
  batches: Batches | null = null;
  #ownPlace = -1;
  #flushArmed = false;
  #tick: TimerHandle | null = null;
  #tickAtMs = 0;
  #nextExpiryScanMs = 0;
  #isClosed = false;
  view: BucketView | null = null;
  readonly #purgeDelay: PurgeDelay;
  readonly #overtaken: OvertakenPuts;

  constructor(shared: Shared, self: Self, sendToBackend: SendRequest | null = null) {
    this.#sendToBackend = sendToBackend;
    this.#shared = shared;
    this.#self = self;
    const { env } = shared;
    this.#purgeDelay = new PurgeDelay(env, (messages) => this.#sendPurges(messages));
    this.core = createProposer(Math.max(1, Math.floor(env.random() * 2 ** 53)), this.#attemptTimeout.limits);
    this.#overtaken = new OvertakenPuts(shared, this.core);
  }

  run(operation: Operation): void {
    if (this.#isClosed) return this.#settle(operation, ENDED);
    operation.sinceMs = this.#readClock();
    // A collect would silently supersede the ballot that the key's running change reserves for its successor. A change
    // that started with that ballot could not determine its own outcome.
    if (operation.kind === 'collect' && this.#changes.has(operation.key)) return this.#settle(operation, GAVE_UP);
    if (operation.kind === 'change' && !this.#changes.enter(operation)) return this.#armTick();
    this.#start(operation);
    this.#applyEffects();
  }

  cancel(operation: Operation): void {
    if (this.#changes.remove(operation)) return this.#settle(operation, NOT_STARTED);
    if (this.#contenders.waiting.has(operation) || this.#admission.remove(operation)) {
      this.#settle(operation, NOT_STARTED);
      if (operation.kind === 'change') this.#startNextChange(operation);
      return this.#applyEffects();
    }
    cancelOperation(this.core, operation, this.#effects);
    this.#applyEffects();
  }

  onReplies(batch: ReplyBatch): void {
    if (this.batches?.isFromRecipient(batch) !== true) return;
    const now = this.#readClock();
    stepClock(this.core, batch.clock);
    const take = (reply: RegisterReply): void => {
      this.#attemptTimeout.onReply(this.core, reply, now);
      stepReply(this.core, reply, now, this.#effects);
      this.#applyEffects();
    };
    readReplies(batch, this.core.running, take, this.#onLateReply);
  }

  readonly #onLateReply = (round: number): void => {
    this.#attemptTimeout.onRoundAnswered(round);
    if (this.#admission.onReply(round)) this.#armTick(0);
  };

  onReply(reply: RegisterReply): void {
    if (this.#isClosed) return;
    this.#attemptTimeout.onReply(this.core, reply, this.#readClock());
    // A reply from the local acceptor does not show that the network has drained, unless there is no other member.
    if (reply.from !== this.#ownPlace || this.core.config?.size === 1) this.#onLateReply(reply.ballot.round);
    stepReply(this.core, reply, this.#nowMs, this.#effects);
    this.#applyEffects();
  }

  onView(view: BucketView): void {
    this.view = view;
    this.core.awaitsQuorum = view.awaitsQuorum === true;
    const { config } = view;
    if (config === null) return;
    this.#ownPlace = config.members.findIndex((m) => view.me !== null && sameMember(m, view.me));
    const connected = maskOf(config, view);
    const now = this.#readClock();
    const isNewCluster = config.cluster !== this.core.config?.cluster;
    if (isNewCluster || config.epoch !== this.core.config?.epoch) {
      this.#flush();
      // This is a new cluster. An operation that may have taken effect in the old one must not be applied a second
      // time.
      const exposed = isNewCluster ? [...this.core.running.values()].filter(({ isExposed }) => isExposed) : [];
      for (const operation of exposed) cancelOperation(this.core, operation, this.#effects);
      if (this.#sendToBackend === null) this.batches = new Batches(this.#shared, this.#self, config, this.core.number);
      stepConfig(this.core, config, connected, now, this.#effects);
    } else {
      for (let place = 0; place < config.members.length; place++) {
        const isConnected = (connected & (1 << place)) !== 0;
        const wasConnected = (this.core.connected & (1 << place)) !== 0;
        if (isConnected !== wasConnected) stepConnected(this.core, place, isConnected, now, this.#effects);
      }
    }
    this.#applyEffects();
  }

  onPeerRequest({ key }: RegisterRequest): void {
    const operation = this.#isClosed ? null : this.#overtaken.take(key);
    if (operation === null) return;
    wake(this.core, operation, this.#readClock(), this.#effects);
    this.#applyEffects();
  }

  areAllConnected(): boolean {
    const { config, connected } = this.core;
    return config !== null && connected === (1 << config.members.length) - 1;
  }

  hasQuorum(): boolean {
    return hasQuorum(this.core);
  }

  get runningCount(): number {
    const waiting = this.#changes.waiting.size + this.#contenders.waiting.size + this.#admission.waiting.size;
    return this.core.running.size + waiting;
  }

  /** The queued operations, which have not started. */
  #waiting(): Operation[] {
    return [...this.#changes.waiting, ...this.#contenders.waiting, ...this.#admission.waiting];
  }

  close(): void {
    this.#isClosed = true;
    this.#tick?.cancel();
    for (const operation of this.#waiting()) this.#settle(operation, ENDED);
    this.#purgeDelay.close();
    for (const operation of this.core.running.values()) {
      // An operation in the `collecting` phase has already received its outcome.
      if (operation.phase !== 'collecting') this.#settle(operation, operation.isExposed ? LOST : ENDED);
    }
  }

  #start(operation: Operation): void {
    if (this.#contenders.enter(operation) && this.#admission.enter(operation, this.#nowMs)) this.#begin(operation);
  }

  /** Continues an operation that `Contenders` has released. */
  #resume(operation: Operation): void {
    if (operation.phase === 'waiting') return resume(this.core, operation, this.#nowMs, this.#effects);
    // The operation may have resumed by itself, or its outcome may already be among the pending effects.
    if (operation.phase !== 'new') return;
    // A leader bypasses admission control, because the operations that wait for it may occupy all capacity.
    if (this.#admission.enter(operation, this.#nowMs, this.#contenders.leads(operation))) this.#begin(operation);
  }

  #startWaiting(): void {
    for (let next = this.#admission.next(this.#nowMs); next !== null; next = this.#admission.next(this.#nowMs))
      this.#begin(next);
  }

  /**
   * Starts the first attempt. The local acceptor's state lets it skip ballots that would be refused: rounds that were
   * used by other proposers or before a restart, and an outdated ballot that was reserved by the previous change. It
   * also tells whether a change is likely to create its key.
   */
  #begin(operation: Operation): void {
    const { core } = this;
    const own = this.#shared.acceptor?.core ?? null;
    if (own !== null) {
      if (own.clock > core.clock) core.clock = own.clock;
      const next = core.cache.get(operation.key)?.next;
      if (next !== undefined && isOutdated(own, operation.key, next)) core.cache.delete(operation.key);
      operation.isKeyNew = operation.kind === 'change' && !own.keys.has(operation.key);
    }
    startOperation(core, operation, this.#nowMs, this.#effects);
  }

  /** Reads the clock and caches the time for all work that one outside call causes. */
  #readClock(): number {
    return (this.#nowMs = this.#shared.env.now());
  }

  /** Applies effects until none is left. Replies from the local acceptor add further effects. */
  #applyEffects(): void {
    if (this.#isApplying) return;
    this.#isApplying = true;
    const effects = this.#effects;
    try {
      while (this.#appliedCount < effects.length) this.#applyEffect(effects[this.#appliedCount++] as ProposerEffect);
    } catch (error) {
      // The proposer's state may be inconsistent, so its process exits. The error is not thrown to the caller.
      if (!this.#self.signal.aborted) this.#self.exit(this.#self.pid, reasonOf(error));
    }
    if (effects.length >= EFFECTS_BEFORE_RESET) {
      effects.length = 0;
      this.#appliedCount = 0;
    }
    this.#isApplying = false;
    if (this.runningCount > 0) this.#armTick();
  }

  #applyEffect(effect: ProposerEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#send(effect.to, this.#withReservation(effect.message));
      case 'hint':
        return this.#hint(effect.message);
      case 'answer':
        this.#admission.leave(effect.operation, effect.outcome, this.#nowMs);
        if (effect.outcome.kind === 'ok') this.#attemptTimeout.onDone(effect.operation, this.#nowMs);
        this.#starvation.onAnswer(effect.operation, effect.outcome, this.#nowMs);
        this.#overtaken.delete(effect.operation.key);
        this.#settle(effect.operation, effect.outcome);
        if (effect.operation.kind === 'change') this.#startNextChange(effect.operation);
        return this.#startWaiting();
      case 'backOff':
        return this.#backOff(effect.operation, effect.leastMs, effect.mostMs);
      case 'garbage':
        return this.#shared.acceptor?.maintenance.collectLater(effect.key);
      case 'adopt':
        // The cluster service gets the configuration from the same node, and sends a new view.
        return;
    }
  }

  #backOff(operation: Operation, leastMs: number, mostMs: number): void {
    const { core } = this;
    if (operation.phase !== 'waiting') return;
    const contends = isContending(core, operation);
    const lostMs = contends ? this.#contenders.onLost(operation, this.#nowMs, core.limits.attemptMs) : 0;
    if (lostMs === null) return void (operation.wakeAtMs = Infinity);
    if (!contends) for (const next of this.#contenders.dissolve(operation)) this.#resume(next);
    let longestMs = Math.max(mostMs, lostMs);
    if (contends && reservesNext(operation)) {
      // Reservations order the competing proposers, so a long backoff would only let newer changes go first.
      longestMs = Math.min(longestMs, RESERVING_BACKOFF_ATTEMPTS * this.#attemptMs(operation));
      core.clock += this.#starvation.roundsToSkip(this.#nowMs);
    }
    operation.wakeAtMs = this.#nowMs + leastMs + this.#shared.env.random() * (longestMs - leastMs);
    this.#attemptTimeout.onBackOff(operation, this.#nowMs);
    this.#overtaken.add(operation);
    // The competing put may already be chosen.
    if (this.#overtaken.take(operation.key) !== null) wake(core, operation, this.#nowMs, this.#effects);
  }

  #attemptMs(operation: Operation): number {
    return Math.max(this.core.limits.slowMsMin, this.core.roundTripMs, this.#contenders.lastLostMs(operation));
  }

  #withReservation(message: RegisterRequest): RegisterRequest {
    if (message.kind !== 'prepare' || message.fast !== null) return message;
    const operation = this.core.running.get(message.ballot.round);
    if (operation === undefined) return message;
    const reservation = this.#starvation.reservationFor(operation, this.#attemptMs(operation), this.#nowMs);
    return reservation === null ? message : { ...message, reservation };
  }

  #send(places: number, message: RegisterRequest): void {
    this.#push(places, message);
    this.#armFlush();
    if (this.#ownPlace >= 0 && (places & (1 << this.#ownPlace)) !== 0) this.#sendLocal(message);
  }

  #push(places: number, message: RegisterRequest): void {
    if (this.#sendToBackend !== null) this.#sendToBackend(places, message);
    else this.batches?.add(places, message);
  }

  #sendLocal(message: RegisterRequest): void {
    const { acceptor } = this.#shared;
    const reply: RegisterReply | null =
      acceptor === null
        ? { kind: 'inactive', from: this.#ownPlace, epoch: message.epoch, ballot: message.ballot, clock: 0 }
        : acceptor.handleLocal(message);
    if (reply !== null) stepReply(this.core, reply, this.#nowMs, this.#effects);
  }

  /**
   * Sends a hint to all connected members. Nothing waits for a hint, so it joins the next batch or leaves at the next
   * tick.
   */
  #hint(message: Chosen | Purge): void {
    if (message.kind === 'purge') return this.#purgeDelay.add(message);
    this.#broadcast(message);
    this.#armTick();
  }

  #broadcast(message: RegisterRequest): void {
    this.#push(this.core.connected, message);
    if (this.#ownPlace >= 0) this.#shared.acceptor?.handleLocal(message);
  }

  #sendPurges(messages: Iterable<Purge>): void {
    if (this.#isClosed) return;
    const { cache, config } = this.core;
    for (const message of messages) {
      if (message.epoch !== config?.epoch) continue;
      // A member that has purged the key refuses the ballot that was promised with the tombstone.
      const next = cache.get(message.key)?.next;
      if (next !== undefined && isLower(next, message.lowWater)) cache.delete(message.key);
      this.#broadcast(message);
    }
    this.#flush();
  }

  #startNextChange(before: Operation): void {
    const next = this.#changes.next(before, this.#nowMs);
    if (next !== null) this.#start(next);
  }

  #settle(operation: Operation, settled: Settled): void {
    this.counts.add(operation, settled.kind, this.#nowMs - operation.sinceMs);
    if (!this.#isClosed) for (const next of this.#contenders.leave(operation)) this.#resume(next);
    (operation.tag as Settle | undefined)?.(settled);
  }

  #armFlush(): void {
    if (this.#flushArmed) return;
    this.#flushArmed = true;
    // Flushing at the end of the turn batches all requests that one batch of replies causes.
    this.#shared.env.endOfTurn(this.#flush);
  }

  readonly #flush = (): void => {
    this.#flushArmed = false;
    if (!this.#isClosed) this.batches?.flush();
  };

  #armTick(afterMs: number = TICK_MS): void {
    const atMs = this.#nowMs + afterMs;
    if (this.#isClosed || (this.#tick !== null && this.#tickAtMs <= atMs)) return;
    this.#tick?.cancel();
    this.#tickAtMs = atMs;
    this.#tick = this.#shared.env.setTimer(afterMs, this.#onTick, true);
  }

  readonly #onTick = (): void => {
    this.#tick = null;
    if (this.#isClosed) return;
    // A Map in V8's old generation drags every later entry there too, so it is replaced with a copy.
    if (this.core.running.size <= IN_FLIGHT_MAX) this.core.running = new Map(this.core.running);
    shortenRefusedAttempts(this.core, this.#readClock());
    stepTime(this.core, this.#nowMs, this.#effects);
    if (this.#nowMs >= this.#nextExpiryScanMs) this.#cancelExpired();
    this.#admission.onTick();
    this.#startWaiting();
    if (this.#appliedCount < this.#effects.length) this.#applyEffects();
    else if (this.runningCount > 0) this.#armTick(Math.max(TICK_MS, timeUntilDue(this.core, this.#nowMs, TICK_MS_MAX)));
    this.#flush();
  };

  /** Times out the queued operations whose deadline has passed. */
  #cancelExpired(): void {
    const waiting = this.#waiting();
    const expired = waiting.filter(({ deadlineMs }) => this.#nowMs >= deadlineMs);
    for (const operation of expired.slice(0, EXPIRED_PER_TICK)) this.cancel(operation);
    if (expired.length <= EXPIRED_PER_TICK)
      this.#nextExpiryScanMs = this.#nowMs + waiting.length * SCAN_PAUSE_MS_PER_OPERATION;
  }
}
