/**
 * Singletons: one process of a name in the whole cluster. Who uses the name first, on any node, has the process started
 * on one of them. What runs holds the lock of its name, so there are never two.
 */
import {
  afterTurn,
  currentSelf,
  definedOf,
  describeValue,
  runningScheduler,
  type Scheduler,
} from '../../../runtime/internal.ts';
import type { Pid, Self, Tuple } from '../../../runtime/index.ts';
import type { BehaviourClass, ChildSpec, NameOfServer, NameRegistry, ViaName } from '../../../supervisors/index.ts';
import type {
  DynamicSupervisor,
  DynamicSupervisorClass,
  ServerPid,
  SpecOfServer,
  Supervisor,
  SupervisorClass,
} from '../../../supervisors/index.ts';
import type { ArgsOf } from '../../../supervisors/server/gen-server-types.ts';
import { inTurn, sendAs } from '../../../supervisors/start/names.ts';
import { KeyMap } from '../../key-map.ts';
import { StoreError } from '../../errors.ts';
import type { Hold } from '../../locks/hold.ts';
import type { Key } from '../../paxos/messages.ts';
import { presentScheduler, refuseNoNode } from '../../server/scheduler.ts';
import { lookUp, moveAway, castSurely, tellLost, whereIs, type Named } from './find.ts';
import { encodedLockKeyOf, lockKeyOf } from './messages.ts';
import { readSingletonOptions, type SingletonOptions } from './options.ts';
import { holdOf } from './runner.ts';
import { checkSingleton, type SingletonSpec } from './spec.ts';
import { standBy, standByForEver } from './stand-by.ts';
import { inCallerOrHelper } from '../../server/processes.ts';

/** How a singleton is kept in its supervisor, as any child. */
export type StandingOptions = Partial<Pick<ChildSpec, 'id' | 'restart' | 'significant'>>;

type WithoutArguments<T extends BehaviourClass> =
  undefined extends ArgsOf<InstanceType<T>> ? unknown : 'its init takes an argument: give Class.childSpec(argument)';

/** A class of supervisors that needs nothing to start. */
type TreeWithoutArguments =
  | SupervisorClass<{ init: (args: undefined) => ReturnType<Supervisor['init']> }>
  | DynamicSupervisorClass<{ init: (args: undefined) => ReturnType<DynamicSupervisor['init']> }>;

/** A class that the first signature of `name` refuses fits no other. */
interface NoClass {
  readonly prototype?: undefined;
}

const standing: WeakMap<Scheduler, Map<Key, true>> = new WeakMap();

/** The registry of one name: whoever is looked up is there. */
class SingletonName implements NameRegistry {
  readonly name = 'Paxtor';
  readonly named: Named;

  constructor(named: Named) {
    this.named = named;
  }

  send(name: unknown, cast: unknown, self: Self): void {
    const [at, { named }, send] = [presentScheduler(), this, sendAs(self)];
    // only of a class is it known that it runs as a server, which says what it has taken
    const isClass = typeof named.start !== 'function' && 'server' in named.start;
    const surely = (_to: Pid, made: unknown): void => castSurely(at, named, (made as Tuple)[1], send);
    inTurn(self, { via: this, name }, cast, isClass ? surely : send, (error) => tellLost(at, named, error as Error));
  }

  whereis(): Pid | Promise<Pid> {
    return whereIs(presentScheduler(), this.named);
  }

  after(_name: unknown, gone: Pid): Pid | Promise<Pid> {
    return whereIs(presentScheduler(), this.named, gone);
  }

  /** Nobody can be started under it: its own process has it from the first use on. */
  register(): boolean {
    return false;
  }

  unregister(): void {
    // it ends with its process
  }
}

/**
 * The name of the one process of `key` in the cluster. Starts nothing: the first call, cast or `whereis` on any node
 * does, on one of the nodes, and all later ones reach that same process. Names made twice, or on several nodes, are the
 * same.
 *
 * ```ts
 * const counter = Paxtor.name('visits', Counter);
 * await Counter.call(counter, 'increment');
 * ```
 *
 * An init that takes an argument gets it by `Class.childSpec(argument)` in the place of the class. A node with the
 * cookie can have the class started with any other: see SECURITY.md.
 *
 * A use rejects with a StartError when the init of the process failed; the next one tries again. It waits while the
 * process starts, while it is taken over from a node that was lost, and without a quorum (`timeout` after `timeoutMs`);
 * it is refused with `overloaded` when more than `waitingMax` wait already. A cast is lost where a call would reject,
 * and the log says so.
 *
 * @throws `invalid_value`, `bad_child_spec`; with `eager`, `no_node`
 */
