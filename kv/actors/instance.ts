/** The object of the application's class in one activation. It runs each method as a transaction on the record. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { innerOf, isPlain, isSendable, isThenable, type LocalProcess } from '../../runtime/internal.ts';
import { asStoreError } from '../errors.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { assertArgument, coordinationError } from '../coordination/error-messages.ts';
import { construct, type Actor, type ActorContext } from './actor.ts';
import { failed, hasReturned, labelOf, returned, threw, type Outcome, type PathStep } from './messages.ts';
import { type Definition } from './options.ts';
import type { ActorRecord, ActorTimer } from './record.ts';

export interface Invocation {
  readonly callId: string;
  readonly method: string;
  /** The encoded array of arguments. */
  readonly args: string;
  readonly path: readonly PathStep[];
  /** The timer that has fired. The transaction removes it. */
  readonly timer?: ActorTimer;
}

/** A callback that runs synchronously when a transaction ends. */
type Finish<T> = (outcome: Outcome) => T;

interface Transaction extends Pick<Invocation, 'callId' | 'method' | 'path'> {
  readonly label: string;
  timers: readonly ActorTimer[];
  isDestroying: boolean;
}

type Instance = Actor & { state?: unknown } & Record<string, (...args: unknown[]) => unknown>;

/** The limit for state and timers together. It leaves room for the results in a register of 1 MiB. */
const STATE_BYTES_MAX = 256 * 1024;
/** The stored size of a timer without its name and arguments. */
const TIMER_BYTES = 128;
/** Calls that are not awaited can form a chain of any length. */
const PATH_MAX = 32;
const NO_ARGUMENTS = unwrapChecked('actors', encodeValue([]));

const running = new AsyncLocalStorage<Transaction>();

/** Returns the actor calls that the running code is nested in, outermost first. */
export function currentPath(): readonly PathStep[] | undefined {
  const outer = running.getStore();
  return outer && [...outer.path.slice(1 - PATH_MAX), { callId: outer.callId, label: outer.label }];
}

export class ActorInstance implements ActorContext {
  readonly key: string;
  /** Counts the transactions that changed the record. */
  commits = 0;
  readonly #self: LocalProcess;
  readonly #definition: Definition;
  readonly #record: ActorRecord;
  /** Null before the first call, and after `destroy`. */
  #object: Instance | null = null;
  /** The state after the last transaction. Unlike the record, it includes the initial state. */
  #state = '';
  #transaction: Transaction | null = null;

  constructor(self: LocalProcess, definition: Definition, key: string, record: ActorRecord) {
    this.key = key;
    this.#self = self;
    this.#definition = definition;
    this.#record = record;
  }

  get signal(): AbortSignal {
    return this.#self.signal;
  }

