/**
 * The `Supervisor` class and the static methods that call a supervisor. The process is in supervisor-process.ts.
 *
 * Invariants:
 * - A supervisor traps exits, and handles one request or exit at a time.
 * - Unless it is killed, a supervisor exits only after all of its children have exited.
 * - A request from another node can never make a supervisor load a module that the request names.
 */
import { withoutUndefined, invalidType, nameAtom, textOf, tuple2, unwrapSelf } from '../../runtime/internal.ts';
import { isPid, isTagged, isTuple, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { ERROR, IGNORE } from '../atoms.ts';
import { callServer } from '../server/call.ts';
import { CALL_OPTIONS, CALLER_OPTIONS, type CallerOptions, inProcess } from '../start/caller.ts';
import {
  checkChildSpecs,
  classChild,
  type AutoShutdown,
  type ChildOptions,
  type ChildSpec,
} from '../start/child-spec.ts';
import { SupervisorError, type Refusal } from '../errors.ts';
import type { MaybePromise, ServerRef } from '../server/gen-server-types.ts';
import type { ServerName } from '../start/names.ts';
import {
  askToStart,
  COUNT_CHILDREN,
  DELETE_CHILD,
  GET_CHILDSPEC,
  packData,
  packSpec,
  RESTART_CHILD,
  SupervisorProcess,
  TERMINATE_CHILD,
  WHICH_CHILDREN,
} from './supervisor-process.ts';
import { runServer } from '../server/server-process.ts';
import { startClass, type RunnableClass } from '../start/start-class.ts';
import { pidOf, START_OPTIONS, type Starter, type StartArguments } from '../start/start.ts';
import { checkAutoShutdown, type SupervisorInit } from './supervisor-flags.ts';
import { stopServer } from '../server/system.ts';

/** A child as listed by `whichChildren`. */
export interface ChildInfo {
  /** The id of the child spec. Undefined for a child of a `simpleOneForOne` supervisor or a `DynamicSupervisor`. */
  readonly id: unknown;
  /** Undefined unless the child is running. */
  readonly pid: Pid | undefined;
  readonly state: 'running' | 'stopped' | 'restarting';
  readonly type: 'worker' | 'supervisor';
  /** The `modules` of the child spec, for OTP's release tools. */
  readonly modules: unknown;
}

/** The result of `countChildren`. */
export interface ChildCount {
  /** The number of children, whether they are running or not. */
  readonly specs: number;
  /** The number of running children. */
  readonly active: number;
  /** The number of children of type `supervisor`. */
  readonly supervisors: number;
  /** The number of children of type `worker`. */
  readonly workers: number;
}

/** The argument type of `init`. For the base class, it is inferred as unknown and replaced by `SupervisorInit`. */
type ArgsOf<S> = S extends { init: (...args: infer P) => unknown }
  ? P extends []
    ? unknown
    : unknown extends P[0]
      ? SupervisorInit
      : P[0]
  : never;

/** A supervisor class. Each process constructs one instance, without arguments. */
export interface SupervisorClass<S extends Supervisor<unknown> = Supervisor<unknown>> extends RunnableClass {
  new (): S;
}

/**
 * A process that starts its children in order, restarts them when they exit, and stops them in reverse order.
 *
 * ```ts
 * const tree = await Supervisor.startLink({
 *   strategy: 'oneForOne',
 *   children: [Counter.childSpec(0), { id: 'ticker', start: (self) => self.spawnLink(ticker) }],
 * });
 * ```
 *
 * Alternatively, extend this class and return the flags and children from `init`. A start function must return a
 * process that is linked to the supervisor. After more than `intensity` restarts within `periodMs` (default: 1 in 5 s),
 * the supervisor stops its children and exits with `shutdown`. Its own supervisor then handles the failure.
 *
 * Requests to a supervisor have no timeout. They reject with a CallError if the supervisor does not exist (`noproc`),
 * exits (`exit`), or is on an unreachable node (`noconnection`).
 *
 * Source: OTP 25, `supervisor`.
 */
export class Supervisor<Args = SupervisorInit> {
  /** Return this from `init` to exit normally instead of starting. `startLink` then rejects with `ignore`. */
  static readonly ignore: Atom = IGNORE;

  /**
   * Runs first in the new process and returns the flags and children. By default, it returns `args`.
   *
   * Source: OTP 25, the `init/1` callback of `supervisor`.
   */
  init(args: Args, _self?: Self): MaybePromise<SupervisorInit | Atom> {
    return args as SupervisorInit;
  }

  /**
   * Starts a supervisor that is linked to the caller, and resolves to its pid when all children have started. If a
   * child fails to start, the earlier children are stopped. Outside a process, no link is created.
   *
   * ```ts
   * const tree = await Supervisor.startLink({ children: [Counter.childSpec(0)] });
   * ```
   *
   * Source: OTP 25, `supervisor:start_link/3`.
   *
   * @throws StartError (rejects) `already_started`, `ignore`, `timeout` or `start_failed`. The `reason` of
   * `start_failed` is `{shutdown, {failed_to_start_child, Id, Why}}` for a child that failed, `{start_spec, _}` for an
   * invalid spec, and `{supervisor_data, _}` for invalid flags.
   */
  static startLink<T extends SupervisorClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<Pid> {
    return inProcess(options, 'Supervisor.startLink', START_OPTIONS, async (self, outside) =>
      pidOf(this.name, await startClass(self, this, args, options, !outside)),
    );
  }

  /** @internal Runs an instance in the new process `self`. */
  static runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void> {
    return runServer(self, new SupervisorProcess(self, new this<unknown>()), args, starter, name);
  }

  /** @internal The default `init` takes its child specifications from the argument, and a subclass may forward it. */
  static loadsModulesFrom(args: unknown): boolean {
    const children = (args as Partial<SupervisorInit> | null | undefined)?.children;
    if (children === undefined) return this.prototype.init === Supervisor.prototype.init;
    return !Array.isArray(children) || children.length > 0;
  }

  /**
   * Returns a child spec of type `supervisor` that starts this class. The default id is the name of the class.
   *
   * ```ts
   * const children = [Supervisor.childSpec({ children: [Counter.childSpec(0)] }, { id: 'inner' })];
   * ```
   *
   * Source: Elixir 1.14, the `child_spec/1` that `use Supervisor` defines.
   */
  static childSpec<T extends SupervisorClass>(
    this: T,
    ...[args, options = {}]: StartArguments<ArgsOf<InstanceType<T>>, ChildOptions>
  ): ChildSpec {
    return classChild(this, args, { type: 'supervisor', ...withoutUndefined(options) });
  }

  /**
   * Adds a child and starts it. Resolves to its pid, or to undefined if its start returned `ignore`. For a
   * `simpleOneForOne` supervisor, use `startDynamicChild`.
   *
   * A start function works only with a supervisor on the caller's thread. For another thread, use a class with
   * `static module`, or `{ module, exported, args }`. A supervisor on another node refuses with `notsup`.
   *
   * ```ts
   * const pid = await Supervisor.startChild(tree, Counter.childSpec(0, { id: 'second' }));
   * ```
   *
   * Source: OTP 25, `supervisor:start_child/2`.
   *
   * @throws SupervisorError (rejects) `already_started` (with `pid`), `already_present`, `start_failed`, `notsup`
   * @throws ChildSpecError (rejects) `bad_child_spec`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static startChild(supervisor: ServerRef, spec: ChildSpec, options?: CallerOptions): Promise<Pid | undefined> {
    return inProcess(options, 'Supervisor.startChild', CALLER_OPTIONS, async (self) => {
      checkChildSpecs([spec], null);
      const answer = await askToStart(self, supervisor, (place) => packSpec(place, spec));
      const isSimple = isTagged(answer, ERROR, 2) && answer[1] === nameAtom('badarg');
      return readPid('startChild', answer, isSimple ? 'needs_child_arguments' : undefined);
    });
  }

  /**
   * Starts a child from the template of a `simpleOneForOne` supervisor. Resolves to its pid, or to undefined if its
   * start returned `ignore`.
   *
   * A start function receives `args` after its own arguments. For a class, `args` replaces the template's argument:
   * `init` receives a single element directly, and several elements as a list.
   *
   * ```ts
   * const pid = await Supervisor.startDynamicChild(tree, ['lobby']);
   * ```
   *
   * Source: OTP 25, `supervisor:start_child/2` with a list of arguments.
   *
   * @throws SupervisorError (rejects) `already_started`, `start_failed`; `badarg` if `args` is not an array
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static startDynamicChild(
    supervisor: ServerRef,
    args: readonly unknown[] = [],
    options?: CallerOptions,
  ): Promise<Pid | undefined> {
    return inProcess(options, 'Supervisor.startDynamicChild', CALLER_OPTIONS, async (self) => {
      // Other kinds of supervisor would accept a value that is not an array as a trusted, local child spec.
      if (!Array.isArray(args)) throw invalidType('Supervisor.startDynamicChild', 'args', 'an array', args);
      const answer = await askToStart(self, supervisor, (place) => packData(place, args));
      const wantsSpec = isTagged(answer, ERROR, 2) && isTagged(answer[1], nameAtom('invalid_child_spec'), 2);
      return readPid('startDynamicChild', answer, wantsSpec ? 'needs_child_spec' : undefined);
    });
  }

  /**
   * Stops a child, and resolves when it has exited. Its spec is kept unless the child is temporary. For a
   * `simpleOneForOne` supervisor, pass the child's pid as `id`.
   *
   * ```ts
   * await Supervisor.terminateChild(tree, 'second');
   * ```
   *
   * Source: OTP 25, `supervisor:terminate_child/2`.
   *
   * @throws SupervisorError (rejects) `not_found`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static terminateChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<void> {
    return inProcess(options, 'Supervisor.terminateChild', CALLER_OPTIONS, async (self) =>
      readOk('terminateChild', await ask(self, supervisor, tuple2(TERMINATE_CHILD, unwrapSelf(id)))),
    );
  }

  /**
   * Starts a stopped child again. Resolves to its pid, or to undefined if its start returned `ignore`.
   *
   * ```ts
   * const pid = await Supervisor.restartChild(tree, 'second');
   * ```
   *
   * Source: OTP 25, `supervisor:restart_child/2`.
   *
   * @throws SupervisorError (rejects) `not_found`, `running`, `restarting`, `start_failed`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static restartChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<Pid | undefined> {
    return inProcess(options, 'Supervisor.restartChild', CALLER_OPTIONS, async (self) =>
      readPid('restartChild', await ask(self, supervisor, tuple2(RESTART_CHILD, id))),
    );
  }

  /**
   * Deletes the spec of a stopped child.
   *
   * ```ts
   * await Supervisor.deleteChild(tree, 'second');
   * ```
   *
   * Source: OTP 25, `supervisor:delete_child/2`.
   *
   * @throws SupervisorError (rejects) `not_found`, `running`, `restarting`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static deleteChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<void> {
    return inProcess(options, 'Supervisor.deleteChild', CALLER_OPTIONS, async (self) =>
      readOk('deleteChild', await ask(self, supervisor, tuple2(DELETE_CHILD, id))),
    );
  }

  /**
   * Lists the children in reverse start order. The children of a `simpleOneForOne` supervisor have no defined order.
   *
   * ```ts
   * const [last] = await Supervisor.whichChildren(tree);
   * ```
   *
   * Source: OTP 25, `supervisor:which_children/1`.
   *
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static whichChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildInfo[]> {
    return inProcess(options, 'Supervisor.whichChildren', CALLER_OPTIONS, async (self) => {
      const list = await askList<readonly unknown[]>(self, supervisor, WHICH_CHILDREN);
      return list.map(readChild);
    });
  }

  /**
   * Counts the child specs, the running children, the supervisors and the workers.
   *
   * ```ts
   * const { active } = await Supervisor.countChildren(tree);
   * ```
   *
   * Source: OTP 25, `supervisor:count_children/1`.
   *
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static countChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildCount> {
    return inProcess(options, 'Supervisor.countChildren', CALLER_OPTIONS, async (self) => {
      const list = await askList<readonly [Atom, number]>(self, supervisor, COUNT_CHILDREN);
      return Object.fromEntries(list.map(([name, count]) => [name.name, count])) as unknown as ChildCount;
    });
  }

  /**
   * Resolves to the spec of a child in the form of OTP's map. `start` is `{Module, Function, Args}`, and values such as
   * `permanent` are atoms.
   *
   * ```ts
   * const spec = await Supervisor.getChildSpec(tree, 'second');
   * ```
   *
   * Source: OTP 25, `supervisor:get_childspec/2`.
   *
   * @throws SupervisorError (rejects) `not_found`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static getChildSpec(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<object> {
    return inProcess(options, 'Supervisor.getChildSpec', CALLER_OPTIONS, async (self) => {
      const answer = await ask(self, supervisor, tuple2(GET_CHILDSPEC, id));
      return readAnswer('getChildSpec', answer)[1] as object;
    });
  }

  /**
   * Validates child specs without starting anything. If `autoShutdown` is given, `significant` is checked against it.
   *
   * Source: OTP 25, `supervisor:check_childspecs/2`.
   *
   * @throws ChildSpecError `bad_child_spec`, or `bad_supervisor_flags` for an invalid `autoShutdown`
   */
  static checkChildSpecs(specs: readonly unknown[], autoShutdown: AutoShutdown | null = null): void {
    checkChildSpecs(specs, autoShutdown === null ? null : checkAutoShutdown(autoShutdown));
  }

  /**
   * Stops the children in reverse order and then the supervisor, and resolves when all have exited. There is no timeout
   * by default. After a timeout, the shutdown continues.
   *
   * ```ts
   * await Supervisor.stop(tree);
   * ```
   *
   * Source: Elixir 1.14, `Supervisor.stop/3`.
   *
   * @throws CallError (rejects) as `GenServer.stop` does
   */
  static stop(
    supervisor: ServerRef,
    reason?: unknown,
    options?: CallerOptions & { readonly timeoutMs?: number },
  ): Promise<void> {
    return inProcess(options, 'Supervisor.stop', CALL_OPTIONS, (self) =>
      stopServer(self, supervisor, reason, options?.timeoutMs ?? Infinity),
    );
  }
}

function ask(self: Self, supervisor: ServerRef, request: unknown): Promise<unknown> {
  return callServer(self, supervisor, request, Infinity);
}

async function askList<T>(self: Self, supervisor: ServerRef, request: Atom): Promise<T[]> {
  const answer = await ask(self, supervisor, request);
  if (Array.isArray(answer) && answer.every(isTuple)) return answer as T[];
  throw new SupervisorError('badarg', 'not_a_supervisor', request.name, answer);
}

const UNDEFINED_STATES: ReadonlyMap<unknown, ChildInfo['state']> = new Map([
  [undefined, 'stopped'],
  [nameAtom('restarting'), 'restarting'],
]);

function readChild(entry: readonly unknown[]): ChildInfo {
  const [id, process, type, modules] = entry;
  const pid = isPid(process) ? process : undefined;
  const state = pid === undefined ? (UNDEFINED_STATES.get(process) ?? 'stopped') : 'running';
  return { id, pid, state, type: textOf(type) as ChildInfo['type'], modules };
}

function readAnswer(what: string, answer: unknown, condition: Refusal = 'request_refused'): readonly unknown[] {
  if (!isTagged(answer, ERROR, 2)) return Array.isArray(answer) ? answer : [answer];
  const reason = answer[1];
  const pid = isTagged(reason, ALREADY_STARTED, 2) && isPid(reason[1]) ? reason[1] : undefined;
  const code = pid !== undefined ? 'already_started' : REFUSALS.has(reason) ? textOf(reason) : 'start_failed';
  throw new SupervisorError(code, condition, what, reason, pid);
}

const ALREADY_STARTED = nameAtom('already_started');
const REFUSALS: ReadonlySet<unknown> = new Set(
  [
    'already_present',
    'not_found',
    'running',
    'restarting',
    'simple_one_for_one',
    'notsup',
    'badarg',
    'max_children',
  ].map((name) => nameAtom(name)),
);

function readPid(what: string, answer: unknown, condition?: Refusal): Pid | undefined {
  const pid = readAnswer(what, answer, condition)[1];
  return isPid(pid) ? pid : undefined;
}

function readOk(what: string, answer: unknown): void {
  readAnswer(what, answer);
}
