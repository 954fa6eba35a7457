/**
 * Runs calls, messages and timers in an actor's turn: from the stored results, or by running a method.
 *
 * An `async` method and a timer start only when the state that they will see is durable. Other methods may start while
 * the write of earlier calls is in flight.
 */
import { Exit } from '../../runtime/index.ts';
import { innerOf, type LocalProcess, type Scheduler } from '../../runtime/internal.ts';
import { log } from '../coordination/log-messages.ts';
import type { Committer } from './committer.ts';
import { actorError } from './error-messages.ts';
import type { ActorInstance, Finish, Invocation } from './instance.ts';
import { KeyUse } from './idempotency.ts';
import { done, failed, failureOf, hasReturned, labelOf, OPEN, PID, returned } from './messages.ts';
import type { ActorAnswer, ActorCall, Outcome } from './messages.ts';
import { CALL_MS_MAX } from './options.ts';
import type { ActorRecord, ActorTimer } from './record.ts';
import type { HeldMessage } from './rows/ledger.ts';

/** A wake-up starts timers for this long. The others wait for the next one, so that calls get their turn. */
const WAKEUP_MS = 100;
const TIMER_RETRY_MS_MIN = 1000;
const TIMER_RETRY_MS_MAX = 600_000;

export class Runner {
  readonly #at: Scheduler;
  readonly #self: LocalProcess;
  readonly #instance: ActorInstance;
  readonly #record: ActorRecord;
  readonly #committer: Committer;

  constructor(self: LocalProcess, instance: ActorInstance, record: ActorRecord, committer: Committer) {
    this.#at = innerOf(self).scheduler;
    this.#self = self;
    this.#instance = instance;
    this.#record = record;
    this.#committer = committer;
  }

