/** The base class of durable actors, and the types that derive a stub from a subclass. */
import { assertArgument } from '../coordination/error-messages.ts';
import { actorError } from './error-messages.ts';
import { RowCollection, type Collection, type RowAccess, type RowKey } from './rows/collection.ts';

/** The options of `this.send`. They apply to every message through the stub. */
export interface ActorMessageOptions {
  /** The message runs no sooner than this many milliseconds from now. */
  readonly delayMs?: number;
  /** Makes the method run once per idempotency key. Calls and messages share the keys of a method. */
  readonly idempotencyKey?: string;
  /** Makes the send return a `SentMessage`, for `status`, `result` and `cancel`. */
  readonly follow?: boolean;
}

/** Identifies a message that was sent with `follow`. It is plain data, and the same for the same `idempotencyKey`. */
export interface SentMessage<Result = unknown> {
  /** The key of the actor. */
  readonly key: string;
  /** It has only letters and digits. */
  readonly id: string;
  /** Carries the type of the method's result. It is never set. */
  readonly result?: Result;
}

/** What an instance needs from its activation. */
export interface ActorContext extends RowAccess {
  readonly key: string;
  readonly signal: AbortSignal;
  readonly callId: string;
  /** The value of one of `RUN_MEMBERS` for the running method. */
  runMember(name: RunMember): unknown;
  setTimer(name: string, when: number | Date, method: string, args: readonly unknown[]): void;
  cancelTimer(name: string): boolean;
  sender(to: object, key: string, options: ActorMessageOptions): object;
  emit(event: unknown): void;
  destroy(): void;
}

/** Passes the context to the base class, so that field initializers can use it and subclasses need no constructor. */
let constructing: { readonly context: ActorContext; readonly traps: ProxyHandler<Actor> } | null = null;
const contexts: WeakMap<Actor, ActorContext> = new WeakMap();

const RUN_MEMBERS: readonly ['attempt', 'progress', 'saveProgress'] = ['attempt', 'progress', 'saveProgress'];
export type RunMember = (typeof RUN_MEMBERS)[number];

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
 * The type parameter is the type of the events that `emit` takes and that `Actors.events` yields.
 *
 * The model is that of Orleans (Bernstein et al., MSR-TR-2014-41) and of Cloudflare's Durable Objects.
 */
export abstract class Actor<Event = unknown> {
  /**
   * - `this.attempt` starts at 1, and grows with each failure of a message, a task or a timer.
   * - `await this.saveProgress(value)` stores how far a task has come, together with the events that it has emitted.
   * - `this.progress` is the value that the task has saved last, or undefined.
   *
   * They are typed loosely, so that a subclass may have members of these names. For an exact type, write
   * `declare progress: number | undefined` in the subclass.
   */
  // oxlint-disable-next-line typescript/no-explicit-any -- See above.
  [member: `${RunMember}${string}`]: any;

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
   * Sets a durable timer that calls `method` with `args` after a number of milliseconds or at a `Date`, and replaces a
   * timer of the same name. The timer runs at least once, also if the actor sleeps or all nodes restart. If the method
   * throws, it is retried after about one second, and the delay doubles up to ten minutes.
   *
   * @throws `invalid_value`
   */
  protected after<M extends string, Args extends readonly unknown[]>(
    this: Actor & Record<NoInfer<M>, (...args: Args) => unknown>,
    name: string,
    when: number | Date,
    method: M,
    ...args: Args
  ): void {
    contextOf(this).setTimer(name, when, method, args);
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
  ): MessagesTo<Args[0], Args[2]>;
  protected send(to: Receivers, key: string, options: ActorMessageOptions = {}): unknown {
    return contextOf(this).sender(to, key, options);
  }

  /**
   * Appends an event to the actor's log when the running call commits, or at once in a task. See `Actors.events`.
   *
   * @throws `invalid_value`, and `aborted` in a task whose signal has aborted
   */
  protected emit(event: Event): void {
    contextOf(this).emit(event);
  }

