/**
 * A supervisor: a process that starts its children in order, starts them again when they end, and ends them in reverse
 * order, after OTP's supervisor.
 *
 * ```ts
 * const tree = await Supervisor.startLink({
 *   strategy: 'oneForOne',
 *   children: [Counter.childSpec(0), { id: 'ticker', start: (self) => self.spawnLink(ticker) }],
 * });
 * ```
 *
 * or as a class whose `init(args)` returns the flags and children. A start function must give a process that is linked
 * to the supervisor. More than `intensity` restarts within `periodMs` end the supervisor, with reason `shutdown`, and
 * leave it to its own supervisor.
 *
 * Source: OTP 25, supervisor(3).
 */
import { definedOf, invalidType, nameAtom, textOf, tuple2, unwrapSelf } from '../../runtime/internal.ts';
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

/** One child as `whichChildren` lists it; `id` undefined for the children of a `simpleOneForOne`. */
export interface ChildInfo {
  readonly id: unknown;
  readonly pid: Pid | undefined;
  readonly state: 'running' | 'stopped' | 'restarting';
  readonly type: 'worker' | 'supervisor';
  readonly modules: unknown;
}

export interface ChildCount {
  readonly specs: number;
  readonly active: number;
  readonly supervisors: number;
  readonly workers: number;
}

/** What init takes, if anything; of the class as it stands, which infers as unknown, flags and children. */
type ArgsOf<S> = S extends { init: (...args: infer P) => unknown }
  ? P extends []
    ? unknown
    : unknown extends P[0]
      ? SupervisorInit
      : P[0]
  : never;

/** A supervisor class: constructed without arguments, once per process. */
export interface SupervisorClass<S extends Supervisor<unknown> = Supervisor<unknown>> extends RunnableClass {
  new (): S;
}

/**
 * A process that starts its children in order, starts them again when they end, and ends them in reverse.
 *
 * ```ts
 * const tree = await Supervisor.startLink({ strategy: 'oneForOne', children: [Counter.childSpec(0)] });
 * ```
 */
export class Supervisor<Args = SupervisorInit> {
  /** What `init` returns when there is nothing to supervise: `startLink` rejects with `ignore`. */
  static readonly ignore: Atom = IGNORE;

  /** Called first, in the new process, which it is given too. As it stands, `args` is the answer. */
  init(args: Args, _self?: Self): MaybePromise<SupervisorInit | Atom> {
    return args as SupervisorInit;
  }

  /**
   * Starts a supervisor linked to the caller and resolves when all its children have started. From outside any process:
   * without a link.
   *
   * ```ts
   * const tree = await Supervisor.startLink({ children: [Counter.childSpec(0)] });
   * ```
   *
   * @throws StartError (rejects): `start_failed` with OTP's reasons (`{shutdown, {failed_to_start_child, Id, Why}}`,
   * `{start_spec, _}`, `{supervisor_data, _}`), `already_started`, `ignore`. Children that had started are ended again.
   */
  static startLink<T extends SupervisorClass>(
    this: T,
    ...[args, options]: StartArguments<ArgsOf<InstanceType<T>>>
  ): Promise<Pid> {
    return inProcess(options, 'Supervisor.startLink', START_OPTIONS, async (self, outside) =>
      pidOf(this.name, await startClass(self, this, args, options, !outside)),
    );
  }

  /** @internal runs an instance in the process `self`, which was made for it */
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
   * The spec of this supervisor as a child of another, as `GenServer.childSpec`.
   *
   * ```ts
   * const children = [Supervisor.childSpec({ children: [Counter.childSpec(0)] }, { id: 'inner' })];
   * ```
   */
  static childSpec<T extends SupervisorClass>(
    this: T,
    ...[args, options = {}]: StartArguments<ArgsOf<InstanceType<T>>, ChildOptions>
  ): ChildSpec {
    return classChild(this, args, { type: 'supervisor', ...definedOf(options) });
  }

  /**
   * Adds a child and starts it; with `simpleOneForOne` use `startDynamicChild`. Resolves to undefined when its start
   * was ignored. A spec with a function is for supervisors of the caller's thread; others need a class with `static
   * module` or a module start. Of another node only its own processes can add children (`notsup`). A supervisor that
   * ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const pid = await Supervisor.startChild(tree, Counter.childSpec(0, { id: 'second' }));
   * ```
   *
   * @throws SupervisorError (rejects): `already_started` (with `pid`), `already_present`, `bad_child_spec`,
   * `start_failed`; CallError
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
   * Starts a child of a `simpleOneForOne` from its template and these arguments. A start function gets them after its
   * own. A class has one argument, and these take the place of the template's: one as it is, several as a list. A
   * supervisor that ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there
   * is no time-out.
   *
   * ```ts
   * const pid = await Supervisor.startDynamicChild(tree, ['lobby']);
   * ```
   *
   * @throws SupervisorError, CallError; `badarg` when `args` is no list
   */
  static startDynamicChild(
    supervisor: ServerRef,
    args: readonly unknown[] = [],
    options?: CallerOptions,
  ): Promise<Pid | undefined> {
    return inProcess(options, 'Supervisor.startDynamicChild', CALLER_OPTIONS, async (self) => {
      // a supervisor of another kind would take anything else for a specification of this node's own
      if (!Array.isArray(args)) throw invalidType('Supervisor.startDynamicChild', 'args', 'an array', args);
      const answer = await askToStart(self, supervisor, (place) => packData(place, args));
      const wantsSpec = isTagged(answer, ERROR, 2) && isTagged(answer[1], nameAtom('invalid_child_spec'), 2);
      return readPid('startDynamicChild', answer, wantsSpec ? 'needs_child_spec' : undefined);
    });
  }

