/** The `DynamicSupervisor` class and the validation of its flags. dynamic-children.ts manages the children. */
import { withoutUndefined, describeTerm, hasFields, nameAtom, tuple2 } from '../../runtime/internal.ts';
import type { Atom, Pid, Self } from '../../runtime/index.ts';
import { IGNORE, SUPERVISOR_DATA } from '../atoms.ts';
import { BoundedChildren } from './dynamic-children.ts';
import { inProcess, type CallerOptions } from '../start/caller.ts';
import { classChild, type ChildOptions, type ChildSpec } from '../start/child-spec.ts';
import { ChildSpecError, renderOtpError } from '../errors.ts';
import type { MaybePromise, ServerRef } from '../server/gen-server-types.ts';
import type { ServerName } from '../start/names.ts';
import { runServer } from '../server/server-process.ts';
import { startClass, type RunnableClass } from '../start/start-class.ts';
import { pidOf, START_OPTIONS, type Starter, type StartOptions } from '../start/start.ts';
import { SupervisorProcess, type KeeperMaker } from './supervisor-process.ts';
import { checkFlags } from './supervisor-flags.ts';
import { Supervisor, type ChildCount, type ChildInfo } from './supervisor.ts';

/**
 * The configuration of a `DynamicSupervisor`.
 *
 * Source: Elixir 1.14, the options of `DynamicSupervisor.init/1`.
 */
export interface DynamicSupervisorInit {
  /** Only `oneForOne` is supported. */
  readonly strategy?: 'oneForOne';
  /** The maximum number of children. Further starts are refused with `max_children`. Default: no limit. */
  readonly maxChildren?: number;
  /**
   * Arguments that precede each child's own start arguments. The `init` of a class receives all of them as one list.
   * The function of a supervised task does not receive them. Default: none.
   */
  readonly extraArguments?: readonly unknown[];
  /** The maximum number of restarts within `periodMs`. One more makes the supervisor exit. Default: 3. */
  readonly intensity?: number;
  /** The window for `intensity`, in milliseconds. Default: 5000. */
  readonly periodMs?: number;
}

type ArgsOf<S> = S extends DynamicSupervisor<infer A> ? (unknown extends A ? DynamicSupervisorInit : A) : never;

/** A dynamic supervisor class. Each process constructs one instance, without arguments. */
export interface DynamicSupervisorClass<
  S extends DynamicSupervisor<unknown> = DynamicSupervisor<unknown>,
> extends RunnableClass {
  new (): S;
}

/**
 * A supervisor whose children are started on demand, each from its own child spec.
 *
 * ```ts
 * const rooms = await DynamicSupervisor.startLink({ maxChildren: 100 });
 * const room = await DynamicSupervisor.startChild(rooms, Room.childSpec('lobby', { restart: 'transient' }));
 * ```
 *
 * Children are identified by pid, and their ids are ignored. When the supervisor stops, it stops all children
 * concurrently, each within its own `shutdown` time. After more than `intensity` restarts within `periodMs` (default: 3
 * in 5 s), the supervisor exits with `shutdown`.
 *
 * Requests to a supervisor have no timeout. They reject with a CallError if the supervisor does not exist (`noproc`),
 * exits (`exit`), or is on an unreachable node (`noconnection`).
 *
 * Source: Elixir 1.14, `DynamicSupervisor`.
 */
export class DynamicSupervisor<Args = DynamicSupervisorInit | undefined> {
  /** Return this from `init` to exit normally instead of starting. `startLink` then rejects with `ignore`. */
  static readonly ignore: Atom = IGNORE;

  /**
   * Runs first in the new process and returns the configuration. By default, it returns `args`.
   *
   * Source: Elixir 1.14, the `init/1` callback of `DynamicSupervisor`.
   */
  init(args: Args): MaybePromise<DynamicSupervisorInit | Atom> {
    return (args ?? {}) as DynamicSupervisorInit;
  }

  /**
   * Starts a supervisor that is linked to the caller, and resolves to its pid. Outside a process, no link is created.
   *
   * ```ts
   * const rooms = await DynamicSupervisor.startLink({ maxChildren: 100 });
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.start_link/3`.
   *
   * @throws StartError (rejects) `already_started`, `ignore`, `timeout`, or `start_failed` for an invalid configuration
   */
  static startLink<T extends DynamicSupervisorClass>(
    this: T,
    args?: ArgsOf<InstanceType<T>>,
    options?: StartOptions,
  ): Promise<Pid> {
    return inProcess(options, 'DynamicSupervisor.startLink', START_OPTIONS, async (self, outside) =>
      pidOf(this.name, await startClass(self, this, args, options, !outside)),
    );
  }