  /** Deletes the state, rows and timers when the running call returns. The next call starts from the initial state. */
  protected destroy(): void {
    contextOf(this).destroy();
  }
}

for (const name of RUN_MEMBERS)
  Object.defineProperty(Actor.prototype, name, {
    get(this: Actor) {
      return contexts.get(this)?.runMember(name);
    },
    set(this: Actor, value: unknown) {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
    },
  });

/** By version, the function that returns a state of that version for a state of the version before it. */
export type ActorMigrations = Readonly<Record<number, (state: never) => unknown>>;

/** A subclass of `Actor`. Its constructor takes no arguments, unless the option `create` supplies them. */
export interface ActorClass<A extends Actor = Actor, Args extends readonly unknown[] = []> {
  new (...args: Args): A;
  /** The version of the shape of `state`. An actor runs only on instances that know its version. Default: 1. */
  readonly stateVersion?: number;
  /** One migration for each version from 2 to `stateVersion`. */
  readonly migrations?: ActorMigrations;
}

/** The type of an actor's field `state`. */
export type ActorState<A> = A extends { state: infer State } ? State : undefined;

/** The type of the events of an actor. */
export type ActorEventOf<A> = A extends Actor<infer Event> ? Event : unknown;

/** The public methods of an actor. Each returns a promise. */
export type ActorStub<A> = {
  readonly [
    Name in keyof A as Name extends (typeof RESERVED_NAMES)[number] | symbol
      ? never
      : `${RunMember}?` & Name extends never
        ? A[Name] extends (...args: never) => unknown
          ? Name
          : never
        : never
  ]: A[Name] extends (...args: infer Args) => infer Result ? (...args: Args) => Promise<Awaited<Result>> : never;
};

/** The public methods of an actor, as messages. Each resolves when its message is stored. */
export type ActorSender<A> = {
  readonly [Name in keyof ActorStub<A>]: ActorStub<A>[Name] extends (...args: infer Args) => unknown
    ? (...args: Args) => Promise<void>
    : never;
};

/** The public methods of an actor, as messages that can be followed. Each resolves when its message is stored. */
export type ActorFollowedSender<A> = {
  readonly [Name in keyof ActorStub<A>]: ActorStub<A>[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<SentMessage<Awaited<Result>>>
    : never;
};

/** What `actors` returns. @inline */
interface Receivers {
  /** See `Actors.send`. */
  send(key: string): object;
}

/** The public methods of an actor, as messages that commit with the running call. @inline */
type MessagesTo<To, Options = object> =
  To extends Record<'send', (key: string) => infer Sender>
    ? {
        readonly [Name in keyof Sender]: Sender[Name] extends (...args: infer Args) => unknown
          ? (...args: Args) => Options extends { follow: true } ? SentMessage : void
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
export function construct(create: () => Actor, context: ActorContext, lend?: (state: unknown) => unknown): Actor {
  const traps: ProxyHandler<Actor> = {};
  if (lend !== undefined)
    traps.get = (target, name, actor): unknown => {
      if (name === 'state' && Object.hasOwn(target, name)) Reflect.set(target, name, lend(Reflect.get(target, name)));
      return Reflect.get(target, name, actor);
    };
  constructing = { context, traps };
  try {
    const actor = create();
    const isNew = contexts.get(actor) === context && (constructing as unknown) === null;
    assertArgument(
      'actors',
      'options.create',
      isNew,
      'a function that returns a new object of the class, without await',
    );
    return actor;
  } finally {
    constructing = null;
    delete traps.get;
  }
}

/** The methods that callers and timers can reach: those of the class and of its ancestors below `Actor`. */
export function methodsOf(Class: ActorClass<Actor, never>): Set<string> {
  const methods = new Set<string>();
  for (let owner = Class.prototype as object; owner !== Actor.prototype; owner = Object.getPrototypeOf(owner) as object)
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner)))
      if (typeof value === 'function') methods.add(name);
  for (const name of RESERVED_NAMES) methods.delete(name);
  return methods;
}
