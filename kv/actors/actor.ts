/** The base class of durable actors, and the types that derive a stub from a subclass. */
import { actorError } from './error-messages.ts';
import { RowCollection, type Collection, type RowAccess, type RowKey } from './rows/collection.ts';

/** The options of `this.send`. They apply to every message through the stub. */
export interface ActorMessageOptions {
  /** The message runs no sooner than this many milliseconds from now. */
  readonly delayMs?: number;
  /** Makes the method run once per idempotency key. Calls and messages share the keys of a method. */
  readonly idempotencyKey?: string;
}

/** What an instance needs from its activation. */
export interface ActorContext extends RowAccess {
  readonly key: string;
  readonly signal: AbortSignal;
  readonly callId: string;
  setTimer(name: string, delayMs: number, method: string, args: readonly unknown[]): void;
  cancelTimer(name: string): boolean;
  sender(to: object, key: string, options: ActorMessageOptions): object;
  emit(event: unknown): void;
  destroy(): void;
}

/** Passes the context to the base class, so that field initializers can use it and subclasses need no constructor. */
let constructing: { readonly context: ActorContext; readonly traps: ProxyHandler<Actor> } | null = null;
const contexts: WeakMap<Actor, ActorContext> = new WeakMap();

const contextOf = (actor: Actor): ActorContext => contexts.get(actor) as ActorContext;

/**
 * The base class of a durable actor. A subclass keeps its data in the field `state`, and its methods can be called from
 * any instance of the application through `actors`.
 *
 * ```ts
 * class Cart extends Actor {
 *   state = { items: [] as string[] };
 *
 *   add(item: string) {
 *     this.after('abandon', 3_600_000, 'clear');
 *     return this.state.items.push(item);
 *   }
 *
 *   clear() {
 *     this.destroy();
 *   }
 * }
 * ```
 *
 * Methods run one at a time, and each call is a transaction: a throw rolls back `state`, rows, timers, events and
 * messages. Other fields are not stored and not rolled back. An optional method `onActivate()` runs as a transaction
 * before the first call of every activation. A method that waits for anything but quorate must be `async`.
 *
 * A field that you add to `state` gets its initial value in existing actors. For other changes, declare the static
 * fields `stateVersion` and `migrations` (see `ActorClass`).
 *
 * The model is that of Orleans (Bernstein et al., MSR-TR-2014-41) and of Cloudflare's Durable Objects.
 */
export abstract class Actor {
  /** The key that callers pass to `get`. */
  readonly key: string;

  /** @throws `invalid_value` if the application calls it. Use `actors(type, Class).get(key)`. */
  constructor() {
    if (constructing === null) throw actorError('actor_constructed', 'not-applied', { name: new.target.name });
    const { context, traps } = constructing;
    constructing = null;
    this.key = context.key;
    // A field replaces an accessor of its name, so only a proxy sees the initializers of the subclass read `state`.
    const actor = traps.get === undefined ? this : new Proxy<Actor>(this, traps);
    contexts.set(actor, context);
    return actor as this;
  }

  /**
   * Identifies the running call or timer, and stays the same if it runs again after a crash. Pass it to another service
   * as the idempotency key of one request.
   */
  protected get callId(): string {
    return contextOf(this).callId;
  }

  /** Aborts when this activation ends. A method that is still running then has no effect on the state. */
  protected get signal(): AbortSignal {
    return contextOf(this).signal;
  }

  /**
   * Sets a durable timer that calls `method` with `args` after `delayMs`, and replaces a timer of the same name. The
   * timer runs at least once, also if the actor sleeps or all nodes restart. If the method throws, it is retried after
   * one second, and the delay doubles up to ten minutes.
   *
   * @throws `invalid_value`
   */
  protected after<M extends string, Args extends readonly unknown[]>(
    this: Actor & Record<NoInfer<M>, (...args: Args) => unknown>,
    name: string,
    delayMs: number,
    method: M,
    ...args: Args
  ): void {
    contextOf(this).setTimer(name, delayMs, method, args);
  }

  /** Cancels a timer, and returns whether it was set. */
  protected cancelTimer(name: string): boolean {
    return contextOf(this).cancelTimer(name);
  }

  /**
   * Returns a collection of ordered rows, which are loaded only when they are read. The name is part of the stored
   * data.
   *
   * ```ts
   * class Account extends Actor {
   *   history = this.storage<number, string>('history');
   *
   *   latest() {
   *     return this.history.list({ reverse: true, limit: 50 });
   *   }
   * }
   * ```
   *
   * @throws `invalid_value`
   */
  protected storage<Key extends RowKey = RowKey, Value = unknown>(name: string): Collection<Key, Value> {
    return new RowCollection(contextOf(this), name);
  }

