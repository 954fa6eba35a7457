/**
 * Durable actors: objects with persistent state that any instance of the application can call (docs/guides/actors.md;
 * kv/paxos/PROTOCOL.md, 11). This file is the public API. ARCHITECTURE.md describes the directories beside it.
 */
import type { Pid } from '../../runtime/index.ts';
import { currentSelf, currentEnv, refuseNextTurn, runningScheduler, type Scheduler } from '../../runtime/internal.ts';
import { admit } from '../calls/capacity.ts';
import { assertValidOptions, SIGNAL_ONLY } from '../calls/options.ts';
import { closedGate, ownPromise } from '../calls/output-gate.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { assertArgument } from '../coordination/error-messages.ts';
import { isServiceExpected, noServiceError } from '../coordination/lock-server/client.ts';
import { registersAt } from '../coordination/registers.ts';
import { ignoreStoreError } from '../coordination/retry.ts';
import { unwrapChecked, encodeValue } from '../key.ts';
import type {
  Actor,
  ActorClass,
  ActorEventOf,
  ActorFollowedSender,
  ActorSender,
  ActorState,
  ActorStub,
  SentMessage,
} from './actor.ts';
import { labelOf, assertActorKey } from './address.ts';
import { OPEN, PID, PROBE, REPAIR, CALL_MS_MAX } from './call.ts';
import { probeWhileAwaited, PROBE_MS } from './calls/cycles.ts';
import { channelAt } from './client/channel.ts';
import { latestCursorIn, streamEvents, type ActorEvent, type ActorEventsOptions } from './client/events.ts';
import { awaitResult, followedOf, messageIdOf, readStatus, type MessageStatus } from './client/follow.ts';
import { listing, type Listing } from './client/listing.ts';
import { eraseActor, setPaused } from './client/logs.ts';
import { createSender, registerReceivers, type Receivers } from './client/send.ts';
import { listKeys, readHead, scanStates, stateIn, type ActorKeysOptions } from './client/stored-actors.ts';
import { createStub } from './client/stub.ts';
import { watchActor } from './client/watch-view.ts';
import { superviseHost, type LocalType } from './hosting/host.ts';
import type { Repair } from './hosting/repair.ts';
import { listParked, type ParkedMessage } from './messages/parked.ts';
import { define, type Definition } from './definition.ts';
import { assertCallOptions, type ActorCallOptions, type ActorSendOptions, type ActorsOptions } from './options.ts';
import { ClassProfile } from './state/profile.ts';
import { transactionInContext, type Probe } from './state/transaction.ts';
import { traceRequest } from './tracing.ts';

