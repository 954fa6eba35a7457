/**
 * The base class of `GenServer` and `GenStateMachine`, with the static methods to start, stop, cast and reply. The
 * methods infer their types from the `~types` field of the class.
 */
import { otpError } from '../errors.ts';
import type { Self } from '../../runtime/index.ts';
import { castServer, replyTo } from './call.ts';
import { CALL_OPTIONS, type CallerOptions, inProcess, requireCaller, withCaller } from '../start/caller.ts';
import { classChild, type ChildOptions } from '../start/child-spec.ts';
import type {
  SpecOfServer,
  AnyCall,
  ArgsOf,
  CastsOf,
  From,
  ServerOf,
  ServerPid,
  ServerRef,
  ServerTypes,
} from './gen-server-types.ts';
import { startClass, startMonitored, type Monitored, type RunnableClass } from '../start/start-class.ts';
import { pidOf, START_OPTIONS, type StartArguments, type StartOptions } from '../start/start.ts';
import { stopServer } from './system.ts';

/** The options of a function that waits for a reply. */
export interface CallOptions extends CallerOptions {
  /**
   * How long to wait, in milliseconds, or `Infinity`. The default is 5000 for `GenServer.call` and the `Agent`
   * requests. The other functions have no timeout by default.
   */
  readonly timeoutMs?: number;
}

export interface AnyBehavior {
  readonly '~types': ServerTypes<AnyCall, unknown, unknown>;
}

/** A server or state machine class. Each process constructs one instance, without arguments. */
export interface BehaviorClass<B extends AnyBehavior = AnyBehavior> extends RunnableClass {
  new (): B;
}

export type InstanceOf<T> = T extends new () => infer B ? B : AnyBehavior;

export class Behavior<Requests extends AnyCall, Cast, InitArgs> {
  /** @internal Carries the types for inference. It does not exist at run time. */
  declare readonly '~types': ServerTypes<Requests, Cast, InitArgs>;
  #self: Self | null = null;

  /** The process that this instance runs in. It is available from `init` onward, but not in the constructor. */
  protected get self(): Self {
    if (this.#self !== null) return this.#self;
    throw otpError('self_in_constructor', { server: this.constructor.name });
  }

  /** @internal Binds an instance to its process. */
  static enter(instance: Behavior<AnyCall, unknown, unknown>, self: Self): void {
    instance.#self = self;
  }

  /**
   * Returns a child spec that starts this class with `args`. The default id is the name of the class.
   *
   * Unless the child runs on another thread or node, `args` is not copied, and every restart gets the same object.
   * `init` should therefore copy any part of `args` that the server will mutate.
   *
   * ```ts
   * const children = [Counter.childSpec(0, { name: 'counter', restart: 'transient' })];
   * ```
   *
   * Source: Elixir 1.14, the `child_spec/1` that `use GenServer` defines.
   */
  static childSpec<T extends BehaviorClass>(
    this: T,
    ...[args, options = {}, ...more]: StartArguments<ArgsOf<InstanceType<T>>, ChildOptions>
  ): SpecOfServer<InstanceType<T>> {
    if (more.length > 0) throw otpError('extra_arguments', { server: this.name });
    return classChild(this, args, options) as SpecOfServer<InstanceType<T>>;
  }

  /**
   * Starts a process that is linked to the caller, and resolves to its pid when `init(args)` has returned. If `init`
   * fails, the link also ends a caller that does not trap exits. Outside a process, no link is created.
   *
   * ```ts
   * const counter = await Counter.startLink(0, { name: 'counter' });
   * ```
   *
   * Source: OTP 25, `gen_server:start_link/4`.
   *
   * @throws StartError (rejects) `already_started`, `ignore`, `timeout`, `start_failed`
   */
  static startLink<T extends BehaviorClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<ServerPid<InstanceType<T>>> {
    return startForPid(this, args, options, true) as Promise<ServerPid<InstanceType<T>>>;
  }

  /**
   * Like `startLink`, but without a link.
   *
   * ```ts
   * const counter = await Counter.start(0, { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_server:start/4`.
   */
  static start<T extends BehaviorClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<ServerPid<InstanceType<T>>> {
    return startForPid(this, args, options, false) as Promise<ServerPid<InstanceType<T>>>;
  }

  /**
   * Like `start`, but the caller also monitors the process. The monitor is in place from the start, so its DOWN message
   * always has the real exit reason.
   *
   * ```ts
   * const { pid, ref } = await Counter.startMonitor(0);
   * const down = await self.receive(isDown(ref));
   * ```
   *
   * Source: OTP 25, `gen_server:start_monitor/4`.
   *
   * @throws StartError (rejects) as `startLink` does; `badarg` outside a process
   */
  static startMonitor<T extends BehaviorClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<Monitored<ServerPid<InstanceType<T>>>> {
    const self = requireCaller(options, `${this.name}.startMonitor`, START_OPTIONS);
    return startMonitored(self, this, args, options) as Promise<Monitored<ServerPid<InstanceType<T>>>>;
  }

  /**
   * Sends a message without waiting for a reply. The message is silently lost if the server does not exist or its node
   * is unreachable.
   *
   * ```ts
   * Counter.cast(counter, 'reset');
   * ```
   *
   * Source: OTP 25, `gen_server:cast/2`.
   *
   * @throws `not_sendable` if the message is not a term
   */
  static cast<T, Ref extends ServerRef>(
    this: T,
    server: Ref,
    message: CastsOf<ServerOf<Ref, InstanceOf<T>>>,
    options?: CallerOptions,
  ): void {
    withCaller(options, 'GenServer.cast', message, (self, sent) => castServer(self, server, sent));
  }

  /**
   * Sends a deferred reply to a call. Any process may send it. The reply is dropped if the caller has timed out or its
   * node is unreachable. In the callbacks of a state machine, use `Action.reply`.
   *
   * ```ts
   * GenServer.reply(from, 42);
   * ```
   *
   * Source: OTP 25, `gen_server:reply/2`.
   */
  static reply<Reply>(from: From<Reply>, reply: Reply, options?: CallerOptions): void {
    withCaller(options, 'GenServer.reply', reply, (self, sent) => replyTo(self, from, sent));
  }

  /**
   * Stops a server with `reason` (default: `normal`), and resolves when it has exited. The server first handles the
   * messages that are already in its mailbox, and then runs `terminate`. There is no timeout by default.
   *
   * ```ts
   * await Counter.stop(counter, undefined, { timeoutMs: 1000 });
   * ```
   *
   * Source: OTP 25, `gen_server:stop/3`.
   *
   * @throws CallError (rejects) with one of these codes:
   * - `noproc`: the server does not exist.
   * - `timeout`: the server has not exited yet. It still stops when it reaches the request.
   * - `exit`: the server exited with a different reason, or its node was lost.
   * - `calling_self`: a server must stop itself by returning `Next.stop`.
   */
  static stop(server: ServerRef, reason?: unknown, options?: CallOptions): Promise<void> {
    return inProcess(options, 'GenServer.stop', CALL_OPTIONS, (self) =>
      stopServer(self, server, reason, options?.timeoutMs ?? Infinity),
    );
  }
}

function startForPid(
  behavior: RunnableClass,
  args: unknown,
  options: StartOptions | undefined,
  link: boolean,
): Promise<unknown> {
  return inProcess(options, `${behavior.name}.start`, START_OPTIONS, async (self, outside) =>
    pidOf(behavior.name, await startClass(self, behavior, args, options, link && !outside)),
  );
}
