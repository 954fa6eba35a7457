/** `Agent`: a server that holds a state and runs the functions that callers send to it. */
import {
  copyTerm,
  withoutUndefined,
  innerOf,
  invalidArgument,
  invalidType,
  isThenable,
  nameAtom,
  NodeLocal,
  tuple2,
} from '../../runtime/internal.ts';
import { otpError } from '../errors.ts';
import { isTagged, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { OK } from '../atoms.ts';
import { defineOperation, OPERATION, operations } from './agent-operations.ts';
import { callServer, castServer, placeOfTarget, resolveServer } from './call.ts';
import { CALL_OPTIONS, type CallerOptions, inProcess, withCaller } from '../start/caller.ts';
import { classChild, type ChildOptions, type ChildSpec } from '../start/child-spec.ts';
import type { CallOptions } from './behavior.ts';
import { GenServer } from './gen-server.ts';
import { Next, type Call, type CallResult, type CastResult, type From, type InitResult } from './gen-server-types.ts';
import type { MaybePromise, ServerRef } from './gen-server-types.ts';
import { loadFunction, type ModuleStart } from '../start/load.ts';
import type { DirectRef, GlobalName, ViaName } from '../start/names.ts';
import { isLibraryModule, startClass } from '../start/start-class.ts';
import { pidOf, START_OPTIONS, type StartOptions } from '../start/start.ts';
import { stopServer } from './system.ts';

declare const stateType: unique symbol;

/** The pid of an agent, typed with the agent's state. */
export type AgentPid<State> = Pid & { readonly [stateType]: State };
/** The pid or name of an agent. For a name, the state type is inferred from the function that you pass. */
export type AgentRef<State> =
  (Pid & { readonly [stateType]?: State }) | Exclude<DirectRef, Pid> | Self | ViaName | GlobalName;
/** A function that the agent calls with its state. `{ module, exported, args }` is called as `fn(state, ...args)`. */
export type AgentFunction<State, Result> =
  | ((state: State) => MaybePromise<Result>)
  | (ModuleStart & {
      /** Exists only as a type, from which the state and the result are inferred. */
      readonly [stateType]?: (state: State) => MaybePromise<Result>;
    });

const GET: Atom = nameAtom('get');
const UPDATE: Atom = nameAtom('update');
const GET_AND_UPDATE: Atom = nameAtom('get_and_update');
/** The reply to a request whose function could not be sent, because the name resolved to another thread or node. */
const ELSEWHERE: Atom = nameAtom('$agent_elsewhere');
/** The reply to a request from another node that names a function which is not registered on this node. */
const NOT_REGISTERED: Atom = nameAtom('$agent_not_registered');

type AnyFunction = (state: unknown) => unknown;

class AgentServer extends GenServer<unknown, Call<unknown, unknown>, unknown, unknown, () => unknown> {
  override async init(create: () => unknown): Promise<InitResult<unknown>> {
    return Next.ok(await create());
  }

  override handleCall(request: unknown, _from: From, state: unknown): MaybePromise<CallResult<unknown, unknown>> {
    if (!isTagged(request, GET, 2) && !isTagged(request, UPDATE, 2) && !isTagged(request, GET_AND_UPDATE, 2)) {
      throw invalidType('Agent', 'request', 'get, update or get_and_update', request);
    }
    const fn = resolveFunction(this.self, request[1]);
    if (typeof fn !== 'function') return Next.reply(fn, state);
    const result = fn(state);
    const finish = (value: unknown): CallResult<unknown, unknown> => replyOf(request[0], value, state);
    return isThenable(result) ? Promise.resolve(result).then(finish) : finish(result);
  }

  override handleCast(message: unknown, state: unknown): MaybePromise<CastResult<unknown>> {
    const fn = resolveFunction(this.self, message);
    if (typeof fn !== 'function') {
      // A cast has no reply, so a separate process crashes to put the error in the log.
      this.self.spawn(() => throwIfRefused(fn, message));
      return Next.noreply(state);
    }
    const result = fn(state);
    return isThenable(result) ? Promise.resolve(result).then((value) => Next.noreply(value)) : Next.noreply(result);
  }
}

function throwIfRefused(reply: unknown, fn: unknown): void {
  if (reply === ELSEWHERE) refuseFunction();
  if (reply !== NOT_REGISTERED || !isModuleStart(fn)) return;
  if (fn.module === OPERATION) throw otpError('agent_operation_unknown', { name: fn.exported });
  throw otpError('agent_not_registered', { module: fn.module, exported: fn.exported });
}

function refuseFunction(): never {
  throw otpError('function_not_sendable', {
    receiver: 'an agent',
    expected: 'an Agent.operation, or { module, exported, args }',
  });
}

function isModuleStart(given: unknown): given is ModuleStart {
  const { module, exported, args = [] } = (given ?? {}) as Partial<ModuleStart>;
  return typeof module === 'string' && typeof exported === 'string' && Array.isArray(args);
}

function refuseShape(given: unknown): never {
  throw invalidArgument('Agent', 'fn', 'a function or { module, exported, args }', given);
}

function replyOf(what: unknown, value: unknown, state: unknown): CallResult<unknown, unknown> {
  if (what === GET) return Next.reply(value, state);
  if (what === UPDATE) return Next.reply(OK, value);
  if (Array.isArray(value) && value.length === 2) return Next.reply(value[0], value[1]);
  throw invalidType('Agent.getAndUpdate', "the function's return value", '[result, state]', value);
}

/**
 * Returns the function that a request names, or the atom that refuses the request. A request from another node never
 * loads a module: it can name only functions that the application registered.
 */
function resolveFunction(self: Self, sent: unknown): AnyFunction | Atom {
  const isLocal = sent instanceof NodeLocal;
  const given = isLocal ? sent.value : sent;
  if (given === undefined) return ELSEWHERE;
  if (typeof given === 'function') return given as AnyFunction;
  const { module, exported, args = [] } = isModuleStart(given) ? given : refuseShape(given);
  if (module === OPERATION) {
    const operation = operations.get(exported);
    return operation === undefined ? NOT_REGISTERED : (state) => operation(state, ...args);
  }
  if (isLocal) return (state) => loadFunction(self, { module, exported }, 'agent').then((fn) => fn(state, ...args));
  const registered = innerOf(self).scheduler.spawner.registered(module, exported);
  if (registered === undefined || isLibraryModule(module)) return NOT_REGISTERED;
  return (state) => registered(...([state, ...args] as never[]));
}

/**
 * A process that holds a state. Callers read and change the state with functions that run in the agent.
 *
 * ```ts
 * const counter = await Agent.startLink(() => 0);
 * await Agent.update(counter, (count) => count + 1);
 * await Agent.get(counter, (count) => count); // 1
 * ```
 *
 * A function may be async, and the agent handles nothing else until it finishes. Its result is copied to the caller. If
 * the function throws or its result cannot be sent, the agent exits.
 *
 * A function cannot be sent to another thread or node, so define an `Agent.operation` for an agent that may run
 * elsewhere. You can also pass `{ module, exported, args }`. Another node must list that function in the `modules`
 * option of `LocalNode.start`. Otherwise the request is refused with `notsup`, and no module is loaded.
 *
 * Source: Elixir 1.14, `Agent`.
 */
export class Agent {
  /**
   * Starts an agent whose initial state is the result of `create`, and resolves to its pid. The agent runs on the
   * caller's thread and is linked to the caller. Outside a process, no link is created.
   *
   * ```ts
   * const counter = await Agent.startLink(() => 0, { name: 'counter' });
   * ```
   *
   * Source: Elixir 1.14, `Agent.start_link/2`.
   *
   * @throws StartError (rejects) `already_started`, `timeout`, or `start_failed` if `create` throws
   */
  static startLink<State>(create: () => MaybePromise<State>, options?: StartOptions): Promise<AgentPid<State>> {
    return startAgent(create, options, true);
  }

  /**
   * Like `startLink`, but without a link.
   *
   * ```ts
   * const counter = await Agent.start(() => 0);
   * ```
   *
   * Source: Elixir 1.14, `Agent.start/2`.
   */
  static start<State>(create: () => MaybePromise<State>, options?: StartOptions): Promise<AgentPid<State>> {
    return startAgent(create, options, false);
  }

  /**
   * Returns the child spec of an agent. The default id is `Agent`. Each restart calls `create` again.
   *
   * ```ts
   * const children = [Agent.childSpec(() => 0, { name: 'counter' })];
   * ```
   *
   * Source: Elixir 1.14, `Agent.child_spec/1`.
   */
  static childSpec<State>(
    create: () => MaybePromise<State>,
    options: Omit<ChildOptions, 'thread' | 'node'> = {},
  ): ChildSpec {
    return classChild(AgentServer, create, { id: 'Agent', ...withoutUndefined(options) });
  }

  /**
   * Gives a function a name, by which it reaches an agent on any node that runs the same definition. Its arguments are
   * copied, and it must not depend on variables of the caller.
   *
   * ```ts
   * const add = Agent.operation('add', (count: number, amount: number) => count + amount);
   * await Agent.update('counter', add(2));
   * ```
   *
   * @throws `badarg` if the name is taken
   */
  static operation<State, Args extends unknown[], Result>(
    name: string,
    fn: (state: State, ...args: Args) => MaybePromise<Result>,
  ): (...args: Args) => AgentFunction<State, Result> {
    return defineOperation(name, fn as never);
  }

  /**
   * Resolves to `fn(state)`. The default timeout is 5000 ms.
   *
   * ```ts
   * const count = await Agent.get('counter', (count: number) => count);
   * ```
   *
   * Source: Elixir 1.14, `Agent.get/3`.
   *
   * @throws CallError (rejects) as `GenServer.call` does
   * @throws (rejects) `badarg` if a function would have to leave its thread; `notsup` for an unregistered module
   */
  static get<State, Result>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, Result>,
    options?: CallOptions,
  ): Promise<Result> {
    return ask(agent, GET, fn, options) as Promise<Result>;
  }

  /**
   * Replaces the state with `fn(state)`. The default timeout is 5000 ms. After `timeout` or `noconnection`, the update
   * may still be applied.
   *
   * ```ts
   * await Agent.update('counter', (count: number) => count + 1);
   * ```
   *
   * Source: Elixir 1.14, `Agent.update/3`.
   *
   * @throws CallError (rejects) as `GenServer.call` does
   * @throws (rejects) `badarg` if a function would have to leave its thread; `notsup` for an unregistered module
   */
  static async update<State>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, State>,
    options?: CallOptions,
  ): Promise<void> {
    await ask(agent, UPDATE, fn, options);
  }

  /**
   * Reads and updates the state in one step. `fn` returns `[result, newState]`, and the call resolves to `result`. The
   * default timeout is 5000 ms. After `timeout` or `noconnection`, the update may still be applied.
   *
   * ```ts
   * const before = await Agent.getAndUpdate('counter', (count: number) => [count, count + 1]);
   * ```
   *
   * Source: Elixir 1.14, `Agent.get_and_update/3`.
   *
   * @throws CallError (rejects) as `GenServer.call` does
   * @throws (rejects) `badarg` if a function would have to leave its thread; `notsup` for an unregistered module
   */
  static getAndUpdate<State, Result>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, readonly [result: Result, state: State]>,
    options?: CallOptions,
  ): Promise<Result> {
    return ask(agent, GET_AND_UPDATE, fn, options) as Promise<Result>;
  }

  /**
   * Like `update`, but does not wait. The update is silently lost if the agent does not exist or its node is
   * unreachable. If the agent refuses the function, the error is logged on the agent's node.
   *
   * ```ts
   * Agent.cast('counter', (count: number) => count + 1);
   * ```
   *
   * Source: Elixir 1.14, `Agent.cast/2`.
   */
  static cast<State>(agent: AgentRef<State>, fn: AgentFunction<State, State>, options?: CallerOptions): void {
    withCaller(options, 'Agent.cast', undefined, (self) => castServer(self, agent, packFunction(self, agent, fn)));
  }

  /**
   * Stops the agent with `reason` (default: `normal`), and resolves when it has exited. There is no timeout by default.
   *
   * ```ts
   * await Agent.stop(counter);
   * ```
   *
   * Source: Elixir 1.14, `Agent.stop/3`.
   *
   * @throws CallError (rejects) as `GenServer.stop` does
   */
  static stop(agent: AgentRef<unknown>, reason?: unknown, options?: CallOptions): Promise<void> {
    return inProcess(options, 'Agent.stop', CALL_OPTIONS, (self) =>
      stopServer(self, agent, reason, options?.timeoutMs ?? Infinity),
    );
  }
}

