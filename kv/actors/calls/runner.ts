/**
 * Runs calls, messages and timers on an actor's object, in its turn: from the stored results, or by running a method.
 *
 * An `async` method and a timer start only when the state that they will see is durable. Other methods may start while
 * the commit of earlier calls is in flight.
 */
import { Exit } from '../../../runtime/index.ts';
import { innerOf, type LocalProcess, type Scheduler } from '../../../runtime/internal.ts';
import { log } from '../../coordination/log-messages.ts';
import { CALL_MS_MAX, OPEN, PID, type ActorAnswer, type ActorCall } from '../call.ts';
import { actorError } from '../error-messages.ts';
import type { Message } from '../message.ts';
import { failed, hasReturned, returned, type Outcome } from '../outcome.ts';
import type { ActorInstance, Finish, Invocation } from '../state/instance.ts';
import type { StoredRun } from '../state/transaction.ts';
import type { ActorRecord } from '../storage/record.ts';

const NO_PATH: Invocation['path'] = [];

export class Runner {
  readonly self: LocalProcess;
  readonly instance: ActorInstance;
  /** The id of the message or of the parked timer that is running. */
  messageId: string | null = null;
  readonly #at: Scheduler;
  readonly #host: LocalProcess;
  readonly #record: ActorRecord;
  /** Ends the invocation that is waiting. */
  #interrupt: ((outcome: Outcome) => void) | null = null;
  #isPreparing = false;
  #isCanceled = false;

