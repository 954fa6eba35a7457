/** Singleton actors: one process per key in the cluster, which the first call starts and a lock keeps unique. */
import type { Pid, Self } from '../../../runtime/index.ts';
import {
  afterTurn,
  currentSelf,
  withoutUndefined,
  describeValue,
  innerOf,
  messageOf,
  nameAtom,
  runningScheduler,
  tuple2,
  type Scheduler,
} from '../../../runtime/internal.ts';
import type {
  BehaviorClass,
  ChildSpec,
  DynamicSupervisor,
  DynamicSupervisorClass,
  NameOfServer,
  NameRegistry,
  ServerPid,
  SpecOfServer,
  Supervisor,
  SupervisorClass,
  ViaName,
} from '../../../supervisors/index.ts';
import type { ArgsOf } from '../../../supervisors/server/gen-server-types.ts';
import { sendInOrder, sendAs } from '../../../supervisors/start/names.ts';
import type { RegisterKey } from '../../backends/registers.ts';
import { invalidOption } from '../../calls/options.ts';
import { KeyMap } from '../../key-map.ts';
import { unwrapChecked, invalid } from '../../key.ts';
import { inCallerOrHelper } from '../../servers/processes.ts';
import { currentScheduler, refuseNoNode } from '../../calls/scheduler.ts';
import type { Hold } from '../locks/hold.ts';
import { log } from '../log-messages.ts';
import { findSingleton, jobOf, lookUpSingleton, moveSingleton, type SingletonRef } from './find.ts';
import { singletonKey } from './messages.ts';
import { readSingletonOptions, type SingletonOptions } from './options.ts';
import { findHold } from './running.ts';
import { readSingletonSpec, type SingletonSpec } from './spec.ts';
import { standBy, standByForever } from './standby.ts';

/** The options of `Paxtor.childSpec`: fields of the resulting child spec, and `classId` as in `SingletonOptions`. */
export type SingletonChildOptions = Partial<Pick<ChildSpec, 'id' | 'restart' | 'significant'>> &
  Pick<SingletonOptions, 'classId'>;

type WithoutArguments<T extends BehaviorClass> =
  undefined extends ArgsOf<InstanceType<T>> ? unknown : 'its init takes an argument: pass Class.childSpec(argument)';

/** A supervisor class whose `init` takes no argument. */
type TreeWithoutArguments =
  | SupervisorClass<{ init: (args: undefined) => ReturnType<Supervisor['init']> }>
  | DynamicSupervisorClass<{ init: (args: undefined) => ReturnType<DynamicSupervisor['init']> }>;

/** Keeps a class that the first overload of `name` refuses from matching the last one. */
interface NoClass {
  readonly prototype?: undefined;
}

/** The eager singletons that a thread already stands by for. */
const standbysAt: WeakMap<Scheduler, Map<RegisterKey, true>> = new WeakMap();
/** Many casts may have waited for the same lookup, but its error is logged once. */
const loggedErrors: WeakSet<object> = new WeakSet();

/** A registry with one name, which always resolves to a process. */
class SingletonName implements NameRegistry {
  readonly name = 'Paxtor';
  readonly ref: SingletonRef;

  constructor(ref: SingletonRef) {
    this.ref = ref;
  }

  whereis(): Pid | Promise<Pid> {
    return findSingleton(currentScheduler(), this.ref);
  }

  after(_name: unknown, exited: Pid): Pid | Promise<Pid> {
    return findSingleton(currentScheduler(), this.ref, exited);
  }

  send(name: unknown, cast: unknown, self: Self): void {
    const at = currentScheduler();
    sendInOrder(self, { via: this, name }, cast, sendAs(self), (error) => {
      if (loggedErrors.has(Object(error) as object)) return;
      loggedErrors.add(Object(error) as object);
      log(at, { code: 'singleton_cast_lost', key: describeValue(name), detail: messageOf(error) });
    });
  }

  /** Always refuses, because no other process can be started under a singleton's name. */
  register(): boolean {
    return false;
  }

  unregister(): void {
    // The name ends with its process.
  }
}

/**
 * Returns the name of the singleton for `key`. It starts nothing: the first call, cast or `whereis` on any node starts
 * the process on one of the nodes, and all later ones reach that process.
 *
 * ```ts
 * const counter = Paxtor.name('visits', Counter);
 * await Counter.call(counter, 'increment');
 * ```
 *
 * If `init` takes an argument, pass `Class.childSpec(argument)` instead of the class.
 *
 * A call waits during the start, during a failover and without a quorum, and rejects with `timeout` after `timeoutMs`.
 * It rejects with a StartError if `init` fails, with `overloaded` if `waitingMax` calls already wait, and with
 * `invalid_value` if the key runs another class. In these cases a cast is dropped and logged.
 *
 * @throws `invalid_value`, `bad_child_spec`, and with `eager`, `no_node`
 */