/** The actors of one type. A key is a string of up to 1,024 characters. */
export interface Actors<A extends Actor> {
  /** The type name that was passed to `actors`. */
  readonly type: string;
  /**
   * Returns a stub with the actor's methods. It does no I/O; the first call activates the actor.
   *
   * A call resolves after its changes are durable, and rejects with whatever the method throws. When a node is lost,
   * the call is resent until its deadline, and changes the state once. Other errors have a `code` and an `outcome`:
   *
   * - `timeout`, `aborted`, `stopped` and `too_old`: the call may have taken effect if the outcome is `unknown`.
   * - `overloaded`, `call_cycle`, `key_reused`, `state_too_new`, `no_method`, `invalid_value`, `no_bucket` and
   *   `no_node`: the call did not run.
   *
   * @throws `invalid_value`
   */
  get(key: string, options?: ActorCallOptions): ActorStub<A>;
  /** Like `send` without `follow`, but each method resolves to a `SentMessage`. */
  send(key: string, options: ActorSendOptions & { readonly follow: true }): ActorFollowedSender<A>;
  /**
   * Returns a stub whose methods are messages. A message runs later, changes the actor exactly once, and follows the
   * earlier messages of its sender. If the method throws, it is retried and in the end parked.
   *
   * The promise resolves when the message is durable, also if no instance hosts the type. It rejects with
   * `overloaded`, `invalid_value`, `no_quorum`, or `unknown` if the message may have been stored.
   *
   * A method that changes an actor uses `this.send` instead. Before the method's first `await`, this function does the
   * same. Afterward it is refused, unless the message is `detached` or has a `transaction`.
   *
   * @throws `invalid_value`
   */
  send(key: string, options?: ActorSendOptions): ActorSender<A>;
  /** Reads the status of a message that was sent with `follow`. Rejects with `no_quorum` and `key_reused`. */
  status<Result>(message: SentMessage<Result>): Promise<MessageStatus<Result>>;
  /**
   * Waits for a message that was sent with `follow`, through its retries, and resolves to the result of its method. It
   * rejects with the method's error if the message is parked, with `aborted` if it was canceled or `signal` aborts, and
   * with `too_old` if its status is `unknown`.
   */
  result<Result>(message: SentMessage<Result>, options?: { readonly signal?: AbortSignal }): Promise<Result>;
  /**
   * Deletes a message that was sent with `follow`, and frees its idempotency key. A running task has its signal
   * aborted. Resolves to false if the message has ended, or is running and is not a task. Rejects like a call.
   */
  cancel(message: SentMessage): Promise<boolean>;
  /**
   * Deletes all that an actor has stored: state, rows, timers, messages, events and results. It aborts the actor's
   * tasks, and no earlier message takes effect afterward. Rejects like a call, and may then be repeated.
   */
  erase(key: string): Promise<void>;
  /** Keeps all instances from starting messages, tasks and timers of the type. Calls and sends continue. */
  pause(): Promise<void>;
  /** Ends a `pause`. Both reject with `no_quorum`. */
  resume(): Promise<void>;
  /** Lists the parked messages of all actors of the type, or of one. It activates nothing. Rejects with `no_quorum`. */
  parked(key?: string): Listing<ParkedMessage>;
  /**
   * Gives a parked message, or a `SentMessage`, all its attempts again. Resolves to false if it is not parked. Rejects
   * like a call.
   */
  retry(message: Pick<ParkedMessage, 'key' | 'id'>): Promise<boolean>;
  /** Deletes a message, whether it is parked or not. Resolves to false if there is none. Rejects like a call. */
  discard(message: Pick<ParkedMessage, 'key' | 'id'>): Promise<boolean>;
  /**
   * Yields the events that the actor has emitted, each once and in order, and then waits for more. It rejects with
   * `cursor_too_old` if an event is no longer kept. Otherwise it ends like `watch`.
   */
  events<Event = ActorEventOf<A>>(key: string, options?: ActorEventsOptions): AsyncGenerator<ActorEvent<Event>, void>;
  /** Reads the committed state without activating the actor. It is undefined if the actor has stored nothing. */
  peek(key: string): Promise<ActorState<A> | undefined>;
  /** Like `peek`, with the cursor of the same moment. `events` after that cursor yields exactly the later events. */
  snapshot(key: string): Promise<{ state: ActorState<A> | undefined; cursor: string | null }>;
  /** Like `keys`, but with the committed state of each actor. It activates nothing. */
  scan(options?: ActorKeysOptions): Listing<{ key: string; state: ActorState<A> }>;
  /**
   * Yields the actor's committed state at once, and then after each change. A slow consumer skips to the latest state.
   * It waits while there is no quorum, ends when `signal` aborts, and rejects with `stopped` when the node stops.
   */
  watch(key: string, options?: { readonly signal?: AbortSignal }): AsyncGenerator<ActorState<A>, void>;
  /**
   * Lists the keys of the actors that have changed their state and have not been destroyed, ordered by their UTF-8
   * bytes. Await the result for an array, or use `for await` to hold one page of keys at a time. The listing activates
   * no actor and is not a snapshot. Rejects with `invalid_value`, `no_quorum`, `timeout` and `aborted`.
   */
  keys(options?: ActorKeysOptions): Listing<string>;
  /** Activates the actor and resolves to its process, which exits when it sleeps or moves. Rejects like a call. */
  pid(key: string, options?: Pick<ActorCallOptions, 'signal' | 'timeoutMs'>): Promise<Pid>;
}

/** @inline */
type OptionsOf<A extends Actor> = ActorsOptions<keyof ActorStub<A> & string, A>;

interface Registration extends LocalType {
  supervisor: Pid | null;
}

/** The types that were defined outside of any process. Every node that starts on this thread hosts them. */
const definitions = new Map<string, Definition>();
const registrationsAt: WeakMap<Scheduler, Map<string, Registration>> = new WeakMap();