  /** Returns a digest of the call id, which fits into an HTTP header and does not reveal the key to other services. */
  get callId(): string {
    return createHash('sha256').update(this.#current('callId').callId).digest('base64url');
  }

  get state(): unknown {
    return this.#object?.state;
  }

  get runningCallId(): string | undefined {
    return this.#transaction?.callId;
  }

  /** Never throws. The result is a promise only if the application's code is asynchronous. */
  invoke<T>(invocation: Invocation, finish: Finish<T>): T | Promise<T> {
    const { type, methods } = this.#definition;
    const { method, timer } = invocation;
    if (!methods.has(method)) {
      const fields = { actor: labelOf(type, this.key), method, node: this.#self.node };
      return finish(failed(coordinationError('actor_method_missing', 'not-applied', fields)));
    }
    if (this.#object !== null) return this.#transact(invocation, finish);
    return this.#activate(invocation, (outcome) => {
      const isActive = hasReturned(outcome) && this.#self.alive;
      if (!isActive) this.#object = null;
      // `onActivate` may have cancelled or replaced the timer that woke the actor.
      const isObsolete = timer !== undefined && !this.#record.timers.includes(timer);
      return isActive && !isObsolete ? this.#transact(invocation, finish) : finish(outcome);
    }) as T | Promise<T>;
  }

  setTimer(name: string, delayMs: number, method: string, args: readonly unknown[]): void {
    const transaction = this.#current('after');
    assertArgument('after', 'name', typeof name === 'string', 'a string');
    assertArgument('after', 'delayMs', Number.isFinite(delayMs), 'a finite number of milliseconds');
    assertArgument('after', 'method', this.#definition.methods.has(method), 'the name of a method of the actor');
    // The time is part of the call id, so it must differ from that of a timer which is setting itself again.
    const dueMs = Math.ceil(innerOf(this.#self).scheduler.env.systemTime() + Math.max(1, delayMs));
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

  destroy(): void {
    const transaction = this.#current('destroy');
    // The next activation would destroy the actor again before its first call.
    assertArgument('destroy', 'the caller', transaction.method !== 'onActivate', 'a method other than onActivate');
    transaction.isDestroying = true;
  }

  /** A callback that an earlier call has left behind must not change the transaction of a later one. */
  #current(operation: string): Transaction {
    const transaction = this.#transaction;
    const caller = running.getStore();
    if (transaction !== null && (caller === transaction || caller === undefined)) return transaction;
    const actor = labelOf(this.#definition.type, this.key);
    throw coordinationError('actor_outside_call', 'not-applied', { actor, operation });
  }

  #activate<T>({ callId, path }: Invocation, finish: Finish<T>): T | Promise<T> {
    const { type, Class } = this.#definition;
    const { state } = this.#record;
    try {
      this.#object = construct(Class, this) as Instance;
      if (state !== null) this.#object.state = decodeValue(state);
      this.#state = encodeState(labelOf(type, this.key), this.#object.state, []);
    } catch (error) {
      return finish(threw(error));
    }
    return this.#transact({ callId, method: 'onActivate', args: NO_ARGUMENTS, path }, finish);
  }

  #transact<T>({ callId, method, args, path, timer }: Invocation, finish: Finish<T>): T | Promise<T> {
    const object = this.#object as Instance;
    const label = labelOf(this.#definition.type, this.key, method);
    const timers = timer === undefined ? this.#record.timers : this.#record.timers.filter((one) => one !== timer);
    const transaction = (this.#transaction = { callId, method, path, timers, label, isDestroying: false });
    const onReturn = (value: unknown): T => finish(this.#commit(transaction, value));
    const onThrow = (error: unknown): T => finish(this.#rollBack(threw(error)));
    let result: unknown;
    try {
      result = running.run(transaction, () => object[method]?.(...(decodeValue(args) as unknown[])));
    } catch (error) {
      return onThrow(error);
    }
    return isThenable(result) ? Promise.resolve(result).then(onReturn, onThrow) : onReturn(result);
  }

  #commit({ label, timers, isDestroying }: Transaction, result: unknown): Outcome {
    const record = this.#record;
    let outcome: Outcome;
    let state: string | null;
    try {
      outcome = returned(label, result);
      state = isDestroying ? null : encodeState(label, this.#object?.state, timers);
    } catch (error) {
      return this.#rollBack(failed(asStoreError(error)));
    }
    this.#transaction = null;
    if (state === this.#state && timers === record.timers) return outcome;
    this.commits += 1;
    record.state = state;
    record.timers = state === null ? [] : timers;
    if (state === null) this.#object = null;
    else this.#state = state;
    return outcome;
  }

  #rollBack(outcome: Outcome): Outcome {
    const object = this.#object as Instance;
    this.#transaction = null;
    object.state = decodeValue(this.#state);
    return outcome;
  }
}

/** @throws `invalid_value` with the path of the field that cannot be stored or is too large */
function encodeState(actor: string, state: unknown, timers: readonly ActorTimer[]): string {
  const timerBytes = timers.reduce((sum, { name, args }) => sum + 2 * name.length + args.length + TIMER_BYTES, 0);
  const encoded = encodeValue(state, 'state');
  const isTooLarge = encoded.ok ? encoded.value.length + timerBytes > STATE_BYTES_MAX : isSendable(state);
  if (!isTooLarge) return unwrapChecked(actor, encoded);
  const path = timerBytes > bytesOf(state) ? 'timers' : largestPath('state', state);
  throw coordinationError('actor_state_too_large', 'not-applied', { actor, path, limit: STATE_BYTES_MAX });
}

/** Descends into the field of an object that accounts for most of its size. */
function largestPath(path: string, value: unknown): string {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || !isPlain(value)) return path;
  const half = bytesOf(value) / 2;
  const [name, field] = Object.entries(value).find(([, one]) => bytesOf(one) >= half) ?? [];
  return name === undefined ? path : largestPath(`${path}.${name}`, field);
}

function bytesOf(value: unknown): number {
  const encoded = encodeValue(value);
  return encoded.ok ? encoded.value.length : Infinity;
}
