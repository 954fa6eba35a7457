/**
 * Starts a process from a class, by running the class's `runIn` in it. Another thread loads the class from its module,
 * and another node looks it up among the classes that `startable` registered.
 */
import { assertAlive, innerOf, invalidArgument, nameAtom, runtimeError } from '../../runtime/internal.ts';
import { otpError } from '../errors.ts';
import type { Atom, ModuleTable, Pid, PlacedFunction, Ref, Self } from '../../runtime/index.ts';
import {
  alreadyStarted,
  holderOf,
  isStarter,
  pidOf,
  startAndWait,
  stateOfHolder,
  type AwaitStartOptions,
  type Starter,
  type StartOptions,
  type StartResult,
} from './start.ts';
import { loadFunction, type ModuleStart } from './load.ts';
import { isRegistryName, packName, unpackName, type ServerName, unpackRemoteName } from './names.ts';

/** A class that can be started as a process, such as a subclass of `GenServer` or `Supervisor`. */
export interface RunnableClass {
  /** The name of the class. It is the default id of the class's child spec. */
  readonly name: string;
  /** The `import.meta.url` of the file that exports the class, for starts on other threads. It is not inherited. */
  readonly module?: string;
  /** The name of the export. Default: the name of the class. It is not inherited. */
  readonly exported?: string;
  /** @internal Runs an instance in the process `self` until it exits. */
  runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void>;
  /** @internal True if the class would load modules that `args` names. Such a start is refused to other nodes. */
  loadsModulesFrom?(args: unknown): boolean;
}

/**
 * Starts an instance from the process `self`. A failed `init` is returned as a result and not thrown. If the start
 * takes longer than `timeoutMs`, the process is killed and the reason is `timeout`.
 */
export async function startClass(
  self: Self,
  behavior: RunnableClass,
  args: unknown,
  options: StartOptions & Omit<AwaitStartOptions, 'timeoutMs'> = {},
  link = true,
): Promise<StartResult> {
  // Catch `GenServer.start(Counter)`, which mimics OTP's `start(Module, Args)` but would start the base class.
  if (
    typeof args === 'function' &&
    Object.hasOwn(behavior, 'runIn') &&
    Object.prototype.isPrototypeOf.call(behavior, args)
  ) {
    throw otpError('class_as_argument', { base: behavior.name, server: args.name });
  }
  const { name, thread } = options;
  const node = remoteNodeOf(self, options);
  // Only the target node can check its local and `{ via }` names.
  if (name !== undefined && (node === null || (isRegistryName(name) && 'global' in name))) {
    const found = holderOf(self, name);
    const holder = found instanceof Promise ? await found : found;
    // A dead owner does not fail the start. Claiming the name then waits until the registry has noticed the exit.
    const isAlive = holder !== undefined && (await stateOfHolder(innerOf(self).scheduler, holder)) === 'there';
    if (isAlive) return alreadyStarted(holder);
  }
  if (node !== null) {
    const start = (starter: Starter): Promise<[Pid, Ref]> =>
      self.spawnMonitor(STARTABLE, exportedOf(behavior), [args, starter, packName(name)], { node, link });
    return startAndWait(self, start, link, options);
  }
  // Loading a module takes real time, which a simulated node does not wait for.
  if (thread === undefined || (thread === 'system' && innerOf(self).scheduler.outside.isSystemThread)) {
    const run = (own: Self, starter: Starter): Promise<void> => behavior.runIn(own, args, starter, name);
    return startAndWait(self, (starter) => self.spawn((own) => run(own, starter), { link }), link, options);
  }
  const { module, exported } = moduleOf(behavior);
  const packedName = packName(name);
  const spawn = (starter: Starter): Promise<[Pid, Ref]> =>
    self.spawnMonitor(import.meta.url, 'runPlaced', [module, exported, args, starter, packedName], {
      thread,
      link,
    });
  return startAndWait(self, spawn, link, options);
}

/** The module name under which classes are registered for other nodes. */
export const STARTABLE = '$startable';

