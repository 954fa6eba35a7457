/**
 * Sends one thread's calls to the actors of one type. It resends a call until its deadline: when its shard has moved,
 * after the loss of a connection, and when the host is no longer a member.
 */
import type { Pid } from '../../../runtime/index.ts';
import { FifoSet, onAbort, refuseNextTurn, type Scheduler, type Timer } from '../../../runtime/internal.ts';
import { isServiceExpected } from '../../coordination/lock-server/client.ts';
import { fromSentError } from '../../coordination/lock-server/messages.ts';
import { shardOfActor } from '../../coordination/placement/choice.ts';
import { StoreError } from '../../errors.ts';
import { labelOf } from '../address.ts';
import { PROBE, type ActorAnswer, type ActorRequest, type SentCall } from '../call.ts';
import { capacityAt, type CallBudget } from '../capacity.ts';
import { actorError } from '../error-messages.ts';
import { hasReturned, valueOf } from '../outcome.ts';
import type { Router } from '../routing/router.ts';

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
  attempts: number;
  /** The id of the attempt that is on its way. It is null while the call waits for a host. */
  sent: number | null;
  isUncertain: boolean;
}

const TICK_MS = 100;
/** Further attempts wait for the next tick, so that a call does not spin while an actor is unavailable. */
const IMMEDIATE_ATTEMPTS = 4;

export class Caller {
  readonly #at: Scheduler;
  readonly #router: Router;
  readonly #calls = new Set<PendingCall>();
  /** The same calls by actor, in the order of their numbers. */
  readonly #byKey = new Map<string, PendingCall | FifoSet<PendingCall>>();
  readonly #budget: CallBudget;
  /** The calls that are refused between two ticks share one error, because their errors could fill the heap too. */
  #overloaded: StoreError | null = null;
  #lastNumber = 0;
  #isTicking = false;

  constructor(at: Scheduler, router: Router) {
    this.#at = at;
    this.#router = router;
    this.#budget = capacityAt(at).sent;
    onAbort(router.signal, () => this.#failAll());
    router.listeners.add(() => this.#sendWaiting());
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
        attempts: 0,
        sent: null,
        isUncertain: false,
      };
      if (signal !== undefined)
        call.unlisten = onAbort(signal, () => this.#fail(call, this.#abortError(request, 'unknown', signal)));
      this.#budget.take(request);
      this.#add(call);
      this.#send(call, call.startedMs);
      this.#scheduleTick();
    });
  }

  #onAnswer(call: PendingCall, host: Pid, answer: ActorAnswer | null): void {
    call.sent = null;
    if (typeof answer === 'string') {
      this.#finish(call);
      return (hasReturned(answer) ? call.resolve : call.reject)(valueOf(answer));
    }
    switch (answer?.kind) {
      case undefined:
        call.isUncertain = true;
        return;
      case 'refused':
        // The outcome of an earlier attempt can be learned only from a call that the host queues.
        if (call.isUncertain && answer.error.code === 'overloaded') return;
        return this.#refuse(call, fromSentError(answer.error));
      case 'forgotten':
        if (call.isUncertain)
          return this.#fail(call, actorError('actor_call_forgotten', 'unknown', this.#fieldsOf(call.request)));
        // No attempt has run, so the call can start over as a new one.
        this.#remove(call);
        this.#add(call);
        call.sentAtMs = Math.max(this.#at.env.systemTime(), answer.forgottenMs + 1);
        break;
      case 'retry':
        call.isUncertain ||= answer.mayHaveRun;
        if (answer.isStopping === true) this.#router.members.onStopping(host);
        this.#router.refresh();
        if (!answer.mayHaveRun && host.equals(this.#hostFor(call))) return;
    }
    if (call.attempts < IMMEDIATE_ATTEMPTS) this.#send(call, this.#at.env.now());
  }

  /** A call that is finishing on a stopping host may need another actor, and there may be no other host. */
  #hostFor({ request }: PendingCall): Pid | null {
    return this.#router.hostFor(shardOfActor(request.key), request.options?.path !== undefined);
  }

  /** Leaves the call waiting if no host can take it now. */
  #send(call: PendingCall, nowMs: number): void {
    const host = this.#hostFor(call);
    if (host === null) return;
    const { request, number, sentAtMs, isUncertain } = call;
    const { key, method, args, options = null } = request;
    const others = this.#byKey.get(key);
    const doneBelow = (others instanceof FifoSet ? others.first : others)?.number ?? number;
    const timeoutMs = Math.ceil(call.startedMs + call.timeoutMs - nowMs);
    const sent: SentCall = [key, method, args, number, doneBelow, sentAtMs, timeoutMs, isUncertain, options];
    call.attempts += 1;
    call.sent = this.#router.link.request(host, 'call', sent, args.length, (answer) =>
      this.#onAnswer(call, host, answer),
    );
  }

  #sendWaiting(): void {
    for (const call of this.#calls) if (call.sent === null) this.#send(call, this.#at.env.now());
  }

  #scheduleTick(): void {
    if (this.#isTicking) return;
    this.#isTicking = true;
    this.#at.timers.add(TICK_MS, () => {
      this.#isTicking = false;
      this.#overloaded = null;
      if (!isServiceExpected(this.#at)) this.#failAll();
      const [oldest] = this.#calls;
      if (oldest === undefined) return;
      // A host that is paused or partitioned stays connected for a while. Only the store shows that it has left.
      if (oldest.startedMs + TICK_MS <= this.#at.env.now()) this.#router.refresh();
      this.#sendWaiting();
      this.#scheduleTick();
    });
  }

  #add(call: PendingCall): void {
    const { key } = call.request;
    const others = this.#byKey.get(key);
    call.number = ++this.#lastNumber;
    this.#calls.add(call);
    if (others instanceof FifoSet) others.add(call);
    else this.#byKey.set(key, others === undefined ? call : new FifoSet<PendingCall>().add(others).add(call));
  }

  #remove(call: PendingCall): void {
    const { key } = call.request;
    const others = this.#byKey.get(key);
    this.#calls.delete(call);
    // Reading `first` advances the set's iterator, which would otherwise retain the finished calls and their results.
    if (!(others instanceof FifoSet) || (others.delete(call), others.first === undefined)) this.#byKey.delete(key);
  }

  #finish(call: PendingCall): void {
    this.#remove(call);
    this.#budget.giveBack(call.request);
    this.#at.timers.drop(call.deadline);
    call.unlisten?.();
    if (call.sent !== null) this.#router.link.cancel(call.sent);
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
    for (const call of this.#calls) {
      const outcome = call.isUncertain || call.sent !== null ? 'unknown' : 'not-applied';
      this.#fail(call, actorError('actor_call_stopped', outcome, this.#fieldsOf(call.request)));
    }
  }

  #timeoutError({ request, timeoutMs, attempts }: PendingCall): StoreError {
    return actorError(attempts === 0 ? 'actor_no_host' : 'actor_call_timeout', 'unknown', {
      ...this.#fieldsOf(request),
      timeoutMs,
    });
  }

  #abortError(request: ActorRequest, outcome: 'unknown' | 'not-applied', signal: AbortSignal): StoreError {
    return actorError('actor_call_aborted', outcome, this.#fieldsOf(request), signal.reason);
  }

  #fieldsOf({ key, method }: ActorRequest): { call: string } {
    return { call: labelOf(this.#router.type, key, method) };
  }
}