  /** @internal Runs an instance in the new process `self`. */
  static runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void> {
    const own = new this<unknown>();
    const init = async (given: unknown): Promise<unknown> => {
      const returned = await own.init(given);
      return returned !== IGNORE && hasFields(returned ?? {}) ? { ...(returned as object), children: [] } : returned;
    };
    return runServer(
      self,
      new SupervisorProcess(self, { init, name: this.name }, makeBoundedKeeper),
      args,
      starter,
      name,
    );
  }

  /**
   * Returns a child spec of type `supervisor` that starts this class. The default id is the name of the class.
   *
   * ```ts
   * const children = [DynamicSupervisor.childSpec({}, { name: 'house' })];
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.child_spec/1`.
   */
  static childSpec<T extends DynamicSupervisorClass>(
    this: T,
    args?: ArgsOf<InstanceType<T>>,
    options: ChildOptions = {},
  ): ChildSpec {
    return classChild(this, args, { type: 'supervisor', ...withoutUndefined(options) });
  }

  /**
   * Starts a child and resolves to its pid, or to undefined if its start returned `ignore`.
   *
   * ```ts
   * const room = await DynamicSupervisor.startChild('house', Room.childSpec('lobby'));
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.start_child/2`.
   *
   * @throws SupervisorError (rejects) `max_children`, `already_started`, `start_failed`, or `notsup` from another node
   * @throws ChildSpecError (rejects) `bad_child_spec`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static startChild(supervisor: ServerRef, spec: ChildSpec, options?: CallerOptions): Promise<Pid | undefined> {
    return Supervisor.startChild(supervisor, spec, options);
  }

  /**
   * Stops a child without restarting it, and resolves when it has exited.
   *
   * ```ts
   * await DynamicSupervisor.terminateChild('house', room);
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.terminate_child/2`.
   *
   * @throws SupervisorError (rejects) `not_found`
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static terminateChild(supervisor: ServerRef, pid: Pid | Self, options?: CallerOptions): Promise<void> {
    return Supervisor.terminateChild(supervisor, pid, options);
  }

  /**
   * Lists the children, in no particular order.
   *
   * ```ts
   * const rooms = await DynamicSupervisor.whichChildren('house');
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.which_children/1`.
   *
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static whichChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildInfo[]> {
    return Supervisor.whichChildren(supervisor, options);
  }

  /**
   * Counts the children.
   *
   * ```ts
   * const { active } = await DynamicSupervisor.countChildren('house');
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.count_children/1`.
   *
   * @throws CallError (rejects) `noproc`, `exit`, `noconnection`
   */
  static countChildren(supervisor: ServerRef, options?: CallerOptions): Promise<ChildCount> {
    return Supervisor.countChildren(supervisor, options);
  }

  /**
   * Stops the supervisor and its children, and resolves when all have exited. There is no timeout by default.
   *
   * ```ts
   * await DynamicSupervisor.stop('house');
   * ```
   *
   * Source: Elixir 1.14, `DynamicSupervisor.stop/3`.
   *
   * @throws CallError (rejects) as `GenServer.stop` does
   */
  static stop(
    supervisor: ServerRef,
    reason?: unknown,
    options?: CallerOptions & { readonly timeoutMs?: number },
  ): Promise<void> {
    return Supervisor.stop(supervisor, reason, options);
  }
}

const makeBoundedKeeper: KeeperMaker = ({ flags: given }, createContext) => {
  try {
    const {
      maxChildren = Infinity,
      extraArguments = [],
      intensity = 3,
      periodMs = 5000,
      ...rest
    } = given as DynamicSupervisorInit;
    const flags = checkFlags({ intensity, periodMs, ...rest }, { maxChildren: true, extraArguments: true });
    if (flags.strategy !== 'oneForOne') {
      throw fieldError('strategy', flags.strategy, "'oneForOne' for a dynamic supervisor");
    }
    if (flags.autoShutdown !== 'never')
      throw fieldError(
        'autoShutdown',
        flags.autoShutdown,
        "'never' (for other values, use a simpleOneForOne Supervisor)",
      );
    if (maxChildren !== Infinity && !(Number.isInteger(maxChildren) && maxChildren >= 0)) {
      throw fieldError('maxChildren', maxChildren, 'an integer >= 0, or Infinity');
    }
    if (!Array.isArray(extraArguments)) throw fieldError('extraArguments', extraArguments, 'a list');
    return { keeper: new BoundedChildren(createContext(flags), maxChildren, extraArguments) };
  } catch (error) {
    if (error instanceof ChildSpecError) return { failed: tuple2(SUPERVISOR_DATA, error.reason) };
    throw error;
  }
};

function fieldError(field: string, found: unknown, right: string): ChildSpecError {
  const snake = field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return new ChildSpecError(
    renderOtpError('invalid_supervisor_flag', { field, expected: right, received: describeTerm(found) }),
    tuple2(nameAtom(`invalid_${snake}`), found),
  );
}