/**
 * Registers a class under a type name, and returns a handle for calling its actors. Every instance that registers the
 * type runs a share of the actors and of their timers. It may be called before `startQuorate`.
 *
 * ```ts
 * class Counter extends Actor {
 *   state = { count: 0 };
 *
 *   increment() {
 *     return ++this.state.count;
 *   }
 * }
 *
 * const counters = actors('counter', Counter);
 * const count = await counters.get('visits').increment();
 * ```
 *
 * The type name has 1 to 255 characters. It is part of the stored data, and the class name is not. The state and timers
 * of an actor may take up to 256 KiB. A class whose constructor has parameters needs the option `create`.
 *
 * @throws `invalid_value`
 */
export function actors<A extends Actor, Args extends readonly unknown[] = []>(
  name: string,
  Class: ActorClass<A, Args>,
  ...rest: [] extends Args
    ? [options?: OptionsOf<NoInfer<A>>]
    : [options: OptionsOf<NoInfer<A>> & { readonly create: () => NoInfer<A> }]
): Actors<A> {
  const [options = {}] = rest;
  const definition = define(name, Class, options);
  const { type } = definition;
  const at = runningScheduler();
  if (currentSelf() === undefined) definitions.set(type, definition);
  if (at !== null) register(at, definition);
  const receivers: Receivers = { definition, prepare: (on) => registrationOf(on, definition) };
  const handle: Actors<A> = {
    type: name,
    get: (key, callOptions = {}) => createCaller(definition, key, callOptions) as ActorStub<A>,
    send: (key: string, sendOptions?: ActorSendOptions) => createSender(receivers, key, sendOptions ?? {}) as never,
    status: (message) =>
      admit(async () => readStatus(currentScheduler(), followedOf(type, `${name}.status`, message))) as never,
    result: (message, resultOptions = {}) => ownPromise(result(type, message, resultOptions)) as never,
    cancel: (message) => ownPromise(cancel(definition, message)),
    erase: (key) => ownPromise(erase(definition, key)),
    pause: () => admit(() => setPaused(currentScheduler(), type, true)),
    resume: () => admit(() => setPaused(currentScheduler(), type, false)),
    parked: (key) =>
      listing(() => {
        if (key !== undefined) assertActorKey(`${type}.parked`, key);
        return (on) => listParked(channelAt(on, type).committed, key, definition.methods);
      }),
    retry: (message) => ownPromise(unpark(definition, 'retry', message)),
    discard: (message) => ownPromise(unpark(definition, 'discard', message)),
    events: (key, eventsOptions = {}) => streamEvents({ type, key }, eventsOptions) as never,
    peek: (key) => admit(async () => (await peek(definition, 'peek', key)).state as ActorState<A> | undefined),
    snapshot: (key) => admit(() => peek(definition, 'snapshot', key)) as never,
    scan: (scanOptions = {}) => scanStates(new ClassProfile(definition), scanOptions) as never,
    watch: (key, watchOptions = {}) => watch(definition, key, watchOptions) as AsyncGenerator<ActorState<A>, void>,
    keys: (keysOptions = {}) => listKeys(type, keysOptions),
    pid: (key, callOptions = {}) => ownPromise(pidOf(definition, key, callOptions)),
  };
  registerReceivers(handle, receivers);
  return handle;
}

/** Hosts the types that were defined before the node started. */
export function hostDefinedActors(at: Scheduler): void {
  for (const definition of definitions.values()) registrationOf(at, definition);
}

function register(at: Scheduler, definition: Definition): Registration {
  const registrations = registrationsAt.get(at) ?? new Map<string, Registration>();
  const { type } = definition;
  const profile = new ClassProfile(definition);
  const registration: Registration = registrations.get(type) ?? { profile, supervisor: null };
  registrationsAt.set(at, registrations.set(type, registration));
  registersAt(at).loadInsertStatement().catch(ignoreStoreError);
  if (!definition.host) return registration;
  registration.profile = profile;
  registration.onReplaced?.();
  registration.supervisor ??= at.spawn((self) => superviseHost(self, registration));
  return registration;
}

function registrationOf(at: Scheduler, definition: Definition): Registration {
  return registrationsAt.get(at)?.get(definition.type) ?? register(at, definition);
}

async function peek(
  definition: Definition,
  name: string,
  key: string,
): Promise<{ state: unknown; cursor: string | null }> {
  assertActorKey(`${definition.type}.${name}`, key);
  const head = await readHead(currentScheduler(), { type: definition.type, key });
  return { state: stateIn(new ClassProfile(definition), key, head), cursor: latestCursorIn(head) };
}

