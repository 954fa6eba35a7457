/** The object of the application's class in one activation. It runs each method as a transaction on the record. */
import { createHash } from 'node:crypto';
import { types } from 'node:util';
import {
  abortWith,
  innerOf,
  isThenable,
  onAbort,
  runAs,
  runOutside,
  type LocalProcess,
  type Scheduler,
} from '../../../runtime/internal.ts';
import { runBehind } from '../../calls/output-gate.ts';
import { assertArgument } from '../../coordination/error-messages.ts';
import { log } from '../../coordination/log-messages.ts';
import { countRun, type RunCount } from '../../coordination/run-counts.ts';
import { StoreError } from '../../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../../key.ts';
import type { SortKey } from '../../order.ts';
import { construct, type Actor, type ActorContext, type ActorMessageOptions, type RunMember } from '../actor.ts';
import { labelOf } from '../address.ts';
import { OPEN, type PathStep } from '../call.ts';
import { actorError } from '../error-messages.ts';
import { appendEvents } from '../events/event-log.ts';
import { assertItemSize } from '../item-size.ts';
import type { Outgoing } from '../message.ts';
import { DELAY } from '../options.ts';
import { failed, hasReturned, returned, RETURNED_UNSTORABLE, threw, type Outcome } from '../outcome.ts';
import type { RowAccess } from '../rows/collection.ts';
import type { RowSnapshot, Storage } from '../rows/storage.ts';
import type { ActorTimer } from '../storage/head.ts';
import type { ActorRecord } from '../storage/record.ts';
import { traceMethod } from '../tracing.ts';
import { Aliases } from './aliases.ts';
import { encodeState } from './encode-state.ts';
import { HookTrial } from './hook-trial.ts';
import { LiveState, type StateKeeper } from './live-state.ts';
import { OpenedState } from './opened-state.ts';
import type { ClassProfile } from './profile.ts';
import { RunningMethods } from './running-methods.ts';
import { Snapshot, tryEncode } from './snapshot.ts';
import { Transaction, type RunningTask, type StoredRun, type TransactionOwner, type Writes } from './transaction.ts';

export interface Invocation {
  readonly callId: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  readonly path: readonly PathStep[];
  /** The timer that has fired. The transaction removes it. */
  readonly timer?: ActorTimer;
  readonly isMessage?: boolean;
  readonly stored?: StoredRun | undefined;
  readonly trace?: unknown;
}

/** A callback that runs synchronously when a transaction ends. */
export type Finish<T> = (outcome: Outcome) => T;

/** Where the changes of methods go. */
export interface Effects {
  readonly record: ActorRecord;
  rows(): Storage;
  /** Returns the stub of `this.send`, which adds its messages to the transaction that `current` returns. */
  sender(to: object, key: string, options: ActorMessageOptions, current: () => Transaction): object;
  send(outgoing: Outgoing): void;
}

interface ActiveObject {
  readonly object: Actor & Record<string, (...args: unknown[]) => unknown>;
  readonly opened: OpenedState;
  readonly state: LiveState;
  readonly aliases: Aliases;
  /** Runs `onActivate`. */
  readonly open: () => unknown;
}

const ON_ACTIVATE = 'onActivate';
const NO_ARGUMENTS = unwrapChecked('actors', encodeValue([]));

export class ActorInstance implements ActorContext, StateKeeper, TransactionOwner {
  readonly key: string;
  readonly label: string;
  readonly profile: ClassProfile;
  readonly #running: RunningMethods;
  readonly #self: LocalProcess;
  readonly #effects: Effects;
  readonly #record: ActorRecord;
  /** Null before the first call, and after `destroy`. */
  #active: ActiveObject | null = null;
  /** Aborts with the activation, or when an object is discarded because its `onActivate` has failed. */
  #ending: { readonly controller: AbortController; readonly unlisten: () => void } | null = null;

  constructor(self: LocalProcess, profile: ClassProfile, effects: Effects) {
    this.key = effects.record.key;
    this.label = labelOf(profile.definition.type, this.key);
    this.profile = profile;
    this.#running = new RunningMethods(this);
    this.#self = self;
    this.#effects = effects;
    this.#record = effects.record;
  }

  /** The running method, unless it is read-only. */
  get transaction(): Transaction | null {
    return this.#running.writer;
  }

  get signal(): AbortSignal {
    if (this.#ending === null) {
      const controller = new AbortController();
      this.#ending = { controller, unlisten: abortWith(this.#self.signal, controller) };
    }
    return this.#running.readerSignal ?? this.#ending.controller.signal;
  }