export function name<T extends BehaviorClass>(
  key: unknown,
  spec: T & WithoutArguments<T>,
  options?: SingletonOptions,
): NameOfServer<InstanceType<T>>;
export function name<Server>(
  key: unknown,
  spec: SpecOfServer<Server>,
  options?: SingletonOptions,
): NameOfServer<Server>;
export function name(
  key: unknown,
  spec: (SingletonSpec & NoClass) | TreeWithoutArguments,
  options?: SingletonOptions,
): ViaName;
export function name(key: unknown, spec: SingletonSpec, options: SingletonOptions = {}): ViaName {
  const operation = 'Paxtor.name';
  const { eager, ...checked } = readSingletonOptions(operation, options);
  const ref = {
    ...readSingletonSpec(operation, key, spec, options.classId),
    ...checked,
    isPinned: eager || checked.placement !== 'balanced',
    lockKey: singletonKey(operation, key),
  };
  if (ref.sent === null && (ref.placement ?? 'local') !== 'local')
    throw invalidOption(
      operation,
      'options.placement',
      'a function runs only on its own node; pass a class or { module, exported, args }',
    );
  if (eager) standByOnce(currentScheduler(), ref);
  return { via: new SingletonName(ref), name: key };
}

/**
 * Resolves to the process of a singleton, and starts it if necessary. Rejects as a call to the name does.
 *
 * ```ts
 * const pid = await Paxtor.whereis(Paxtor.name('visits', Counter));
 * ```
 */
export function whereis<Server>(singleton: NameOfServer<Server>): Promise<ServerPid<Server>>;
export function whereis(singleton: ViaName): Promise<Pid>;
export async function whereis(singleton: ViaName): Promise<Pid> {
  const ref = refOf('Paxtor.whereis', singleton);
  const at = runningScheduler() ?? (await refuseNoNode());
  // The caller may have just seen the process exit. The cache needs a turn to see that too.
  await afterTurn(at.env);
  return findSingleton(at, ref);
}

/**
 * Resolves to the process of a singleton, or to undefined if it is not running or its node is unreachable. It never
 * starts the singleton. Without a quorum it rejects with `timeout`.
 *
 * ```ts
 * const isRunning = (await Paxtor.lookup(counter)) !== undefined;
 * ```
 */
export function lookup<Server>(singleton: NameOfServer<Server>): Promise<ServerPid<Server> | undefined>;
export function lookup(singleton: ViaName): Promise<Pid | undefined>;
export function lookup(singleton: ViaName): Promise<Pid | undefined> {
  const ref = refOf('Paxtor.lookup', singleton);
  return inCallerOrHelper('not-applied', (self) => lookUpSingleton(self, ref));
}

/**
 * Restarts a singleton on another node, and resolves to the new process. Its running call finishes within the
 * `shutdown` time of its child spec, and waiting calls go to the new process. Its state is not moved.
 *
 * ```ts
 * const pid = await Paxtor.move(Paxtor.name('visits', Counter));
 * ```
 *
 * If no other node can run the singleton, it stays where it is. Rejects as a call to the name does.
 */
export function move<Server>(singleton: NameOfServer<Server>): Promise<ServerPid<Server>>;
export function move(singleton: ViaName): Promise<Pid>;
export function move(singleton: ViaName): Promise<Pid> {
  const ref = refOf('Paxtor.move', singleton);
  return inCallerOrHelper('unknown', (self) => moveSingleton(self, ref));
}

/**
 * Returns the child spec of a singleton that always runs. Add it to the supervision tree of every node: one node runs
 * the singleton, and the others are standbys. If the singleton exits, its supervisor restarts the child as a standby. A
 * lost lock does not count as a failure.
 *
 * ```ts
 * const children = [Paxtor.childSpec('reports', Reporter)];
 * ```
 *
 * @throws `invalid_value`, `bad_child_spec`
 */
export function childSpec(
  key: unknown,
  spec: SingletonSpec,
  { classId, ...options }: SingletonChildOptions = {},
): ChildSpec {
  const job = { ...readSingletonSpec('Paxtor.childSpec', key, spec, classId), idleMs: null, isPinned: true };
  const start = (self: Self): Pid => self.spawnLink((own) => standBy(own, job));
  return { id: tuple2(nameAtom('$singleton'), key), start, type: 'supervisor', ...withoutUndefined(options) };
}

/**
 * Returns the lock of the calling singleton. It also works in a process that a singleton supervises on the same thread,
 * and returns undefined elsewhere. The lock's `token` increases with each start of the singleton.
 *
 * ```ts
 * const { token } = Paxtor.hold() as Hold;
 * ```
 */
export function hold(): Hold | undefined {
  const self = currentSelf();
  return self && findHold(innerOf(self).scheduler, self.pid);
}

function standByOnce(at: Scheduler, ref: SingletonRef): void {
  const standbys = standbysAt.get(at) ?? new KeyMap<true>();
  if (standbys.has(ref.lockKey)) return;
  standbysAt.set(at, standbys.set(ref.lockKey, true));
  at.spawn((self) => standByForever(self, jobOf(ref)));
}

function refOf(operation: string, given: ViaName): SingletonRef {
  const via: unknown = (given as Partial<ViaName> | null)?.via;
  if (via instanceof SingletonName) return via.ref;
  return unwrapChecked(
    operation,
    invalid('name', `the argument must come from Paxtor.name, but it is ${describeValue(given)}`),
  );
}
