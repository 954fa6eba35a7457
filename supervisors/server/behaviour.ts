/**
 * What the classes of servers and of state machines have in common: how they are started and stopped, cast to and
 * answered. Typed from the class on, by the `~types` that it names.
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

export interface CallOptions extends CallerOptions {
  /** How long to wait for the reply; default 5000 (of a state machine: for ever), Infinity for ever. */
  readonly timeoutMs?: number;
}

export interface AnyBehaviour {
  readonly '~types': ServerTypes<AnyCall, unknown, unknown>;
}

/** A class of servers or machines: constructed without arguments, once per process. */
export interface BehaviourClass<B extends AnyBehaviour = AnyBehaviour> extends RunnableClass {
  new (): B;
}

export type InstanceOf<T> = T extends new () => infer B ? B : AnyBehaviour;

export class Behaviour<Requests extends AnyCall, Cast, InitArgs> {
  /** @internal names the types for inference; nothing at run time */
  declare readonly '~types': ServerTypes<Requests, Cast, InitArgs>;
  #self: Self | null = null;

  /** Its own process. */
  protected get self(): Self {
    if (this.#self !== null) return this.#self;
    throw otpError('self_in_constructor', { server: this.constructor.name });
  }

  /** @internal says which process an instance runs in */
  static enter(instance: Behaviour<AnyCall, unknown, unknown>, self: Self): void {
    instance.#self = self;
  }

  /**
   * The spec as a child of a supervisor. Its id is the name of the class unless the options say otherwise.
   * Without `thread` each restart gets the very same `args`, not a copy: `init` must not make them its state to change.
   *
   * ```ts
   * const children = [Counter.childSpec(0, { name: 'counter', restart: 'transient' })];
   * ```
   */
  static childSpec<T extends BehaviourClass>(
    this: T,
    ...[args, options = {}, ...more]: StartArguments<ArgsOf<InstanceType<T>>, ChildOptions>
  ): SpecOfServer<InstanceType<T>> {
    if (more.length > 0) throw otpError('extra_arguments', { server: this.name });
    return classChild(this, args, options) as SpecOfServer<InstanceType<T>>;
  }

  /**
   * Starts one linked to the caller and resolves when its init has returned. From outside any process: as `start`.
   *
   * ```ts
   * const counter = await Counter.startLink(0, { name: 'counter' });
   * ```
   *
   * @throws StartError (rejects): `already_started`, `ignore`, `timeout`, `start_failed`. The link works too: a caller
   * that does not trap exits ends with the reason when init fails.
   */
  static startLink<T extends BehaviourClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<ServerPid<InstanceType<T>>> {
    return startForPid(this, args, options, true) as Promise<ServerPid<InstanceType<T>>>;
  }

  /**
   * As `startLink`, without link.
   *
   * ```ts
   * const counter = await Counter.start(0, { timeoutMs: 1000 });
   * ```
   */
  static start<T extends BehaviourClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<ServerPid<InstanceType<T>>> {
    return startForPid(this, args, options, false) as Promise<ServerPid<InstanceType<T>>>;
  }

  /**
   * As `start`, with a monitor that the caller holds from before it could end: its DOWN has its own reason. Only in a
   * process.
   *
   * ```ts
   * const { pid, ref } = await Counter.startMonitor(0);
   * const down = await self.receive(isDown(ref));
   * ```
   *
   * @throws StartError (rejects), `badarg`
   */
  static startMonitor<T extends BehaviourClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<Monitored<ServerPid<InstanceType<T>>>> {
    const self = requireCaller(options, `${this.name}.startMonitor`, START_OPTIONS);
    return startMonitored(self, this, args, options) as Promise<Monitored<ServerPid<InstanceType<T>>>>;
  }

  /**
   * Sends what is not answered. Never fails for want of a receiver. It may be lost with the server or its node.
   *
   * ```ts
   * Counter.cast(counter, 'reset');
   * ```
   *
   * @throws `not_sendable`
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
   * Answers a call that its callback did not answer; from any process. In a machine itself, `Action.reply` does. Who
   * has given up, or whose node is lost, gets nothing.
   *
   * ```ts
   * GenServer.reply(from, 42);
   * ```
   */
  static reply<Reply>(from: From<Reply>, reply: Reply, options?: CallerOptions): void {
    withCaller(options, 'GenServer.reply', reply, (self, sent) => replyTo(self, from, sent));
  }

  /**
   * Tells one to stop with `reason` (default `normal`), after what is in its mailbox, and resolves when it has ended.
   * What is sent before that may still come first.
   *
   * ```ts
   * await Counter.stop(counter, undefined, { timeoutMs: 1000 });
   * ```
   *
   * @throws CallError (rejects): `noproc`; `timeout`: it will stop when it gets there; `exit`: it ended with another
   * reason; `calling_self`: a server ends itself by what its callback returns
   */
  static stop(server: ServerRef, reason?: unknown, options?: CallOptions): Promise<void> {
    return inProcess(options, 'GenServer.stop', CALL_OPTIONS, (self) =>
      stopServer(self, server, reason, options?.timeoutMs ?? Infinity),
    );
  }
}

function startForPid(
  behaviour: RunnableClass,
  args: unknown,
  options: StartOptions | undefined,
  link: boolean,
): Promise<unknown> {
  return inProcess(options, `${behaviour.name}.start`, START_OPTIONS, async (self, outside) =>
    pidOf(behaviour.name, await startClass(self, behaviour, args, options, link && !outside)),
  );
}