  /** Returns a digest of the call id, which fits into an HTTP header and does not reveal the key to other services. */
  get callId(): string {
    const method = this.#running.find('callId');
    const callId = this.#running.callIdOf(method?.snapshot ? method : this.#current('callId'));
    return createHash('sha256').update(callId).digest('base64url');
  }

  get snapshot(): Snapshot | null {
    return this.profile.definition.readOnly.size === 0 ? null : (this.#running.find('state')?.snapshot ?? null);
  }

  get erasures(): number {
    return this.#record.erasures;
  }

  get state(): unknown {
    return this.#active?.state.value;
  }

  get stateBytes(): number {
    return this.#active?.state.encoded.length ?? 0;
  }

  get isActive(): boolean {
    return this.#active !== null;
  }

  /** Whether `onActivate` has succeeded. */
  get isOpen(): boolean {
    return this.#active !== null && this.transaction?.method !== ON_ACTIVATE;
  }

  /** Creates the object and runs `onActivate`. Resolves to null, or to the outcome of a failure. Never rejects. */
  async activate({ callId, path }: Invocation): Promise<Outcome | null> {
    for (const trial = new HookTrial(this.label); ; trial.mustRepeat = false) {
      let outcome: Outcome;
      try {
        this.#active = this.#inProcess(() => this.#createObject(trial));
        outcome = await this.invoke({ callId, path, method: ON_ACTIVATE, args: NO_ARGUMENTS }, (ended) => ended);
      } catch (error) {
        outcome = outcomeOfError(error);
      }
      if (hasReturned(outcome)) return null;
      this.#ending?.unlisten();
      this.#ending?.controller.abort();
      this.#active = this.#ending = null;
      if (!trial.mustRepeat || !this.#self.alive) return outcome;
    }
  }

  /**
   * Whether the invocation may wait for something outside quorate, and must therefore start on a state that is durable.
   * The actor must be active.
   */
  mayWait({ method, timer }: Invocation): boolean {
    return timer !== undefined || method === ON_ACTIVATE || isAsync(this.#active?.object[this.#nameOf(method)]);
  }

  /** The actor must be active. Never throws. The result is a promise only if the method is asynchronous. */
  invoke<T>(invocation: Invocation, finish: Finish<T>): T | Promise<T> {
    const active = this.#active as ActiveObject;
    const { method, timer } = invocation;
    const timers = timer === undefined ? this.#record.timers : this.#record.timers.filter((one) => one !== timer);
    const transaction = new Transaction(this, invocation, this.#label(method), timers);
    const assertNoLostChange = active.aliases.watchOriginals();
    const end = (outcome: Outcome): T => {
      this.#running.writer = null;
      transaction.isRunning = transaction.isPending = false;
      if (!hasReturned(outcome)) active.state.rollBack();
      if (method !== ON_ACTIVATE) this.storeRandomValues();
      if (active.aliases.isTainted) this.#active = null;
      if (method !== ON_ACTIVATE && method !== OPEN)
        this.#count(timer !== undefined ? 'timer' : invocation.isMessage === true ? 'message' : 'call', outcome);
      return finish(outcome);
    };
    const onReturn = (value: unknown): T => end(this.#commit(active, transaction, value, assertNoLostChange));
    const onThrow = (error: unknown): T => end(thrownIn(invocation, error));
    let result: unknown;
    this.#running.writer = transaction;
    try {
      result = method === OPEN ? active.state.value : this.#callMethod(active, invocation, transaction);
    } catch (error) {
      return onThrow(error);
    }
    if (!isThenable(result)) return onReturn(result);
    const unlessAbandoned = (next: (value: unknown) => T) => (value: unknown) =>
      transaction.isRunning ? next(value) : new Promise<T>(() => (transaction.isPending = false));
    return Promise.resolve(result).then(unlessAbandoned(onReturn), unlessAbandoned(onThrow));
  }

  /**
   * Takes a snapshot of the calls that have finished, and returns a function that runs a read-only method on it. The
   * actor must be open. The function never rejects.
   */
  prepareRead(invocation: Invocation, rows: RowSnapshot, signal: AbortSignal): () => Promise<Outcome> {
    const active = this.#active as ActiveObject;
    const { method, isMessage } = invocation;
    this.storeRandomValues();
    const transaction = new Transaction(this, invocation, this.#label(method), []);
    const snapshot = (transaction.snapshot = new Snapshot(active.state.encoded, rows, signal));
    const { label } = transaction;
    const onReturn = (value: unknown): Outcome => {
      if (snapshot.isChanged)
        throw actorError('actor_read_only', 'not-applied', { call: label, operation: 'a change of state' });
      return outcomeOf(transaction, value);
    };
    const run = async (): Promise<unknown> => await this.#callMethod(active, invocation, transaction);
    return () =>
      run()
        .then(onReturn, (error: unknown) => thrownIn(invocation, error))
        .catch(outcomeOfError)
        .then((outcome) => (this.#count(isMessage === true ? 'task' : 'call', outcome), outcome))
        .finally(() => this.#running.onReaderEnded(transaction));
  }

  /** Keeps the running method from committing, and returns whether there is one. Its process must end. */
  abandon(): boolean {
    if (this.transaction !== null) this.transaction.isRunning = false;
    return this.transaction !== null;
  }

  /** Discards the object, so that the next call opens the record again. */
  close(): void {
    this.#active?.state.rollBack();
    this.#active = null;
  }

  /** Commits an initial or migrated state that another activation would not arrive at, before anything shows it. */
  storeRandomValues(isThorough = false): void {
    if (this.#active?.opened.mustBeStored(isThorough) === true) this.#store(this.#active);
  }

  /** Must be called before a transaction, unless no other code has run since the previous one. */
  undoLateChanges(): void {
    this.#active?.state.undoLateChanges();
  }

  whenDurable(isRunning: boolean): Promise<void> | null {
    const [record, self] = [this.#record, this.#self];
    // A connection pool that a method has created keeps that method's context for as long as it lives.
    if (record.isDurable || (!self.alive && !isRunning)) return null;
    return new Promise((resolve, reject) => {
      const refuse = (): void => reject(actorError('actor_not_durable', 'not-applied', { actor: this.label }));
      if (!self.alive) return refuse();
      const unlisten = onAbort(self.signal, refuse);
      record.rows.after(record.group, () => (unlisten(), resolve()));
    });
  }

  accessTo(state: LiveState): 'call' | 'during-call' | 'between-calls' {
    if (this.transaction === null || state !== this.#active?.state) return 'between-calls';
    return this.#running.isLate ? 'during-call' : 'call';
  }

  defer(check: () => void): void {
    this.#at.env.defer(check);
  }

  onLateChange(isKept: boolean): void {
    log(this.#at, { code: 'actor_late_change', actor: this.label, isKept });
  }

  runMember(name: RunMember): unknown {
    const method = this.#running.findOwn(name);
    const task = method?.stored?.task;
    if (name === 'attempt') return method?.stored?.attempt;
    if (name === 'progress') return task?.progress === undefined ? undefined : decodeValue(task.progress);
    return (progress: unknown): Promise<void> => {
      assertArgument(
        'saveProgress',
        'the caller',
        task !== undefined,
        'a task, which is a message to a readOnly method',
      );
      const encoded = unwrapChecked('saveProgress', encodeValue(progress, 'progress'));
      return (task as RunningTask).saveProgress(assertItemSize('saveProgress', 'progress', encoded));
    };
  }

  setTimer(name: string, when: number | Date, method: string, args: readonly unknown[]): void {
    const transaction = this.#current('after');
    const [form, nowMs] = ["after('name', delayMs, 'method', ...args)", this.#at.env.systemTime()];
    const delayMs = types.isDate(when) ? when.getTime() - nowMs : when;
    assertArgument('after', 'name', typeof name === 'string', `a string, as in ${form}`);
    assertArgument('after', 'delayMs', DELAY[0](delayMs), `a valid Date or ${DELAY[1]}, as in ${form}`);
    const stored = this.profile.definition.storedNames.get(method) as string;
    assertArgument(
      'after',
      'method',
      (stored as unknown) !== undefined,
      `the name of a method of the actor, not of a field, as in ${form}`,
    );
    // The time is part of the call id, so it must differ from that of a timer which is setting itself again.
    const dueMs = Math.ceil(nowMs + Math.max(1, delayMs));
    const encoded = unwrapChecked('after', encodeValue(args, 'args'));
    this.cancelTimer(name);
    transaction.timers = [
      ...transaction.timers,
      { name, method: stored, args: encoded, dueMs, firstDueMs: dueMs, failures: 0 },
    ];
  }

  cancelTimer(name: string): boolean {
    const transaction = this.#current('cancelTimer');
    const isSet = transaction.timers.some((timer) => timer.name === name);
    if (isSet) transaction.timers = transaction.timers.filter((timer) => timer.name !== name);
    return isSet;
  }

  readRows(operation: string): ReturnType<RowAccess['readRows']> {
    const snapshot = this.#running.find(operation)?.snapshot;
    if (snapshot) return { rows: snapshot.rows, overlay: null };
    return { overlay: this.#current(operation).writes?.rows ?? null, rows: this.#effects.rows().present };
  }

  writeRow(operation: string, key: SortKey, value: string | null): void {
    this.#current(operation)
      .write(key.length + (value?.length ?? 0))
      .rows.set(key, value);
  }

  emit(event: unknown): void {
    const to = this.#running.findOwn('emit')?.stored?.task ?? this.#current('emit');
    const encoded = assertItemSize('emit', 'event', unwrapChecked('emit', encodeValue(event, 'event')));
    if (to instanceof Transaction) to.write(encoded.length).events.push(encoded);
    else to.emit(encoded);
  }

  sender(to: object, key: string, options: ActorMessageOptions): object {
    return this.#effects.sender(to, key, options, () => this.#current('send'));
  }

  destroy(): void {
    const transaction = this.#current('destroy');
    // The next activation would destroy the actor again before its first call.
    assertArgument('destroy', 'the caller', transaction.method !== ON_ACTIVATE, 'a method other than onActivate');
    transaction.isDestroying = true;
  }

  get #at(): Scheduler {
    return innerOf(this.#self).scheduler;
  }

  #callMethod({ object, open }: ActiveObject, invocation: Invocation, transaction: Transaction): unknown {
    const { method, args, trace, isMessage = false } = invocation;
    const run = (): unknown => {
      const values = decodeValue(args) as unknown[];
      invocation.stored?.onStart?.();
      const result = method === ON_ACTIVATE ? open() : object[this.#nameOf(method)]?.(...values);
      if (!isThenable(result) || transaction.ownPromises?.includes(result) === true) return result;
      if (transaction.snapshot !== null) this.#running.onReaderWaits(transaction);
      else if (!this.mayWait(invocation)) {
        // The `then` of a query builder would run the query.
        if (types.isPromise(result)) result.catch(() => undefined);
        throw actorError('actor_not_async', 'not-applied', { call: transaction.label });
      }
      return result;
    };
    const traced = (): unknown => traceMethod(this.profile.definition.type, method, isMessage, trace, run);
    return this.#inProcess(() => runBehind(transaction, traced));
  }

  /** Runs the application's code in the context of the actor's process, and of nothing else. */
  #inProcess<T>(run: () => T): T {
    let result: T | undefined;
    runOutside(() => (result = this.#self.implicit ? runAs(this.#self, run) : run()));
    return result as T;
  }

  #count(kind: RunCount['kind'], outcome: Outcome): void {
    countRun(this.#at, kind, this.profile.definition.type, hasReturned(outcome) ? 'done' : 'failed');
  }

  #nameOf(method: string): string {
    return this.profile.definition.methods.get(method) ?? method;
  }

  #label(method: string): string {
    return `${this.label}.${method}`;
  }

  /** The transaction that a change through `this` belongs to. */
  #current(operation: string): Transaction {
    const method = this.#running.findChanging(operation);
    if (method?.snapshot) throw actorError('actor_read_only', 'not-applied', { call: method.label, operation });
    if (method?.isRunning === true) return method;
    throw actorError('actor_outside_call', 'not-applied', { actor: this.label, operation });
  }

  #createObject(trial: HookTrial): ActiveObject {
    const { profile, key } = this;
    const aliases = new Aliases(this.label);
    const lend = profile.constructorReadsState(key) ? aliases.lend : undefined;
    const object = construct(profile.definition.create, this, lend) as ActiveObject['object'];
    const { Class } = profile.definition;
    assertArgument('actors', 'options.create', object instanceof Class, `a function that returns a new ${Class.name}`);
    if (Object.hasOwn(object, 'stateVersion') && Object.hasOwn(object, 'migrations'))
      throw actorError('actor_version_not_static', 'not-applied', { actor: this.label });
    const opened = new OpenedState(profile, key, object['state']);
    aliases.onConstructed(object);
    const state = new LiveState(this, object);
    state.value = opened.read(this.#record);
    const added = opened.addedFields(state.value);
    const missing = ON_ACTIVATE in object ? added.filter((path) => !trial.supplies(path)) : [];
    opened.complete(
      state.value,
      added.filter((path) => !missing.includes(path)),
    );
    state.encoded = encodeState(this.label, state.value);
    const hook = (): unknown => object[ON_ACTIVATE]?.();
    const open = added.length === 0 ? hook : (): Promise<void> => trial.run(state, opened.initial, missing, hook);
    return { object, opened, state, aliases, open };
  }

  #commit(active: ActiveObject, transaction: Transaction, result: unknown, assertNoLostChange: () => void): Outcome {
    const record = this.#record;
    const { label, method, isDestroying, writes } = transaction;
    const timers = method === ON_ACTIVATE ? this.#withDueTimers(transaction.timers) : transaction.timers;
    let outcome: Outcome;
    record.rows.endTransaction();
    try {
      outcome = outcomeOf(transaction, method === ON_ACTIVATE ? null : result);
      if (isDestroying) return (this.#apply(writes), this.#destroy(), outcome);
      this.#running.assertNothingLost(transaction);
      assertNoLostChange();
      const encoded = encodeState(label, active.state.value, timers);
      const isChanged =
        method === ON_ACTIVATE ? this.#finishOpening(active, encoded) : encoded !== active.state.encoded;
      if (method !== ON_ACTIVATE) active.state.encoded = encoded;
      const mustExist = timers !== record.timers || (writes?.rows.size ?? 0) > 0;
      if (isChanged || (record.state === null && mustExist)) this.#store(active);
    } catch (error) {
      return outcomeOfError(error);
    }
    if (timers !== record.timers) this.#change(() => (record.timers = timers));
    this.#apply(writes);
    return outcome;
  }

  #apply(writes: Writes | null): void {
    if (writes === null) return;
    this.#change((record) => {
      if (writes.rows.size > 0) this.#effects.rows().write(writes.rows);
      for (const send of writes.sends) this.#effects.send(send);
      appendEvents(record, writes.events, this.profile.definition, this.#at.env);
    });
  }

  /**
   * Adds the fields that `onActivate` has left out, and returns whether its changes must be stored. A migration is
   * stored only with the next change, so that an instance which merely reads leaves the state to the other versions.
   */
  #finishOpening({ opened, state }: ActiveObject, encoded: string): boolean {
    const before = encoded === state.encoded ? null : decodeValue(state.encoded);
    const isMigration = this.#record.state !== null && opened.notesMigration(before, state.value);
    const isChanged = encoded !== state.encoded && !isMigration;
    state.encoded = opened.complete(state.value) ? encodeState(this.label, state.value) : encoded;
    return isChanged;
  }

  /** A timer that is due still runs if `onActivate` has replaced it. Otherwise, a periodic timer might never run. */
  #withDueTimers(timers: readonly ActorTimer[]): readonly ActorTimer[] {
    const nowMs = this.#at.env.systemTime();
    const isReplaced = (old: ActorTimer): boolean =>
      !timers.includes(old) && timers.some(({ name }) => name === old.name);
    const due = this.#record.timers.filter((old) => old.dueMs <= nowMs && isReplaced(old));
    return due.length === 0 ? timers : [...due, ...timers];
  }

  #store({ opened, state }: ActiveObject): void {
    this.#change((record) => {
      record.state = state.encoded;
      record.layout = opened.layoutFor(state.value);
    });
  }

  #destroy(): void {
    this.close();
    this.#change((record) => record.destroy());
  }

  #change(change: (record: ActorRecord) => void): void {
    change(this.#record);
    this.#record.touch();
  }
}

/** No caller waits for a message or a timer, so it may return anything, such as the response of an HTTP client. */
function outcomeOf({ isStored, label }: Transaction, value: unknown): Outcome {
  return isStored && value !== undefined && tryEncode(value) === null ? RETURNED_UNSTORABLE : returned(label, value);
}

function thrownIn({ stored }: Invocation, error: unknown): Outcome {
  if (stored !== undefined) stored.error = error;
  return threw(error);
}

/** The tag, unlike `util.types.isAsyncFunction`, also recognizes a function that is bound or behind a proxy. */
function isAsync(method: unknown): boolean {
  return (method as { [Symbol.toStringTag]?: string } | undefined)?.[Symbol.toStringTag] === 'AsyncFunction';
}

function outcomeOfError(error: unknown): Outcome {
  return error instanceof StoreError ? failed(error) : threw(error);
}