  /** The runner ends with its process. If its host has ended too, the running method has no outcome. */
  constructor(self: LocalProcess, host: LocalProcess, instance: ActorInstance, record: ActorRecord) {
    this.#at = innerOf(self).scheduler;
    this.self = self;
    this.instance = instance;
    this.#host = host;
    this.#record = record;
    self.onEnd = () => (host.alive ? this.#interrupt?.(this.interrupted()) : instance.abandon());
  }

  /** Rolls back the running method, and ends the process. */
  end(reason: unknown): void {
    innerOf(this.self).end(reason);
  }

  /** Ends the process like `end`. The messages, tasks and timers that are running use up no attempt. */
  cancel(): void {
    this.#isCanceled ||= this.self.alive;
    this.end(Exit.killed);
  }

  /** Returns a promise only if the call has to wait. */
  answer(call: ActorCall): ActorAnswer | Promise<ActorAnswer> {
    if (call.method === PID) return returned(PID, this.self.pid);
    return this.once(call, (finish) =>
      this.#unlessKeyUsed(call, finish, (keyed) => this.invoke(this.invocationOf(call), keyed)),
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
    return known ?? { kind: 'forgotten', forgottenMs: results.forgottenMs };
  }

  /**
   * Runs a message, unless its idempotency key has been used. A function takes the place of the run and of `finish`.
   */
  deliver(message: Message, run: StoredRun | (() => void), finish: Finish<void>): void | Promise<void> {
    this.messageId = message.id;
    const end = (outcome: Outcome): void => ((this.messageId = null), finish(outcome));
    return this.#unlessKeyUsed(message, end, (keyed) =>
      typeof run === 'function'
        ? ((this.messageId = null), run())
        : this.invoke(this.invocationOf(message, run), keyed),
    );
  }

  invocationOf(request: ActorCall | Message, stored?: StoredRun): Invocation {
    const { method, args, idempotencyKey, trace } = request;
    const isMessage = 'id' in request;
    const id = idempotencyKey ?? (isMessage ? request.id : `${request.session}.${request.number}`);
    const path = isMessage ? NO_PATH : (request.path ?? NO_PATH);
    return { callId: `${this.instance.label}.${method}/${id}`, method, args, trace, isMessage, path, stored };
  }

  /** Creates the actor's object if there is none. The result is null, or the outcome of a failure. */
  open(invocation: Invocation): Outcome | null | Promise<Outcome | null> {
    return this.invoke({ ...invocation, method: OPEN, stored: undefined }, (outcome) =>
      hasReturned(outcome) ? null : outcome,
    );
  }

  /**
   * Runs one invocation on the actor. `finish` runs exactly once, in the same step as the changes of the record, so
   * that no commit contains the new state without the outcome.
   */
  invoke<T>(invocation: Invocation, finish: Finish<T>): T | Promise<T> {
    const { instance } = this;
    const { method } = invocation;
    // A commit or a read that was in flight can continue its work after the host has ended and lost its permits.
    if (!this.#host.alive) return new Promise(() => undefined);
    if (!this.self.alive) return finish(this.interrupted());
    const refusal = method === OPEN ? null : this.refusalOf(method);
    if (refusal !== null) return finish(refusal);
    const isReady = instance.isActive && !instance.mayWait(invocation);
    const result = isReady ? instance.invoke(invocation, finish) : this.#prepareAndInvoke(invocation, finish);
    return result instanceof Promise ? this.#unlessInterrupted(method, result, finish) : result;
  }

  /** The outcome of a method that the class lacks, or null. */
  refusalOf(method: string): Outcome | null {
    const { profile, label } = this.instance;
    if (profile.definition.methods.has(method)) return null;
    return failed(actorError('actor_method_missing', 'not-applied', { actor: label, method, node: this.self.node }));
  }

  #unlessInterrupted<T>(method: string, result: Promise<T>, finish: Finish<T>): Promise<T> {
    const at = this.#at;
    return new Promise((resolve, reject) => {
      const settle = (value: T): void => {
        at.timers.drop(watchdog);
        this.#interrupt = null;
        resolve(value);
      };
      const watchdog = at.timers.add(CALL_MS_MAX, () => {
        if (!this.self.alive) return;
        const call = `${this.instance.label}.${method}`;
        log(at, { code: 'actor_stuck', call, limitMs: CALL_MS_MAX });
        this.#interrupt?.(failed(actorError('actor_method_stuck', 'unknown', { call, limit: CALL_MS_MAX })));
        this.cancel();
      });
      this.#interrupt = (outcome) => {
        // The method may have finished in this very turn of the event loop.
        if (this.instance.abandon() || this.#isPreparing) settle(finish(outcome));
      };
      result.then(settle, reject);
    });
  }

  async #prepareAndInvoke<T>(invocation: Invocation, finish: Finish<T>): Promise<T> {
    const [{ instance, self }, record] = [this, this.#record];
    const { method, timer } = invocation;
    let outcome: Outcome | null = null;
    this.#isPreparing = true;
    if (!instance.isActive) {
      await record.whenDurable();
      if (self.alive) outcome = await instance.activate(invocation);
      // `onActivate` may have canceled the timer that woke the actor.
      if (timer !== undefined && !record.timers.includes(timer)) outcome ??= returned(method, null);
    }
    if (outcome === null && self.alive && instance.mayWait(invocation)) {
      instance.storeRandomValues();
      await record.whenDurable();
    }
    // The invocation has been interrupted.
    if (!self.alive) return new Promise(() => undefined);
    this.#isPreparing = false;
    if (outcome !== null) return finish(outcome);
    instance.undoLateChanges();
    return instance.invoke(invocation, finish);
  }

  #unlessKeyUsed<T>(
    request: ActorCall | Message,
    finish: Finish<T>,
    run: (finish: Finish<T>) => T | Promise<T>,
  ): T | Promise<T> {
    if (request.idempotencyKey === undefined) return run(finish);
    const { keys } = this.#record;
    const runAndComplete = (complete: (outcome: Outcome) => void): T | Promise<T> =>
      run((outcome) => (hasReturned(outcome) && complete(outcome), finish(outcome)));
    if ('id' in request && request.isStarted === true)
      return runAndComplete((outcome) => keys.complete(request, outcome));
    return keys.check(request, `${this.instance.label}.${request.method}`, (known, hasWaited) => {
      if (typeof known === 'string') return finish(known);
      if (hasWaited) this.instance.undoLateChanges();
      return runAndComplete(known);
    });
  }

  /**
   * A resent call is stored even if it changed nothing. Otherwise its first attempt could arrive late, find another
   * state, and change it after the caller had seen a throw or a refusal.
   */
  #remember(call: ActorCall, outcome: Outcome, hasChanged: boolean): ActorAnswer {
    const record = this.#record;
    if (!this.self.alive && outcome === this.interrupted()) return { kind: 'retry', mayHaveRun: true };
    if (hasChanged || call.isUncertain) {
      record.results.add(call, outcome);
      record.purgeMs = null;
      record.touch();
    }
    return outcome;
  }

  /** The outcome of a method whose process has ended. */
  interrupted(isCanceled: boolean = this.#isCanceled): Outcome {
    const condition = isCanceled ? 'actor_canceled' : 'actor_interrupted';
    return failed(actorError(condition, 'unknown', { actor: this.instance.label }));
  }
}
