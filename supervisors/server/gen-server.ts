/**
 * The `GenServer` class: its callbacks, and the static methods that call a server. The loop is in server-process.ts.
 *
 * Invariants:
 * - A server runs one callback at a time, and awaits an async callback before it takes the next message.
 * - The loop replaces the state only with the result of a callback, or on `replaceState`.
 * - A call that has timed out never receives its reply.
 */
import { withTurnBudget, nameAtom, ProcessError, type OptionNames } from '../../runtime/internal.ts';
import { isPid, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { Behavior, type BehaviorClass, type CallOptions, type InstanceOf } from './behavior.ts';
import { callServer, resolveServer } from './call.ts';
import {
  CALL_OPTIONS,
  CALLER_OPTIONS,
  type CallerOptions,
  inProcess,
  requireCaller,
  withCaller,
} from '../start/caller.ts';
import {
  Next,
  type After,
  type AnyCall,
  type Call,
  type CallResult,
  type CallsOf as Calls,
  type CastResult,
  type CastsOf as Casts,
  type From,
  type InitResult,
  type MaybePromise,
  type GivenRequest,
  type ReplyTo,
  type ReplyToAll,
  type RequestOf,
  type ServerOf,
  type ServerRef,
} from './gen-server-types.ts';
import type { ServerName } from '../start/names.ts';
import { abcastFrom, multiCallFrom, receiveResponseIn, sendRequestFrom, waitResponseIn } from './request.ts';
import type { MultiCallResult, RequestId, Response } from './request.ts';
import { runServer } from './server-process.ts';
import type { Starter } from '../start/start.ts';

/** Any server instance, for use as a type constraint. */
export type AnyServer = GenServer<unknown, AnyCall, unknown, unknown, unknown>;

/** A server class. Each process constructs one instance, without arguments. */
export type ServerClass<Server extends AnyServer = AnyServer> = BehaviorClass<Server>;

/**
 * A process that owns a state and handles calls and casts one at a time. Extend this class and override its callbacks.
 *
 * ```ts
 * type CounterCall = Call<'isZero', boolean> | Call<{ add: number }, number>;
 *
 * class Counter extends GenServer<number, CounterCall> {
 *   override init() {
 *     return Next.ok(0);
 *   }
 *   override handleCall(request: RequestOf<CounterCall>, _from: From, count: number) {
 *     if (request === 'isZero') return this.replyTo(request, count === 0, count);
 *     return this.replyTo(request, count + request.add, count + request.add);
 *   }
 * }
 *
 * const counter = await Counter.startLink();
 * const total: number = await GenServer.call(counter, { add: 2 });
 * ```
 *
 * Each callback receives the state and returns the next state. A callback may be async, and the server handles nothing
 * else until it finishes. For slow work, return `Next.noreply` and reply later with `GenServer.reply`. If a callback
 * throws an Error, the server runs `terminate` and exits.
 *
 * Source: OTP 25, `gen_server`.
 *
 * @typeParam State - The state of the server.
 * @typeParam Requests - A union of `Call<Request, Reply>`.
 * @typeParam Cast - The messages of `handleCast`.
 * @typeParam Info - The messages of `handleInfo`.
 * @typeParam InitArgs - The argument of `init`.
 */
export class GenServer<
  State = unknown,
  Requests extends AnyCall = Call<unknown, unknown>,
  Cast = unknown,
  Info = unknown,
  InitArgs = void,
> extends Behavior<Requests, Cast, InitArgs> {
  /**
   * Runs first in the new process and returns the initial state. The start waits for it. The default state is
   * undefined.
   *
   * Source: OTP 25, the `init/1` callback of `gen_server`.
   */
  init(_args: InitArgs): MaybePromise<InitResult<State>> {
    return Next.ok(undefined as State);
  }

  /**
   * Handles a call. By default, the server exits with an error.
   *
   * Source: OTP 25, the `handle_call/3` callback of `gen_server`.
   */
  handleCall(
    request: RequestOf<Requests>,
    _from: From<Requests['reply']>,
    _state: State,
  ): MaybePromise<CallResult<State, Requests['reply']>> {
    throw notImplemented(this, 'handleCall', request);
  }

  /**
   * Handles a cast. By default, the server exits with an error.
   *
   * Source: OTP 25, the `handle_cast/2` callback of `gen_server`.
   */
  handleCast(message: Cast, _state: State): MaybePromise<CastResult<State>> {
    throw notImplemented(this, 'handleCast', message);
  }

  /**
   * Handles any other message, including the atom `timeout` after `{ timeoutMs }`. By default, the message is dropped.
   *
   * Source: OTP 25, the `handle_info/2` callback of `gen_server`.
   */
  handleInfo(_message: Info, state: State): MaybePromise<CastResult<State>> {
    return Next.noreply(state);
  }

  /**
   * Runs before the next message if a callback returned `{ continue }`. By default, the server exits with an error.
   *
   * Source: OTP 25, the `handle_continue/2` callback of `gen_server`.
   */
  handleContinue(term: unknown, _state: State): MaybePromise<CastResult<State>> {
    throw notImplemented(this, 'handleContinue', term);
  }

  /**
   * Runs before the server exits. It does not run if the server is killed, or if an exit signal ends a server that does
   * not trap exits. To run it on a supervisor's shutdown, call `this.self.trapExit(true)` in `init`.
   *
   * Source: OTP 25, the `terminate/2` callback of `gen_server`.
   */
  terminate(_reason: unknown, _state: State): unknown {
    return undefined;
  }

  /**
   * Replies from `handleCall`, like `Next.reply`, and makes the compiler check `reply` against the reply type of
   * `request`. Use it in a server whose requests have different reply types, because `Next.reply` accepts the reply
   * type of any request. Narrow `request` first. It is used only for its type.
   *
   * ```ts
   * type StackCall = Call<{ kind: 'peek' }, string | undefined> | Call<{ kind: 'size' }, number>;
   *
   * class Stack extends GenServer<string[], StackCall> {
   *   override handleCall(request: RequestOf<StackCall>, _from: From, items: string[]) {
   *     if (request.kind === 'peek') return this.replyTo(request, items.at(-1), items);
   *     return this.replyTo(request, items.length, items);
   *   }
   * }
   * ```
   */
  protected replyTo<Request extends RequestOf<Requests>>(
    _request: Request,
    reply: ReplyToAll<Requests, Request>,
    state: State,
    after?: After,
  ): CallResult<State, Requests['reply']> {
    return Next.reply(reply, state, after);
  }

  /** @internal Runs an instance in the new process `self`. */
  static runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void> {
    const server = new this<unknown, AnyCall, unknown, unknown, unknown>();
    Behavior.enter(server, self);
    return runServer(self, server, args, starter, name);
  }

  /**
   * Resolves a server reference to a pid. The result is undefined for an unregistered name, and for `{Name, Node}` with
   * another node.
   *
   * ```ts
   * const pid = await GenServer.whereis('counter');
   * ```
   *
   * Source: Elixir 1.14, `GenServer.whereis/1`.
   */
  static whereis(server: ServerRef, options?: CallerOptions): Promise<Pid | undefined> {
    return inProcess(options, 'GenServer.whereis', CALLER_OPTIONS, async (self) => {
      const found = await resolveServer(self, server);
      return withTurnBudget(self, () => (isPid(found) ? found : undefined));
    });
  }

  /**
   * Sends a request and resolves to the reply. The default timeout is 5000 ms. The reply type is inferred from the
   * request and from a typed pid or the class that you call this method on.
   *
   * After `timeout`, `noconnection` and `exit`, the server may have handled the request.
   *
   * ```ts
   * const count = await Counter.call(counter, 'get', { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_server:call/3`.
   *
   * @throws CallError (rejects) `noproc`, `timeout`, `noconnection`, `calling_self`, `exit`
   */
  static override call<
    T,
    Ref extends ServerRef,
    const Request extends GivenRequest<Calls<ServerOf<Ref, InstanceOf<T>>>>,
  >(
    this: T,
    server: Ref,
    request: Request,
    options?: CallOptions,
  ): Promise<ReplyTo<Calls<ServerOf<Ref, InstanceOf<T>>>, Request>> {
    type Reply = ReplyTo<Calls<ServerOf<Ref, InstanceOf<T>>>, Request>;
    return inProcess(
      options,
      'GenServer.call',
      CALL_OPTIONS,
      (self, _, sent) => callServer(self, server, sent, options?.timeoutMs),
      request,
    ) as Promise<Reply>;
  }

  /**
   * Sends a request without waiting. The same process fetches the response later with `receiveResponse`. Several
   * requests may be outstanding, and a `RequestCollection` can track them.
   *
   * A process that is addressed by a `{ via }` or `{ global }` name must reply as `GenServer.reply` does, and not by a
   * message to the caller's pid.
   *
   * ```ts
   * const id = Counter.sendRequest(counter, 'get');
   * const response = await GenServer.receiveResponse(id);
   * ```
   *
   * Source: OTP 25, `gen_server:send_request/2`.
   *
   * @throws `badarg` outside a process; `not_sendable` if the request is not a term
   */
  static sendRequest<T, Ref extends ServerRef, const Request extends GivenRequest<Calls<ServerOf<Ref, InstanceOf<T>>>>>(
    this: T,
    server: Ref,
    request: Request,
    options?: CallerOptions,
  ): RequestId<ReplyTo<Calls<ServerOf<Ref, InstanceOf<T>>>, Request>> {
    const self = requireCaller(options, 'GenServer.sendRequest');
    return sendRequestFrom(self, server, request) as RequestId<ReplyTo<Calls<ServerOf<Ref, InstanceOf<T>>>, Request>>;
  }

  /**
   * Waits for the response to `sendRequest`. If the server exits or its node is lost, the response has the kind
   * `failed`. On timeout, the request is abandoned and the result is undefined. There is no timeout by default.
   *
   * ```ts
   * const response = await GenServer.receiveResponse(id, { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_server:receive_response/2`.
   */
  static receiveResponse<Reply>(id: RequestId<Reply>, options?: CallOptions): Promise<Response<Reply> | undefined> {
    const self = requireCaller(options, 'GenServer.receiveResponse', CALL_OPTIONS);
    return receiveResponseIn(self, id, options?.timeoutMs ?? Infinity);
  }

  /**
   * Like `receiveResponse`, but a timeout does not abandon the request, so you can wait for it again.
   *
   * ```ts
   * while ((await GenServer.waitResponse(id, { timeoutMs: 1000 })) === undefined) console.log('still waiting');
   * ```
   *
   * Source: OTP 25, `gen_server:wait_response/2`.
   */
  static waitResponse<Reply>(id: RequestId<Reply>, options?: CallOptions): Promise<Response<Reply> | undefined> {
    const self = requireCaller(options, 'GenServer.waitResponse', CALL_OPTIONS);
    return waitResponseIn(self, id, options?.timeoutMs ?? Infinity);
  }

  /**
   * Calls the server with this name on each of `nodes` concurrently. The default is this node and all connected nodes.
   * There is no timeout by default. Nodes that do not reply are listed in `bad`, and late replies are dropped.
   *
   * ```ts
   * const { replies, bad } = await Counter.multiCall('counter', 'get', { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_server:multi_call/4`.
   */
  static multiCall<T, const Request extends GivenRequest<Calls<InstanceOf<T>>>>(
    this: T,
    name: string | Atom,
    request: Request,
    options: CallOptions & { readonly nodes?: readonly (string | Atom)[] } = {},
  ): Promise<MultiCallResult<ReplyTo<Calls<InstanceOf<T>>, Request>>> {
    type Replies = MultiCallResult<ReplyTo<Calls<InstanceOf<T>>, Request>>;
    const ask = (self: Self, _: boolean, sent: unknown): Promise<MultiCallResult> => {
      const nodes = nodesOf(self, options.nodes);
      return multiCallFrom(self, nodes, toAtom(name), sent, options.timeoutMs ?? Infinity);
    };
    return inProcess(options, 'GenServer.multiCall', MULTI_CALL, ask, request) as Promise<Replies>;
  }

  /**
   * Casts to the server with this name on each of `nodes`. The default is this node and all connected nodes. Nodes that
   * are unreachable or have no such server are ignored.
   *
   * ```ts
   * Counter.abcast('counter', 'reset');
   * ```
   *
   * Source: OTP 25, `gen_server:abcast/3`.
   */
  static abcast<T>(
    this: T,
    name: string | Atom,
    message: Casts<InstanceOf<T>>,
    options: CallerOptions & { readonly nodes?: readonly (string | Atom)[] } = {},
  ): void {
    const send = (self: Self, sent: unknown): void =>
      abcastFrom(self, nodesOf(self, options.nodes), toAtom(name), sent);
    withCaller<unknown>(options, 'GenServer.abcast', message, send, ABCAST);
  }
}

const ABCAST: OptionNames = { ...CALLER_OPTIONS, nodes: true };
const MULTI_CALL: OptionNames = { ...CALL_OPTIONS, nodes: true };

function toAtom(name: string | Atom): Atom {
  return typeof name === 'string' ? nameAtom(name) : name;
}

function nodesOf(self: Self, given: readonly (string | Atom)[] | undefined): readonly Atom[] {
  return (given ?? [self.node, ...self.nodes()]).map(toAtom);
}

function notImplemented(server: object, callback: string, message: unknown): Error {
  return new ProcessError([server.constructor.name, callback, message]);
}