  /** Returns a promise only if the call has to wait. It rejects if the activation has ended. */
  answer(call: ActorCall): ActorAnswer | Promise<ActorAnswer> {
    if (call.method === PID) return done(returned(PID, this.#self.pid));
    return this.once(call, (finish) =>
      this.#unlessKeyUsed(call, finish, (keyed) => this.#invoke(this.invocationOf(call), keyed)),
    );
  }

  /** Answers a call with its stored result, or else runs it and stores the result if it has changed the record. */
  once(
    call: ActorCall,
    run: (finish: Finish<ActorAnswer>) => ActorAnswer | Promise<ActorAnswer>,
  ): ActorAnswer | Promise<ActorAnswer> {
    const record = this.#record;
    const { changes, results } = record;
    const known = results.find(call);
    if (known === undefined) return run((outcome) => this.#remember(call, outcome, record.changes !== changes));
    return known === null ? { kind: 'forgotten', forgottenMs: results.forgottenMs } : done(known);
  }

  /** Runs a message, unless its idempotency key has been used. `start` takes the place of running the method. */
  deliver(message: HeldMessage, finish: Finish<void>, start?: () => void): void | Promise<void> {
    return this.#unlessKeyUsed(message, finish, (keyed) =>
      start === undefined ? this.#invoke(this.invocationOf(message), keyed) : (start(), keyed(returned('', undefined))),
    );
  }

  invocationOf(request: ActorCall | HeldMessage): Invocation {
    const { method, args, idempotencyKey, trace } = request;
    const id = idempotencyKey ?? ('id' in request ? request.id : `${request.session}.${request.number}`);
    return {
      callId: `${this.#label(method)}/${id}`,
      method,
      args,
      trace,
      isMessage: 'id' in request,
      path: ('path' in request && request.path) || [],
    };
  }

  /** Creates the actor's object if there is none. The result is null, or the outcome of a failure. */
  open(invocation: Invocation): Outcome | null | Promise<Outcome | null> {
    return this.#invoke({ ...invocation, method: OPEN }, (outcome) => (hasReturned(outcome) ? null : outcome));
  }

  #unlessKeyUsed<T>(
    request: ActorCall | HeldMessage,
    finish: Finish<T>,
    run: (finish: Finish<T>) => T | Promise<T>,
  ): T | Promise<T> {
    if (request.idempotencyKey === undefined || 'isStarted' in request) return run(finish);
    const [{ env }, record] = [this.#at, this.#record];
    const sentMs = 'id' in request ? request.sentMs : env.systemTime();
    const key = new KeyUse(record, request, sentMs, this.#instance.profile.definition.retentionMs);
    const useKey = (outcome: Outcome): T => {
      if (!hasReturned(outcome)) return finish(outcome);
      key.use(outcome, env.systemTime());
      record.touch(env.systemTime());
      return finish(outcome);
    };
    const found = key.find(this.#label(request.method));
    if (!(found instanceof Promise)) return found === null ? run(useKey) : finish(found);
    return found.then((outcome) =>
      outcome === null ? (this.#instance.undoLateChanges(), run(useKey)) : finish(outcome),
    );
  }

  /**
   * A resent call is stored even if it changed nothing. Otherwise its first attempt could arrive late, find another
   * state, and change it after the caller had seen a throw or a refusal.
   */
  #remember(call: ActorCall, outcome: Outcome, hasChanged: boolean): ActorAnswer {
    if (hasChanged || call.isUncertain) {
      this.#record.results.add(call, outcome);
      this.#record.touch(this.#at.env.systemTime());
    }
    return done(outcome);
  }

  /**
   * Runs one invocation on the actor. `finish` runs in the same step as the commit, so that no write contains the new
   * state without the outcome.
   */
  #invoke<T>(invocation: Invocation, finish: Finish<T>): T | Promise<T> {
    const [at, instance] = [this.#at, this.#instance];
    const { method } = invocation;
    if (method !== OPEN && !instance.profile.definition.methods.has(method)) {
      const fields = { actor: this.#label(), method, node: this.#self.node };
      return finish(failed(actorError('actor_method_missing', 'not-applied', fields)));
    }
    const isReady = instance.isActive && !instance.mayWait(invocation);
    const result = isReady ? instance.invoke(invocation, finish) : this.#prepareAndInvoke(invocation, finish);
    if (!(result instanceof Promise)) return result;
    const watchdog = at.timers.add(CALL_MS_MAX, () => {
      if (!this.#self.alive) return;
      log(at, { code: 'actor_stuck', call: this.#label(method), limitMs: CALL_MS_MAX });
      const end = (): void => innerOf(this.#self).end(Exit.killed);
      if (invocation.isMessage !== true || !instance.abandon()) return end();
      // The attempt is counted, or the message would stop the actor again and again.
      finish(failed(actorError('actor_method_stuck', 'unknown', { call: this.#label(method), limit: CALL_MS_MAX })));
      Promise.resolve(this.#committer.whenDurable(true)).then(end, end);
    });
    return result.finally(() => at.timers.drop(watchdog));
  }

  async #prepareAndInvoke<T>(invocation: Invocation, finish: Finish<T>): Promise<T> {
    const instance = this.#instance;
    const { method, timer } = invocation;
    if (!instance.isActive) {
      await this.#committer.whenDurable(true);
      const failure = await instance.activate(invocation);
      if (failure !== null) return finish(failure);
      // `onActivate` may have canceled the timer that woke the actor.
      const isObsolete = !this.#self.alive || (timer !== undefined && !this.#record.timers.includes(timer));
      if (isObsolete) return finish(returned(method, null));
    }
    if (instance.mayWait(invocation)) {
      instance.storeRandomValues();
      await this.#committer.whenDurable(true);
    }
    instance.undoLateChanges();
    return instance.invoke(invocation, finish);
  }

  async runTimers(): Promise<void> {
    const record = this.#record;
    const { env } = this.#at;
    const [nowMs, untilMs] = [env.systemTime(), env.now() + WAKEUP_MS];
    for (const timer of record.timers.filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs)) {
      if (record.timers.includes(timer)) await this.#runTimer(timer);
      if (!this.#self.alive || env.now() >= untilMs) break;
    }
    record.purgeIfDue(nowMs);
  }

  #runTimer(timer: ActorTimer): void | Promise<void> {
    const [at, record] = [this.#at, this.#record];
    const { name, method, args, firstDueMs, failures } = timer;
    const call = this.#label(method);
    return this.#invoke({ callId: `${call}/${name}@${firstDueMs}`, method, args, path: [], timer }, (outcome) => {
      const nowMs = at.env.systemTime();
      if (!hasReturned(outcome)) {
        const retryMs = Math.min(TIMER_RETRY_MS_MIN * 2 ** failures, TIMER_RETRY_MS_MAX);
        const next = { ...timer, dueMs: Math.ceil(nowMs + retryMs), failures: failures + 1 };
        record.timers = record.timers.map((one) => (one === timer ? next : one));
        log(at, { code: 'actor_timer_failed', call, timer: name, retryMs, ...failureOf(outcome) });
      }
      record.touch(nowMs);
    });
  }

  #label(method?: string): string {
    return labelOf(this.#instance.profile.definition.type, this.#instance.key, method);
  }
}
