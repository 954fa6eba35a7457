/**
 * Durable actors: objects with persistent state that any instance of the application can call (docs/guides/actors.md;
 * kv/paxos/PROTOCOL.md, 11).
 *
 * - An actor is one register (record.ts). Only the activation that has claimed it last can write it (ownership.ts).
 * - A host claims an actor only if the owner has released it or is no longer a member of the type (members.ts).
 * - A reply is sent after the write, and only while the host's lease is valid (activation.ts).
 * - The caller resends a call until its deadline (caller.ts), and the stored results make it run once (results.ts).
 */
import type { Pid } from '../../runtime/index.ts';
import {
  currentSelf,
  currentEnv,
  refuseNextTurn,
  runningScheduler,
  type Scheduler,
} from '../../runtime/internal.ts';
import { nameInKey } from '../backends/registers.ts';
import { unwrapChecked, decodeValue, encodeValue } from '../key.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { within } from '../waiting.ts';
import { assertArgument, coordinationError } from '../coordination/error-messages.ts';
import { callService, isServiceExpected, noServiceError } from '../coordination/lock-server/client.ts';
import { assertValidOptions, SIGNAL_ONLY } from '../calls/options.ts';
import { construct, type Actor, type ActorClass, type ActorContext, type ActorState, type ActorStub } from './actor.ts';
import { Caller } from './caller.ts';
import { superviseHost, type LocalType } from './host.ts';
import { currentPath } from './instance.ts';
import { labelOf, PID } from './messages.ts';
import { assertCallOptions, CALL_MS_MAX, define } from './options.ts';
import type { ActorCallOptions, ActorsOptions, Definition } from './options.ts';
import { actorKey, actorPrefix, exists, type StoredActor } from './record.ts';
import { watchState } from './watch.ts';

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
   * - `overloaded`, `call_cycle`, `no_method`, `invalid_value`, `no_bucket` and `no_node`: the call had no effect.
   * - `noconnection`: the actor runs on another machine, on a node that accepts no connections.
   *
   * @throws `invalid_value`
   */
  get(key: string, options?: ActorCallOptions): ActorStub<A>;
  /**
   * Yields the actor's committed state at once, and then after each change. A slow consumer skips to the latest state.
   * It waits while there is no quorum, ends when `signal` aborts, and rejects with `stopped` when the node stops.
   */
  watch(key: string, options?: { readonly signal?: AbortSignal }): AsyncGenerator<ActorState<A>, void>;
  /**
   * Resolves to the sorted keys of the actors that have changed their state and have not been destroyed. It reads every
   * actor of the type. Rejects with `no_quorum`, `timeout` and `aborted`.
   */
  keys(options?: { readonly signal?: AbortSignal }): Promise<string[]>;
  /** Activates the actor and resolves to its process, which exits when it sleeps or moves. Rejects like a call. */
  pid(key: string, options?: Pick<ActorCallOptions, 'signal' | 'timeoutMs'>): Promise<Pid>;
}

interface Registration extends LocalType {
  supervisor: Pid | null;
}

const KEY_LENGTH_MAX = 1024;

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
 * of an actor may take up to 256 KiB.
 *
 * @throws `invalid_value`
 */
export function actors<A extends Actor>(type: string, Class: ActorClass<A>, options: ActorsOptions = {}): Actors<A> {
  const definition = define(type, Class, options);
  const at = runningScheduler();
  if (currentSelf() === undefined) definitions.set(type, definition);
  if (at !== null) register(at, definition);
  return {
    type,
    get: (key, callOptions = {}) => createStub(definition, key, callOptions) as ActorStub<A>,
    watch: (key, watchOptions = {}) => watch(definition, key, watchOptions) as AsyncGenerator<ActorState<A>, void>,
    keys: (keysOptions = {}) => listKeys(type, keysOptions),
    pid: async (key, callOptions = {}) => {
      assertKey(`${type}.pid`, key);
      assertCallOptions(`${type}.pid`, callOptions);
      return (await call(definition, key, PID, [], callOptions)) as Pid;
    },
  };
}

