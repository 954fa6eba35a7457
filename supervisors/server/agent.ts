/**
 * A process that only keeps a state, read and changed by functions that run in it.
 *
 * ```ts
 * const counter = await Agent.startLink(() => 0);
 * await Agent.update(counter, (count) => count + 1);
 * await Agent.get(counter, (count) => count); // 1
 * ```
 *
 * Functions may be async; while one is awaited the agent does nothing else. What they return is copied to the caller. A
 * function that throws, or whose result cannot be sent, ends the agent. An agent on another thread or node cannot be
 * handed a function: there use `{ module, exported, args }`, called with the state first. On another node it must be
 * registered, in `modules` of `LocalNode.start`; any other is refused with `notsup`, and is not loaded.
 *
 * Source: Elixir 1.14, Agent.
 */
import {
  copyTerm,
  definedOf,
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
import { callServer, castServer, placeOfTarget, resolveServer } from './call.ts';
import { CALL_OPTIONS, type CallerOptions, inProcess, withCaller } from '../start/caller.ts';
import { classChild, type ChildOptions, type ChildSpec } from '../start/child-spec.ts';
import type { CallOptions } from './behaviour.ts';
import { GenServer } from './gen-server.ts';
import { Next, type Call, type CallResult, type CastResult, type From, type InitResult } from './gen-server-types.ts';
import type { MaybePromise, ServerRef } from './gen-server-types.ts';
import { loadFunction, type ModuleStart } from '../start/load.ts';
import type { DirectRef, GlobalName, ViaName } from '../start/names.ts';
import { isLibraryModule, startClass } from '../start/start-class.ts';
import { pidOf, START_OPTIONS, type StartOptions } from '../start/start.ts';
import { stopServer } from './system.ts';

declare const stateType: unique symbol;

/** An agent's pid that knows the type of its state. */
export type AgentPid<State> = Pid & { readonly [stateType]: State };
/** Whom to ask; a name does not know its state's type, which then follows from the function. */
export type AgentRef<State> =
  (Pid & { readonly [stateType]?: State }) | Exclude<DirectRef, Pid> | Self | ViaName | GlobalName;
/** What runs in the agent. */
export type AgentFunction<State, Result> = ((state: State) => MaybePromise<Result>) | ModuleStart;

const GET: Atom = nameAtom('get');
const UPDATE: Atom = nameAtom('update');
const GET_AND_UPDATE: Atom = nameAtom('get_and_update');
/** The answer to a function that stayed behind: who asks by a name may not know that the agent is elsewhere. */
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
  if (reply === NOT_REGISTERED && isModuleStart(fn))
    throw otpError('agent_not_registered', { module: fn.module, exported: fn.exported });
}

function refuseFunction(): never {
  throw otpError('function_not_sendable', { receiver: 'an agent', expected: '{ module, exported, args }' });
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
  if (isLocal) return (state) => loadFunction(self, { module, exported }, 'agent').then((fn) => fn(state, ...args));
  const registered = innerOf(self).scheduler.spawner.registered(module, exported);
  if (registered === undefined || isLibraryModule(module)) return NOT_REGISTERED;
  return (state) => registered(...([state, ...args] as never[]));
}

/**
 * A process that only keeps a state, read and changed by functions that run in it.
 *
 * ```ts
 * const counter = await Agent.startLink(() => 0);
 * await Agent.update(counter, (count) => count + 1);
 * ```
 */
export class Agent {
  /**
   * Starts an agent, linked to the caller, whose state is what `create` returns. Resolves to its pid when `create` is
   * done; from outside any process it has no link.
   *
   * ```ts
   * const counter = await Agent.startLink(() => 0, { name: 'counter' });
   * ```
   *
   * @throws StartError (rejects)
   */
  static startLink<State>(create: () => MaybePromise<State>, options?: StartOptions): Promise<AgentPid<State>> {
    return startAgent(create, options, true);
  }

  /**
   * As `startLink`, without link.
   *
   * ```ts
   * const counter = await Agent.start(() => 0);
   * ```
   */
  static start<State>(create: () => MaybePromise<State>, options?: StartOptions): Promise<AgentPid<State>> {
    return startAgent(create, options, false);
  }

  /**
   * The spec of an agent as a child.
   *
   * ```ts
   * const children = [Agent.childSpec(() => 0, { name: 'counter' })];
   * ```
   */
  static childSpec<State>(
    create: () => MaybePromise<State>,
    options: Omit<ChildOptions, 'thread' | 'node'> = {},
  ): ChildSpec {
    return classChild(AgentServer, create, { id: 'Agent', ...definedOf(options) });
  }

  /**
   * What `fn` makes of the state. Rejects with a CallError: `timeout` after `timeoutMs` (5000 by default),
   * `noconnection` when the node is lost; it may have been done all the same.
   *
   * ```ts
   * const count = await Agent.get('counter', (count: number) => count);
   * ```
   *
   * @throws CallError (rejects)
   */
  static get<State, Result>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, Result>,
    options?: CallOptions,
  ): Promise<Result> {
    return ask(agent, GET, fn, options) as Promise<Result>;
  }

  /**
   * `fn` makes the new state. Rejects with a CallError: `timeout` after `timeoutMs` (5000 by default), `noconnection`
   * when the node is lost; it may have been done all the same.
   *
   * ```ts
   * await Agent.update('counter', (count: number) => count + 1);
   * ```
   *
   * @throws CallError (rejects)
   */
  static async update<State>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, State>,
    options?: CallOptions,
  ): Promise<void> {
    await ask(agent, UPDATE, fn, options);
  }

  /**
   * `fn` returns `[result, new state]`. Rejects with a CallError: `timeout` after `timeoutMs` (5000 by default),
   * `noconnection` when the node is lost; it may have been done all the same.
   *
   * ```ts
   * const before = await Agent.getAndUpdate('counter', (count: number) => [count, count + 1]);
   * ```
   *
   * @throws CallError (rejects)
   */
  static getAndUpdate<State, Result>(
    agent: AgentRef<State>,
    fn: AgentFunction<State, readonly [result: Result, state: State]>,
    options?: CallOptions,
  ): Promise<Result> {
    return ask(agent, GET_AND_UPDATE, fn, options) as Promise<Result>;
  }

  /**
   * As `update`, without waiting. Never fails for want of an agent. It may be lost with the agent or its node.
   *
   * ```ts
   * Agent.cast('counter', (count: number) => count + 1);
   * ```
   */
  static cast<State>(agent: AgentRef<State>, fn: AgentFunction<State, State>, options?: CallerOptions): void {
    withCaller(options, 'Agent.cast', undefined, (self) => castServer(self, agent, packFunction(self, agent, fn)));
  }

  /**
   * Ends it and resolves when it is gone. Rejects with a CallError: `noproc`, `timeout` (it ends later), `exit`.
   *
   * ```ts
   * await Agent.stop(counter);
   * ```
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
  // the call asks again, and tells of a registry that fails
  if (target instanceof Promise) target.catch(() => undefined);
  return target instanceof Promise || placeOfTarget(self, target) === 'thread' ? new NodeLocal(fn) : refuseFunction();
}