  /**
   * Returns a stub whose methods are durable messages to an actor. They commit with the running call, or not at all.
   *
   * ```ts
   * class Account extends Actor {
   *   state = { balance: 0 };
   *
   *   transfer(to: string, amount: number) {
   *     this.state.balance -= amount;
   *     this.send(accounts, to).deposit(amount);
   *   }
   *
   *   deposit(amount: number) {
   *     this.state.balance += amount;
   *   }
   * }
   *
   * const accounts = actors('account', Account);
   * ```
   *
   * The stub's methods throw `overloaded` and `invalid_value`.
   */
  protected send<Args extends [actors: Receivers, key: string]>(...args: Args): MessagesTo<Args[0]>;
  /** Like the form without options. */
  // oxlint-disable-next-line typescript/unified-signatures -- Two overloads let a subclass have its own `send`.
  protected send<Args extends [actors: Receivers, key: string, options: ActorMessageOptions]>(
    ...args: Args
  ): MessagesTo<Args[0]>;
  protected send(to: Receivers, key: string, options: ActorMessageOptions = {}): unknown {
    return contextOf(this).sender(to, key, options);
  }

  /** Appends an event to the actor's log when the running call commits. See `Actors.events`. @throws `invalid_value` */
  protected emit(event: unknown): void {
    contextOf(this).emit(event);
  }

  /** Deletes the state, rows and timers when the running call returns. The next call starts from the initial state. */
  protected destroy(): void {
    contextOf(this).destroy();
  }
}

/** By version, the function that returns a state of that version for a state of the version before it. */
export type ActorMigrations = Readonly<Record<number, (state: never) => unknown>>;

/** A subclass of `Actor` whose constructor takes no arguments. */
export interface ActorClass<A extends Actor = Actor> {
  new (): A;
  /** The version of the shape of `state`. An actor runs only on instances that know its version. Default: 1. */
  readonly stateVersion?: number;
  /** One migration for each version from 2 to `stateVersion`. */
  readonly migrations?: ActorMigrations;
}

/** The type of an actor's field `state`. */
export type ActorState<A> = A extends { state: infer State } ? State : undefined;

/** The public methods of an actor. Each returns a promise. */
export type ActorStub<A> = {
  readonly [
    Name in keyof A as Name extends (typeof RESERVED_NAMES)[number] | symbol
      ? never
      : A[Name] extends (...args: never) => unknown
        ? Name
        : never
  ]: A[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Awaited<Result>> : never;
};

/** The public methods of an actor, as messages. Each resolves when its message is stored. */
export type ActorSender<A> = {
  readonly [Name in keyof ActorStub<A>]: ActorStub<A>[Name] extends (...args: infer Args) => unknown
    ? (...args: Args) => Promise<void>
    : never;
};

/** What `actors` returns. @inline */
interface Receivers {
  /** See `Actors.send`. */
  send(key: string): object;
}

/** The public methods of an actor, as messages that commit with the running call. @inline */
type MessagesTo<To> =
  To extends Record<'send', (key: string) => infer Sender>
    ? {
        readonly [Name in keyof Sender]: Sender[Name] extends (...args: infer Args) => unknown
          ? (...args: Args) => void
          : never;
      }
    : // oxlint-disable-next-line typescript/no-explicit-any -- A method `send` of a subclass may return anything.
      any;

/**
 * Names that are not callable methods. `then` is among them, because an async function could not return such a stub.
 */
const RESERVED_NAMES: readonly ['constructor', 'onActivate', 'state', 'then'] = [
  'constructor',
  'onActivate',
  'state',
  'then',
];

/** Whenever the constructor reads `state`, the field is replaced with the result of `lend`. */
export function construct(Class: ActorClass, context: ActorContext, lend?: (state: unknown) => unknown): Actor {
  const traps: ProxyHandler<Actor> = {};
  if (lend !== undefined)
    traps.get = (target, name, actor): unknown => {
      if (name === 'state' && Object.hasOwn(target, name)) Reflect.set(target, name, lend(Reflect.get(target, name)));
      return Reflect.get(target, name, actor);
    };
  constructing = { context, traps };
  try {
    return new Class();
  } finally {
    constructing = null;
    delete traps.get;
  }
}

/** The methods that callers and timers can reach: those of the class and of its ancestors below `Actor`. */
export function methodsOf(Class: ActorClass): Set<string> {
  const methods = new Set<string>();
  for (let owner = Class.prototype as object; owner !== Actor.prototype; owner = Object.getPrototypeOf(owner) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner)))
      if (typeof value === 'function') methods.add(name);
  for (const name of RESERVED_NAMES) methods.delete(name);
  return methods;
}