/** Hosts the types that were defined before the node started. */
export function hostDefinedActors(at: Scheduler): void {
  for (const definition of definitions.values()) registrationOf(at, definition);
}

function register(at: Scheduler, definition: Definition): Registration {
  const registrations = registrationsAt.get(at) ?? new Map<string, Registration>();
  const { type } = definition;
  const registration = registrations.get(type) ?? { definition, caller: new Caller(at, type), supervisor: null };
  registrationsAt.set(at, registrations.set(type, registration));
  if (!definition.host) return registration;
  registration.definition = definition;
  registration.supervisor ??= at.spawn((self) => superviseHost(self, registration));
  return registration;
}

function registrationOf(at: Scheduler, definition: Definition): Registration {
  return registrationsAt.get(at)?.get(definition.type) ?? register(at, definition);
}

function assertKey(operation: string, key: string): void {
  const isValid = typeof key === 'string' && key.length <= KEY_LENGTH_MAX;
  assertArgument(operation, 'key', isValid, `a string of up to ${KEY_LENGTH_MAX} characters`);
}

function createStub(definition: Definition, key: string, options: ActorCallOptions): object {
  assertKey(`${definition.type}.get`, key);
  assertCallOptions(`${definition.type}.get`, options);
  const stub: Record<string, unknown> = {};
  for (const method of definition.methods)
    stub[method] = (...args: unknown[]): Promise<unknown> => call(definition, key, method, args, options);
  return stub;
}

function call(
  definition: Definition,
  key: string,
  method: string,
  args: readonly unknown[],
  { timeoutMs = definition.timeoutMs, signal, idempotencyKey, firstSentAt }: ActorCallOptions,
): Promise<unknown> {
  try {
    const at = currentScheduler();
    if (!isServiceExpected(at)) throw noServiceError(at);
    // When the actor forgets this key, it refuses all keys that were first sent before it.
    const isPast = firstSentAt === undefined || firstSentAt <= at.env.systemTime() + CALL_MS_MAX;
    assertArgument(definition.type, 'firstSentAt', isPast, 'a past time in milliseconds since 1970');
    const encoded = encodeValue(args, 'args');
    const path = currentPath();
    const request = {
      key,
      method,
      args: encoded.ok ? encoded.value : unwrapChecked<never>(labelOf(definition.type, key, method), encoded),
      ...(path && { path }),
      ...(idempotencyKey !== undefined && { idempotencyKey }),
      ...(firstSentAt !== undefined && { firstSentAt }),
    };
    return registrationOf(at, definition).caller.call(request, timeoutMs, signal);
  } catch (error) {
    return refuseNextTurn(currentEnv(), error);
  }
}

async function* watch(
  definition: Definition,
  key: string,
  options: Pick<ActorCallOptions, 'signal'>,
): AsyncGenerator<unknown, void> {
  const { type } = definition;
  assertKey(`${type}.watch`, key);
  assertValidOptions(`${type}.watch`, options, SIGNAL_ONLY);
  for await (const state of watchState(currentScheduler(), actorKey(type, key), options.signal))
    yield state === null ? initialState(definition, key) : decodeValue(state);
}

function initialState({ type, Class }: Definition, key: string): unknown {
  const refuse = (): never => {
    throw coordinationError('actor_outside_call', 'not-applied', { actor: labelOf(type, key), operation: 'a timer' });
  };
  const signal = AbortSignal.abort();
  const context: ActorContext = { key, signal, callId: '', setTimer: refuse, cancelTimer: refuse, destroy: refuse };
  return (construct(Class, context) as { state?: unknown }).state;
}

async function listKeys(type: string, options: Pick<ActorCallOptions, 'signal'>): Promise<string[]> {
  assertValidOptions(`${type}.keys`, options, SIGNAL_ONLY);
  const at = currentScheduler();
  const listing = callService(at, { kind: 'list', prefix: actorPrefix(type) }, Infinity);
  const found = (await within(listing, at.env, Infinity, options.signal)) ?? [];
  return found.flatMap(({ key, value }) => (exists(value as StoredActor) ? [nameInKey(key) as string] : [])).sort();
}
