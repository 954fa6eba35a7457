/** The object of the application's class in one activation. It runs each method as a transaction on the record. */
import { createHash } from 'node:crypto';
import { innerOf, isThenable, type LocalProcess, type Scheduler } from '../../runtime/internal.ts';
import { outputGates } from '../calls/output-gate.ts';
import { StoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import type { SortKey } from '../order.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { log } from '../coordination/log-messages.ts';
import { countRun, type RunCount } from '../coordination/run-counts.ts';
import { construct, type Actor, type ActorContext } from './actor.ts';
import { encodeState } from './encode-state.ts';
import { actorError } from './error-messages.ts';
import { appendEvents } from './event-log.ts';
import { findField } from './fields.ts';
import { assertItemSize } from './item-size.ts';
import { LiveState, redirectAliases, type StateKeeper } from './live-state.ts';
import { failed, hasReturned, labelOf, OPEN, returned, threw, type Outcome, type PathStep } from './messages.ts';
import { OpenedState } from './opened-state.ts';
import type { ClassProfile } from './profile.ts';
import type { ActorRecord, ActorTimer } from './record.ts';
import type { RowAccess } from './rows/collection.ts';
import { Snapshot, tryEncode } from './snapshot.ts';
import { traceMethod } from './tracing.ts';
import { currentTransaction, Transaction, type TransactionOwner, type Writes } from './transaction.ts';

export interface Invocation {
  readonly callId: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  readonly path: readonly PathStep[];
  /** The timer that has fired. The transaction removes it. */
  readonly timer?: ActorTimer;
  readonly isMessage?: boolean;
  readonly trace?: unknown;
}

/** A callback that runs synchronously when a transaction ends. */
export type Finish<T> = (outcome: Outcome) => T;

interface ActiveObject {
  readonly object: Actor & Record<string, (...args: unknown[]) => unknown>;
  readonly opened: OpenedState;
  readonly state: LiveState;
  /** Whether `onActivate` gets a state without some added fields. */
  readonly hasGaps: boolean;
}

const ON_ACTIVATE = 'onActivate';
const NO_ARGUMENTS = unwrapChecked('actors', encodeValue([]));

export class ActorInstance implements ActorContext, StateKeeper {
  readonly key: string;
  readonly profile: ClassProfile;
  transaction: Transaction | null = null;
  readonly #self: LocalProcess;
  readonly #owner: TransactionOwner;
  readonly #record: ActorRecord;
  /** Null before the first call, and after `destroy`. */
  #active: ActiveObject | null = null;

  constructor(self: LocalProcess, owner: TransactionOwner, profile: ClassProfile, key: string, record: ActorRecord) {
    this.key = key;
    this.profile = profile;
    this.#self = self;
    this.#owner = owner;
    this.#record = record;
  }

  get signal(): AbortSignal {
    return this.snapshot?.signal ?? this.#self.signal;
  }

  /** Returns a digest of the call id, which fits into an HTTP header and does not reveal the key to other services. */
  get callId(): string {
    return createHash('sha256')
      .update((this.#reader ?? this.#current('callId')).callId)
      .digest('base64url');
  }

  get snapshot(): Snapshot | null {
    return this.#reader?.snapshot ?? null;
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
    try {
      this.#active = this.#createObject();
    } catch (error) {
      return outcomeOfError(error);
    }
    const outcome = await this.invoke({ callId, path, method: ON_ACTIVATE, args: NO_ARGUMENTS }, (ended) => ended);
    if (hasReturned(outcome)) return null;
    this.#active = null;
    return outcome;
  }

  /** The actor must be active. Never throws. The result is a promise only if the method is asynchronous. */
  invoke<T>(invocation: Invocation, finish: Finish<T>): T | Promise<T> {
    const active = this.#active as ActiveObject;
    const { method, timer } = invocation;
    const timers = timer === undefined ? this.#record.timers : this.#record.timers.filter((one) => one !== timer);
    const transaction = new Transaction(this.#owner, invocation, this.#label(method), timers);
    transaction.isStored = timer !== undefined || invocation.isMessage === true;
    let hasWaited = false;
    const end = (outcome: Outcome): T => {
      this.transaction = null;
      transaction.isRunning = false;
      this.profile.onMethodEnded(method, hasWaited);
      if (!hasReturned(outcome)) active.state.rollBack();
      if (method !== ON_ACTIVATE) this.storeRandomValues();
      if (method !== ON_ACTIVATE && method !== OPEN)
        this.#count(timer !== undefined ? 'timer' : invocation.isMessage === true ? 'message' : 'call', outcome);
      return finish(outcome);
    };
    const onReturn = (value: unknown): T => end(this.#commit(active, transaction, resultOf(invocation, value)));
    const onThrow = (error: unknown): T => end(threw(error));
    let result: unknown;
    this.transaction = transaction;
    try {
      const run = (): unknown => this.#callMethod(active, invocation);
      result = method === OPEN ? active.state.value : outputGates.run(transaction, run);
    } catch (error) {
      return onThrow(error);
    }
    if (!isThenable(result)) return onReturn(result);
    this.#at.env.endOfTurn(() => (hasWaited = true));
    const unlessAbandoned = (next: (value: unknown) => T) => (value: unknown) =>
      transaction.isRunning ? next(value) : new Promise<T>(() => undefined);
    return Promise.resolve(result).then(unlessAbandoned(onReturn), unlessAbandoned(onThrow));
  }

  /**
   * Takes a snapshot of the calls that have finished, and returns a function that runs a read-only method on it. The
   * actor must be open. The function never rejects.
   */
  prepareRead(invocation: Invocation, signal: AbortSignal): () => Promise<Outcome> {
    const active = this.#active as ActiveObject;
    const { method, isMessage } = invocation;
    this.storeRandomValues();
    const transaction = new Transaction(this.#owner, invocation, this.#label(method), []);
    const snapshot = (transaction.snapshot = new Snapshot(active.state.encoded, this.#record.rows.copy(), signal));
    const { label } = transaction;
    transaction.isStored = isMessage === true;
    const onReturn = (value: unknown): Outcome => {
      if (snapshot.isChanged)
        throw actorError('actor_read_only', 'not-applied', { call: label, operation: 'a change of state' });
      return returned(label, resultOf(invocation, value));
    };
    const run = async (): Promise<unknown> => await this.#callMethod(active, invocation);
    return () =>
      outputGates
        .run(transaction, run)
        .then(onReturn, threw)
        .catch(outcomeOfError)
        .then((outcome) => (this.#count(isMessage === true ? 'task' : 'call', outcome), outcome))
        .finally(() => (transaction.isRunning = false));
  }

  /** Keeps the running method from committing, and returns whether there is one. The activation must end soon. */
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
  storeRandomValues(): void {
    if (this.#active?.opened.mustBeStored() === true) this.#store(this.#active);
  }

  /** Must be called before a transaction, unless no other code has run since the previous one. */
  undoLateChanges(): void {
    this.#active?.state.undoLateChanges();
  }

  accessTo(state: LiveState): 'call' | 'during-call' | 'between-calls' {
    if (this.transaction === null || state !== this.#active?.state) return 'between-calls';
    return this.#isLate() ? 'during-call' : 'call';
  }

  defer(check: () => void): void {
    this.#at.env.defer(check);
  }

  onLateChange(isKept: boolean): void {
    log(this.#at, { code: 'actor_late_change', actor: this.#label(), isKept });
  }

  setTimer(name: string, delayMs: number, method: string, args: readonly unknown[]): void {
    const transaction = this.#current('after');
    const form = "after('name', delayMs, 'method', ...args)";
    assertArgument('after', 'name', typeof name === 'string', `a string, as in ${form}`);
    assertArgument('after', 'delayMs', Number.isFinite(delayMs), `a finite number of milliseconds, as in ${form}`);
    const isMethod = this.profile.definition.methods.has(method);
    assertArgument('after', 'method', isMethod, `the name of a method of the actor, as in ${form}`);
    // The time is part of the call id, so it must differ from that of a timer which is setting itself again.
    const dueMs = Math.ceil(this.#at.env.systemTime() + Math.max(1, delayMs));
    const encoded = unwrapChecked('after', encodeValue(args, 'args'));
    this.cancelTimer(name);
    transaction.timers = [
      ...transaction.timers,
      { name, method, args: encoded, dueMs, firstDueMs: dueMs, failures: 0 },
    ];
  }

  cancelTimer(name: string): boolean {
    const transaction = this.#current('cancelTimer');
    const isSet = transaction.timers.some((timer) => timer.name === name);
    if (isSet) transaction.timers = transaction.timers.filter((timer) => timer.name !== name);
    return isSet;
  }

  readRows(operation: string): ReturnType<RowAccess['readRows']> {
    const { snapshot } = this;
    if (snapshot !== null) return { rows: snapshot.rows, overlay: null };
    return { overlay: this.#current(operation).writes?.rows ?? null, rows: this.#record.rows };
  }

  writeRow(operation: string, key: SortKey, value: string | null): void {
    this.#current(operation)
      .write(key.length + (value?.length ?? 0))
      .rows.set(key, value);
  }

  emit(event: unknown): void {
    const transaction = this.#current('emit');
    const encoded = assertItemSize('emit', 'event', unwrapChecked('emit', encodeValue(event, 'event')));
    transaction.write(encoded.length).events.push(encoded);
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

  /** The read-only method that the running code belongs to. */
  get #reader(): Transaction | null {
    const caller = this.profile.definition.readOnly.size === 0 ? undefined : currentTransaction();
    return caller?.owner === this.#owner && caller.isRunning && caller.snapshot !== null ? caller : null;
  }

  #callMethod({ object }: ActiveObject, { method, args, trace }: Invocation): unknown {
    return traceMethod(this.profile.definition.type, method, trace, () =>
      object[method]?.(...(decodeValue(args) as unknown[])),
    );
  }

  #count(kind: RunCount['kind'], outcome: Outcome): void {
    countRun(this.#at, kind, this.profile.definition.type, hasReturned(outcome) ? 'done' : 'failed');
  }

  #label(method?: string): string {
    return labelOf(this.profile.definition.type, this.key, method);
  }

  /** Whether the running code is a callback that an earlier call of this activation has left behind. */
  #isLate(): boolean {
    const caller = currentTransaction();
    return caller?.owner === this.#owner && !caller.isRunning;
  }

  #current(operation: string): Transaction {
    const call = this.#reader?.label;
    if (call !== undefined) throw actorError('actor_read_only', 'not-applied', { call, operation });
    if (this.transaction !== null && !this.#isLate()) return this.transaction;
    throw actorError('actor_outside_call', 'not-applied', { actor: this.#label(), operation });
  }

  #createObject(): ActiveObject {
    const object = construct(this.profile.definition.Class, this) as ActiveObject['object'];
    if (Object.hasOwn(object, 'stateVersion') && Object.hasOwn(object, 'migrations'))
      throw actorError('actor_version_not_static', 'not-applied', { actor: this.#label() });
    const opened = new OpenedState(this.profile, this.key, object['state']);
    redirectAliases(object as object, this.profile.aliases, this.#label());
    const state = new LiveState(this, object);
    state.value = opened.read(this.#record);
    const hasGaps = opened.prepare(state.value);
    state.encoded = encodeState(this.#label(), state.value);
    return { object, opened, state, hasGaps };
  }

  #commit(active: ActiveObject, transaction: Transaction, result: unknown): Outcome {
    const record = this.#record;
    const { label, method, isDestroying, writes } = transaction;
    const timers = method === ON_ACTIVATE ? this.#withDueTimers(transaction.timers) : transaction.timers;
    let outcome: Outcome;
    try {
      outcome = returned(label, method === ON_ACTIVATE ? null : result);
      if (isDestroying) return (this.#apply(writes), this.#erase(), outcome);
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
      for (const [key, value] of writes.rows) record.rows.set(key, value);
      for (const send of writes.sends) record.sends.push(send);
      appendEvents(record, writes.events, this.profile.definition, this.#at.env);
    });
  }

  /**
   * Adds the fields that `onActivate` has left out, and returns whether its changes must be stored. A migration is
   * stored only with the next change, so that an instance which merely reads leaves the state to the other versions.
   */
  #finishOpening({ opened, state, hasGaps }: ActiveObject, encoded: string): boolean {
    const before = encoded === state.encoded ? null : decodeValue(state.encoded);
    const broken =
      hasGaps && before !== null && findField(before, Number.isNaN) === null
        ? findField(state.value, Number.isNaN)
        : null;
    if (broken !== null)
      throw actorError('actor_hook_nan', 'not-applied', { actor: this.#label(), field: broken.join('.') });
    const isMigration = this.#record.state !== null && opened.notesMigration(before, state.value);
    const isChanged = encoded !== state.encoded && !isMigration;
    state.encoded = opened.complete(state.value) ? encodeState(this.#label(), state.value) : encoded;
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

  #erase(): void {
    this.close();
    this.#change((record) => record.erase());
  }

  #change(change: (record: ActorRecord) => void): void {
    change(this.#record);
    this.#record.touch(this.#at.env.systemTime());
  }
}

/** No caller waits for a message or a timer, so it may return anything, such as the response of an HTTP client. */
function resultOf({ isMessage, timer }: Invocation, value: unknown): unknown {
  const isOptional = isMessage === true || timer !== undefined;
  return isOptional && value !== undefined && tryEncode(value) === null ? undefined : value;
}

function outcomeOfError(error: unknown): Outcome {
  return error instanceof StoreError ? failed(error) : threw(error);
}