export function name<T extends BehaviourClass>(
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
  const of = 'Paxtor.name';
  const checked = checkSingleton(of, key, spec);
  const lockKey = encodedLockKeyOf(of, key);
  const { eager, ...more } = readSingletonOptions(of, options, checked.sent !== null);
  const named = { ...checked, lockKey, ...more };
  if (eager) standByOnce(presentScheduler(), named);
  return { via: new SingletonName(named), name: key };
}

/**
 * The process of a name, which is started if there is none.
 *
 * ```ts
 * const pid = await Paxtor.whereis(Paxtor.name('visits', Counter));
 * ```
 *
 * Rejects as a use of the name does.
 */
export function whereis<Server>(given: NameOfServer<Server>): Promise<ServerPid<Server>>;
export function whereis(given: ViaName): Promise<Pid>;
export async function whereis(given: ViaName): Promise<Pid> {
  const named = namedOf('Paxtor.whereis', given);
  const at = runningScheduler() ?? (await refuseNoNode());
  // whoever has just heard of the end of the one before wants the next one: let this thread hear of it too
  await afterTurn(at.env);
  return whereIs(at, named);
}

/**
 * The process of a name, or undefined; never starts one.
 *
 * ```ts
 * const isRunning = (await Paxtor.lookup(counter)) !== undefined;
 * ```
 *
 * Undefined also for one whose node cannot be reached from here. Rejects with `timeout` without a quorum.
 */
export function lookup<Server>(given: NameOfServer<Server>): Promise<ServerPid<Server> | undefined>;
export function lookup(given: ViaName): Promise<Pid | undefined>;
export function lookup(given: ViaName): Promise<Pid | undefined> {
  const named = namedOf('Paxtor.lookup', given);
  return inCallerOrHelper('not-applied', (self) => lookUp(self, named));
}

/**
 * Moves the process of a name to another node, and resolves to the new one. It is asked to end within the `shutdown`
 * time of its child spec; what its `handOver` gives, 1 MiB at most, goes to the next `init`. Calls and casts that it
 * has not begun go to the next one; a call that it has begun and not answered rejects with `exit`. A cast that is on
 * its way just then is sent again, if the singleton is given by a class.
 *
 * ```ts
 * const pid = await Paxtor.move(Paxtor.name('visits', Counter));
 * ```
 *
 * Resolves to the present process when no other node says within a second that it can run it (for an eager one: stands
 * by), and starts one when there is none. Rejects as a use of the name does.
 */
export function move<Server>(given: NameOfServer<Server>): Promise<ServerPid<Server>>;
export function move(given: ViaName): Promise<Pid>;
export function move(given: ViaName): Promise<Pid> {
  const named = namedOf('Paxtor.move', given);
  return inCallerOrHelper('unknown', (self) => moveAway(self, named));
}

/**
 * A singleton that always runs, for the supervision tree of every node: one of them runs it, the others stand by, and
 * one takes over when it ends or its node is lost.
 *
 * ```ts
 * const children = [Paxtor.childSpec('reports', Reporter)];
 * ```
 *
 * When it ends by itself the supervisor of its node starts it again as any child, which then stands by. When only the
 * lock was lost that node stands by again, and its supervisor has nothing to restart.
 *
 * @throws `invalid_value`, `bad_child_spec`
 */
export function childSpec(key: unknown, spec: SingletonSpec, options: StandingOptions = {}): ChildSpec {
  const job = { ...checkSingleton('Paxtor.childSpec', key, spec), idleMs: null };
  const start = (self: Self): Pid => self.spawnLink((own) => standBy(own, job));
  return { id: lockKeyOf(key), start, type: 'supervisor', ...definedOf(options) };
}

/**
 * The hold of the singleton that the calling process is, or is supervised by: its `token` grows with each run of that
 * name, its `signal` aborts when somebody else may run it. Undefined in any other process, and on other threads than
 * that of the name's first use.
 *
 * ```ts
 * const { token } = Paxtor.hold() as Hold;
 * ```
 */
export function hold(): Hold | undefined {
  const self = currentSelf();
  return self === undefined ? undefined : holdOf(self);
}

/** A name that is made twice stands by once. */
function standByOnce(at: Scheduler, named: Named): void {
  let all = standing.get(at);
  if (all === undefined) standing.set(at, (all = new KeyMap()));
  if (all.has(named.lockKey)) return;
  all.set(named.lockKey, true);
  at.spawn((self) => standByForEver(self, named));
}

function namedOf(of: string, given: ViaName): Named {
  const via: unknown = (given as Partial<ViaName> | null)?.via;
  if (via instanceof SingletonName) return via.named;
  const text = `${of}: takes a name that Paxtor.name made, not ${describeValue(given)}`;
  throw new StoreError('invalid_value', 'not-applied', text);
}