async function unpark(
  definition: Definition,
  action: 'retry' | 'discard',
  message: Pick<ParkedMessage, 'key' | 'id'>,
): Promise<boolean> {
  const operation = `${definition.type}.${action}`;
  const { key, id } = Object(message) as typeof message;
  assertArgument(operation, 'message', typeof id === 'string', 'a parked message, or its key and id as { key, id }');
  assertActorKey(operation, key);
  const own = await messageIdOf(currentScheduler(), definition.type, { key, id });
  if (own === null) return false;
  const repair: Repair = { kind: action, id: own };
  return (await call(definition, key, REPAIR, [repair], {})) as boolean;
}

async function result(type: string, message: SentMessage, options: Pick<ActorCallOptions, 'signal'>): Promise<unknown> {
  assertValidOptions(`${type}.result`, options, SIGNAL_ONLY);
  return awaitResult(currentScheduler(), followedOf(type, `${type}.result`, message), options.signal);
}

async function cancel(definition: Definition, message: SentMessage): Promise<boolean> {
  const [at, followed] = [currentScheduler(), followedOf(definition.type, `${definition.type}.cancel`, message)];
  const repair: Repair = { kind: 'cancel', row: followed.row, args: followed.args };
  const { status } = await readStatus(at, followed);
  const isOpen = status === 'waiting' || status === 'running' || status === 'parked';
  return isOpen && ((await call(definition, followed.key, REPAIR, [repair], {})) as boolean);
}

async function erase(definition: Definition, key: string): Promise<void> {
  assertActorKey(`${definition.type}.erase`, key);
  await eraseActor(currentScheduler(), { type: definition.type, key }, () =>
    call(definition, key, REPAIR, [{ kind: 'erase' } satisfies Repair], { timeoutMs: CALL_MS_MAX }),
  );
}

async function pidOf(definition: Definition, key: string, options: ActorCallOptions): Promise<Pid> {
  assertActorKey(`${definition.type}.pid`, key);
  assertCallOptions(`${definition.type}.pid`, options);
  return (await call(definition, key, PID, [], options)) as Pid;
}

function createCaller(definition: Definition, key: string, options: ActorCallOptions): object {
  assertActorKey(`${definition.type}.get`, key);
  assertCallOptions(`${definition.type}.get`, options);
  return createStub(definition, key, (method, args) =>
    ownPromise(
      traceRequest('call', definition.type, method, (trace) => call(definition, key, method, args, options, trace)),
    ),
  );
}

function call(
  definition: Definition,
  key: string,
  method: string,
  args: readonly unknown[],
  { timeoutMs = definition.timeoutMs, signal, idempotencyKey, firstSentAt }: ActorCallOptions,
  trace?: unknown,
): Promise<unknown> {
  try {
    const at = currentScheduler();
    if (!isServiceExpected(at)) throw noServiceError(at);
    const isPast = firstSentAt === undefined || firstSentAt <= at.env.systemTime() + CALL_MS_MAX;
    assertArgument(definition.type, 'firstSentAt', isPast, 'a past time in milliseconds since 1970');
    const encoded = encodeValue(args, 'args');
    const transaction = transactionInContext();
    const path = transaction?.extend(at.env.systemTime());
    const request = {
      key,
      method,
      args: encoded.ok ? encoded.value : unwrapChecked<never>(labelOf(definition.type, key, method), encoded),
      options:
        (path ?? idempotencyKey ?? trace) === undefined ? undefined : { path, idempotencyKey, firstSentAt, trace },
    };
    registrationOf(at, definition);
    const { caller } = channelAt(at, definition.type);
    const send = (): Promise<unknown> => caller.call(request, timeoutMs, signal);
    if (transaction === undefined) return send();
    const reply = closedGate()?.then(send) ?? send();
    const probe: Probe = (steps) => caller.call({ key, method: PROBE, args: '', options: { path: steps } }, PROBE_MS);
    return probeWhileAwaited(at, transaction, labelOf(definition.type, key), probe, reply);
  } catch (error) {
    return refuseNextTurn(currentEnv(), error);
  }
}

function watch(
  definition: Definition,
  key: string,
  options: Pick<ActorCallOptions, 'signal'>,
): AsyncGenerator<unknown, void> {
  return watchActor(() => {
    assertActorKey(`${definition.type}.watch`, key);
    assertValidOptions(`${definition.type}.watch`, options, SIGNAL_ONLY);
    const open = (signal: AbortSignal): Promise<unknown> => call(definition, key, OPEN, [], { signal });
    return { at: currentScheduler(), definition, key, signal: options.signal, open };
  });
}