/** Whether the library registered this module. Its functions may only be spawned as a new process. */
export const isLibraryModule = (module: string): boolean => module === STARTABLE || module === 'erpc';

/**
 * Returns a value for the `modules` option of a node, which lets other nodes start these classes with `{ node }`. A
 * class is identified by its static `exported` field, or else by its name. Its processes run on the thread that started
 * the node.
 *
 * ```ts
 * await LocalNode.start({ name: 'b@host', cookie, modules: startable(Counter, Ledger) });
 * await Counter.start(5, { node: 'b@host' }); // on another node of the cluster
 * ```
 *
 * @throws `badarg` for a value that is not a server or supervisor class
 */
export function startable(...classes: readonly RunnableClass[]): ModuleTable {
  const functions: Record<string, PlacedFunction> = {};
  for (const one of classes) {
    assertRunnable(one, 'startable');
    functions[exportedOf(one)] = async (self: Self, args: unknown, starter: unknown, name: unknown) => {
      if (!isStarter(starter)) throw otpError('missing_starter', { server: one.name });
      if (one.loadsModulesFrom?.(args) === true) throw otpError('remote_children', { server: one.name });
      return one.runIn(self, args, starter, await unpackRemoteName(self, name));
    };
  }
  return { [STARTABLE]: functions };
}

/** Returns the target node of a start, or null for this node. @throws `badarg` if `thread` accompanies another node */
function remoteNodeOf(self: Self, { node, thread }: StartOptions): Atom | null {
  const name = typeof node === 'string' ? nameAtom(node) : node;
  if (name === undefined || name === self.nodeAtom) return null;
  if (thread === undefined) return name;
  throw runtimeError('conflicting_options', { operation: 'start', argument: 'node', other: 'thread' });
}

/** The result of `startMonitor`: the new process and the reference of the caller's monitor. */
export interface Monitored<P extends Pid = Pid> {
  readonly pid: P;
  /** The reference that the DOWN message will carry. */
  readonly ref: Ref;
}

/** Like `startClass`, with a monitor instead of a link. @throws StartError (rejects) */
export async function startMonitored(
  self: Self,
  behavior: RunnableClass,
  args: unknown,
  options: StartOptions = {},
): Promise<Monitored> {
  let held: Ref | undefined;
  const onMonitor = (ref: Ref): void => void (held = ref);
  const pid = pidOf(behavior.name, await startClass(self, behavior, args, { ...options, onMonitor }, false));
  return { pid, ref: held ?? self.monitor(pid) };
}

/**
 * The entry point of a process that is started on another thread. It is spawned by its export name.
 *
 * @public
 */
export async function runPlaced(
  self: Self,
  module: string,
  exported: string,
  args: unknown,
  starter: Starter,
  name: unknown,
): Promise<void> {
  const found: unknown = await loadFunction(self, { module, exported }, 'start');
  if (!isRunnable(found)) throw otpError('export_not_server', { module, exported });
  const unpacked = await unpackName(self, name);
  assertAlive(self);
  return found.runIn(self, args, starter, unpacked);
}

export function isRunnable(value: unknown): value is RunnableClass {
  return typeof value === 'function' && typeof (value as { runIn?: unknown }).runIn === 'function';
}

/** Validates a class when it is registered, rather than when another node requests a start. @throws `badarg` */
export function assertRunnable(value: unknown, what: string): void {
  if (!isRunnable(value)) throw invalidArgument(what, 'class', 'a server or supervisor class', value);
}

/** Returns the export name of a class. An inherited `exported` is ignored, because it would name the base class. */
export function exportedOf(startable: RunnableClass): string {
  return (Object.hasOwn(startable, 'exported') ? startable.exported : undefined) ?? startable.name;
}

/** Returns the module and export of a class. @throws `badarg` if the class has no `static module` of its own */
export function moduleOf(startable: RunnableClass): ModuleStart {
  const { module, name } = startable;
  if (module !== undefined && Object.hasOwn(startable, 'module')) return { module, exported: exportedOf(startable) };
  throw otpError('class_without_module', { server: name });
}
