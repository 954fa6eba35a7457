/**
 * The process that sends one thread's calls to the actors of one type. It resends a call until its deadline: after a
 * redirect, after the loss of a connection, and when the host is no longer a member.
 */
import { isDown, type Pid, type Self } from '../../runtime/index.ts';
import { innerOf, FifoSet, onAbort, refuseNextTurn, type Scheduler, type Timer } from '../../runtime/internal.ts';
import { StoreError } from '../errors.ts';
import { markInternal } from '../servers/processes.ts';
import { actorError } from './error-messages.ts';
import { isServiceExpected } from '../coordination/lock-server/client.ts';
import { fromSentError } from '../coordination/lock-server/messages.ts';
import { capacityAt, type CallBudget } from './capacity.ts';
import { shardOfActor } from '../coordination/placement/choice.ts';
import { Members } from '../coordination/placement/members.ts';
import { hasReturned, labelOf, PROBE, valueOf } from './messages.ts';
import { stateTooNew } from './opened-state.ts';
import type { ActorAnswer, ActorCall, ActorReply, ActorRequest } from './messages.ts';

interface PendingCall {
  readonly request: ActorRequest;
  readonly startedMs: number;
  readonly timeoutMs: number;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
  readonly deadline: Timer;
  unlisten: (() => void) | null;
  number: number;
  sentAtMs: number;
  attempt: number;
  /** The host that the latest attempt went to; null while the call waits for the next tick. */
  host: Pid | null;
  isUncertain: boolean;
  isRedirected: boolean;
  /** The hosts whose class is older than the actor's state, and the error if no other host is left. */
  outdated: { readonly hosts: Set<string>; readonly error: StoreError } | null;
}

const TICK_MS = 100;
/** Further attempts wait for the next tick, so that a call does not spin while an actor is unavailable. */
const IMMEDIATE_ATTEMPTS = 4;
const ROUTES_MAX = 10_000;

const isAnyDown = isDown();

export class Caller {
  readonly members: Members;
  readonly #at: Scheduler;
  readonly #type: string;
  readonly #self: Self;
  readonly #session: string;
  readonly #calls = new Map<number, PendingCall>();
  /** The same calls by actor, in the order of their numbers. */
  readonly #byKey = new Map<string, FifoSet<PendingCall>>();
  /** The owners of actors that are not where `Members.place` expects them. */
  readonly #routes = new Map<string, Pid>();
  readonly #budget: CallBudget;
  /** The calls that are refused between two ticks share one error, because their errors could fill the heap too. */
  #overloaded: StoreError | null = null;
  #lastNumber = 0;
  #isTicking = false;