function startAgent<State>(
  create: () => MaybePromise<State>,
  options: StartOptions | undefined,
  link: boolean,
): Promise<AgentPid<State>> {
  return inProcess(options, 'Agent.start', START_OPTIONS, async (self, outside) => {
    if ((options?.thread ?? 'caller') !== 'caller') throw otpError('agent_thread', {});
    return pidOf('Agent', await startClass(self, AgentServer, create, options, link && !outside));
  }) as Promise<AgentPid<State>>;
}

function ask(
  agent: ServerRef,
  what: Atom,
  fn: AgentFunction<never, unknown>,
  options: CallOptions | undefined,
): Promise<unknown> {
  return inProcess(options, 'Agent', CALL_OPTIONS, async (self) => {
    const reply = await callServer(self, agent, tuple2(what, packFunction(self, agent, fn)), options?.timeoutMs);
    throwIfRefused(reply, fn);
    return reply;
  });
}

function packFunction(self: Self, agent: ServerRef, fn: AgentFunction<never, unknown>): NodeLocal {
  if (typeof fn !== 'function') {
    if (!isModuleStart(fn)) refuseShape(fn);
    return new NodeLocal(copyTerm(fn));
  }
  const target = resolveServer(self, agent);
  // The call repeats the lookup and reports a failure of the registry.
  if (target instanceof Promise) target.catch(() => undefined);
  return target instanceof Promise || placeOfTarget(self, target) === 'thread' ? new NodeLocal(fn) : refuseFunction();
}