  /**
   * Ends a child, by id (of a `simpleOneForOne`: by pid). Its spec stays unless it is temporary.
   * A supervisor that ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`;
   * there is no time-out.
   *
   * ```ts
   * await Supervisor.terminateChild(tree, 'second');
   * ```
   *
   * @throws SupervisorError `not_found`
   */
  static terminateChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<void> {
    return inProcess(options, 'Supervisor.terminateChild', CALLER_OPTIONS, async (self) =>
      readOk('terminateChild', await ask(self, supervisor, tuple2(TERMINATE_CHILD, unwrapSelf(id)))),
    );
  }

  /**
   * Starts a child that has no process.
   * A supervisor that ends, or whose node is lost, rejects it with a CallError `noproc`, `exit` or `noconnection`;
   * there is no time-out.
   *
   * ```ts
   * const pid = await Supervisor.restartChild(tree, 'second');
   * ```
   *
   * @throws SupervisorError `not_found`, `running`, `restarting`, `start_failed`
   */
  static restartChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<Pid | undefined> {
    return inProcess(options, 'Supervisor.restartChild', CALLER_OPTIONS, async (self) =>
      readPid('restartChild', await ask(self, supervisor, tuple2(RESTART_CHILD, id))),
    );
  }

  /**
   * Forgets the spec of a child that has no process. A supervisor that ends, or whose node is lost, rejects it with a
   * CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * await Supervisor.deleteChild(tree, 'second');
   * ```
   *
   * @throws SupervisorError `not_found`, `running`, `restarting`
   */
  static deleteChild(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<void> {
    return inProcess(options, 'Supervisor.deleteChild', CALLER_OPTIONS, async (self) =>
      readOk('deleteChild', await ask(self, supervisor, tuple2(DELETE_CHILD, id))),
    );
  }

  /**
   * The children, last started first. A supervisor that ends, or whose node is lost, rejects it with a CallError
   * `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const [last] = await Supervisor.whichChildren(tree);
   * ```
   */
  static whichChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildInfo[]> {
    return inProcess(options, 'Supervisor.whichChildren', CALLER_OPTIONS, async (self) => {
      const list = await askList<readonly unknown[]>(self, supervisor, WHICH_CHILDREN);
      return list.map(readChild);
    });
  }

  /**
   * How many specs, live processes, supervisors and workers it has. A supervisor that ends, or whose node is lost,
   * rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const { active } = await Supervisor.countChildren(tree);
   * ```
   */
  static countChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildCount> {
    return inProcess(options, 'Supervisor.countChildren', CALLER_OPTIONS, async (self) => {
      const list = await askList<readonly [Atom, number]>(self, supervisor, COUNT_CHILDREN);
      return Object.fromEntries(list.map(([name, count]) => [name.name, count])) as unknown as ChildCount;
    });
  }

  /**
   * The spec of a child as OTP's map, a struct: `start` and words are terms. A supervisor that ends, or whose node is
   * lost, rejects it with a CallError `noproc`, `exit` or `noconnection`; there is no time-out.
   *
   * ```ts
   * const spec = await Supervisor.getChildSpec(tree, 'second');
   * ```
   *
   * @throws SupervisorError `not_found`
   */
  static getChildSpec(supervisor: ServerRef, id: unknown, options?: CallerOptions): Promise<object> {
    return inProcess(options, 'Supervisor.getChildSpec', CALLER_OPTIONS, async (self) => {
      const answer = await ask(self, supervisor, tuple2(GET_CHILDSPEC, id));
      return readAnswer('getChildSpec', answer)[1] as object;
    });
  }

  /**
   * Checks specs without a supervisor.
   *
   * @throws ChildSpecError `bad_child_spec`; `bad_supervisor_flags` for an `autoShutdown` that is none
   */
  static checkChildSpecs(specs: readonly unknown[], autoShutdown: AutoShutdown | null = null): void {
    checkChildSpecs(specs, autoShutdown === null ? null : checkAutoShutdown(autoShutdown));
  }

  /**
   * Ends a supervisor and its children, last started first; resolves when all are gone.
   * After `timeoutMs` (default: for ever) it goes on ending.
   *
   * ```ts
   * await Supervisor.stop(tree);
   * ```
   *
   * @throws CallError `noproc`, `timeout`, `exit`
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