  constructor(at: Scheduler, type: string) {
    this.#at = at;
    this.#type = type;
    this.#budget = capacityAt(at).sent;
    this.#session = Buffer.from(at.env.randomBytes(12)).toString('base64url');
    this.#self = at.find(at.spawn((self) => this.#run(self))) as Self;
    markInternal(this.#self);
    innerOf(this.#self).duty = 'service';
    onAbort(this.#self.signal, () => this.#failAll());
    this.members = new Members(this.#self, type);
    this.members.listeners.add(() => this.#resendStranded());
  }

  call(request: ActorRequest, timeoutMs: number, signal?: AbortSignal): Promise<unknown> {
    const { env, timers, nodeName } = this.#at;
    if (this.#budget.isExhausted && request.method !== PROBE) {
      this.#overloaded ??= actorError('actor_calls_overloaded', 'not-applied', { node: nodeName.name });
      this.#scheduleTick();
      return refuseNextTurn(env, this.#overloaded);
    }
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) throw this.#abortError(request, 'not-applied', signal);
      const call: PendingCall = {
        request,
        startedMs: env.now(),
        timeoutMs,
        resolve,
        reject,
        deadline: timers.add(timeoutMs, () => this.#fail(call, this.#timeoutError(call))),
        unlisten: null,
        number: 0,
        sentAtMs: env.systemTime(),
        attempt: 0,
        host: null,
        isUncertain: false,
        isRedirected: false,
        outdated: null,
      };
      if (signal !== undefined)
        call.unlisten = onAbort(signal, () => this.#fail(call, this.#abortError(request, 'unknown', signal)));
      this.#budget.take(request);
      this.#add(call);
      this.#send(call);
      this.#scheduleTick();
    });
  }

  async #run(self: Self): Promise<void> {
    for (;;) {
      const message = await self.receive();
      if (isAnyDown(message)) {
        this.members.onDown(message);
        this.#resendStranded();
      } else if (Array.isArray(message)) {
        const [number, attempt, answer] = message as unknown as ActorReply;
        const call = this.#calls.get(number);
        // An earlier attempt may have changed nothing, while the latest one is about to change the actor.
        if (call?.attempt === attempt && call.host !== null) this.#onAnswer(call, call.host, answer);
      }
    }
  }

  #onAnswer(call: PendingCall, host: Pid, answer: ActorAnswer): void {
    const { key, method } = call.request;
    call.host = null;
    call.isRedirected = answer.kind === 'moved';
    switch (answer.kind) {
      case 'done':
        this.#finish(call);
        return (hasReturned(answer.outcome) ? call.resolve : call.reject)(valueOf(answer.outcome));
      case 'refused':
        // The outcome of an earlier attempt can be learned only from a call that the host queues.
        if (call.isUncertain && answer.error.code === 'overloaded') return;
        return this.#refuse(call, fromSentError(answer.error));
      case 'outdated': {
        const error = stateTooNew(labelOf(this.#type, key), answer.version, answer.known);
        (call.outdated ??= { hosts: new Set(), error }).hosts.add(host.key);
        this.#routes.delete(key);
        return this.#send(call);
      }
      case 'forgotten':
        if (call.isUncertain) {
          const fields = { call: labelOf(this.#type, key, method) };
          return this.#fail(call, actorError('actor_call_forgotten', 'unknown', fields));
        }
        // No attempt has run, so the call can start over as a new one.
        this.#remove(call);
        this.#add(call);
        call.sentAtMs = Math.max(this.#at.env.systemTime(), answer.forgottenMs + 1);
        break;
      case 'moved':
        if (this.#routes.size === ROUTES_MAX) this.#routes.clear();
        this.#routes.set(key, answer.owner);
        break;
      case 'retry':
        call.isUncertain ||= answer.mayHaveRun;
        if (answer.isStopping) this.members.onStopping(host);
        this.#routes.delete(key);
    }
    if (call.attempt < IMMEDIATE_ATTEMPTS) this.#send(call);
  }

  /** Leaves the call for the next tick if no host can take it now. */
  #send(call: PendingCall): void {
    const { request, number, sentAtMs, isUncertain, outdated } = call;
    const { members } = this;
    const isNested = request.path !== undefined;
    const except = outdated?.hosts;
    if (outdated !== null && !members.hasOtherThan(outdated.hosts)) return this.#refuse(call, outdated.error);
    const shard = shardOfActor(request.key);
    const placed = members.place(shard, false, except) ?? (isNested ? members.place(shard, true, except) : null);
    const route = this.#routes.get(request.key);
    const host = route !== undefined && members.has(route) ? route : placed;
    if (host === null) return;
    // The owner may release the actor, so the next attempt asks another host again.
    if (!members.isConnected(host)) return void this.#routes.delete(request.key);
    call.host = host;
    const message: ActorCall = {
      ...request,
      from: this.#self.pid,
      session: this.#session,
      number,
      attempt: ++call.attempt,
      doneBelow: this.#byKey.get(request.key)?.first?.number ?? number,
      sentAtMs,
      timeoutMs: call.startedMs + call.timeoutMs - this.#at.env.now(),
      isUncertain,
      onlyIfActive: !call.isRedirected && !host.equals(placed),
    };
    this.#at.send(this.#self.pid, host, message);
  }

  #resendStranded(): void {
    for (const call of this.#calls.values()) {
      if (call.host !== null && this.members.isConnected(call.host)) continue;
      call.isUncertain ||= call.host !== null;
      call.host = null;
      this.#send(call);
    }
  }

  #scheduleTick(): void {
    if (this.#isTicking) return;
    this.#isTicking = true;
    this.#at.timers.add(TICK_MS, () => {
      this.#isTicking = false;
      this.#overloaded = null;
      if (!isServiceExpected(this.#at)) this.#failAll();
      const [oldest] = this.#calls.values();
      if (oldest === undefined) return;
      // A host that is paused or partitioned stays connected for a while. Only the lock shows that it has left.
      if (oldest.startedMs + TICK_MS <= this.#at.env.now()) this.members.refresh();
      this.#resendStranded();
      this.#scheduleTick();
    });
  }

  #add(call: PendingCall): void {
    const { key } = call.request;
    this.#calls.set((call.number = ++this.#lastNumber), call);
    this.#byKey.set(key, (this.#byKey.get(key) ?? new FifoSet<PendingCall>()).add(call));
  }

  #remove(call: PendingCall): void {
    const { key } = call.request;
    const others = this.#byKey.get(key);
    this.#calls.delete(call.number);
    others?.delete(call);
    // Reading `first` advances the set's iterator, which would otherwise retain the finished calls and their results.
    if (others?.first === undefined) this.#byKey.delete(key);
  }

  #finish(call: PendingCall): void {
    this.#remove(call);
    this.#budget.giveBack(call.request);
    this.#at.timers.drop(call.deadline);
    call.unlisten?.();
  }

  #fail(call: PendingCall, error: StoreError): void {
    this.#finish(call);
    call.reject(error);
  }

  /** Fails a call whose latest attempt has not run. An earlier attempt may have. */
  #refuse(call: PendingCall, error: StoreError): void {
    const { code, message, details } = error;
    this.#fail(call, call.isUncertain ? new StoreError(code, 'unknown', message, { details }) : error);
  }

  #failAll(): void {
    for (const call of this.#calls.values()) {
      const { key, method } = call.request;
      const outcome = call.isUncertain || call.host !== null ? 'unknown' : 'not-applied';
      this.#fail(call, actorError('actor_call_stopped', outcome, { call: labelOf(this.#type, key, method) }));
    }
  }

  #timeoutError({ request: { key, method }, timeoutMs, attempt }: PendingCall): StoreError {
    const fields = { call: labelOf(this.#type, key, method), timeoutMs };
    return actorError(attempt === 0 ? 'actor_no_host' : 'actor_call_timeout', 'unknown', fields);
  }

  #abortError({ key, method }: ActorRequest, outcome: 'unknown' | 'not-applied', signal: AbortSignal): StoreError {
    return actorError('actor_call_aborted', outcome, { call: labelOf(this.#type, key, method) }, signal.reason);
  }
}
