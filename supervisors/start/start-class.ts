/**
 * Starting an instance of a class as a process: on this thread from the class itself, on another from the module that
 * exports it. The new process runs `runIn` of the class.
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
import { isKeptName, packName, unpackName, type ServerName, unpackRemoteName } from './names.ts';

/** What all behaviours have in common: they can be run in a process that was made for them. */
export interface RunnableClass {
  readonly name: string;
  /** `import.meta.url` of the file that exports the class, for starts on other threads. Not inherited. */
  readonly module?: string;
  /** Under which name that file exports it; default: the name of the class. Not inherited. */
  readonly exported?: string;
  /** @internal runs an instance in the process `self` until it ends */
  runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void>;
  /** @internal True if the class would load modules that `args` names. Such a start is refused to other nodes. */
  loadsModulesFrom?(args: unknown): boolean;
}

/**
 * Starts an instance from the process `self`; OTP's answer, never a throw for a start that failed. A start that takes
 * longer than `timeoutMs` is killed, and answers with the reason `timeout`.
 */
export async function startClass(
  self: Self,
  behaviour: RunnableClass,
  args: unknown,
  options: StartOptions & Omit<AwaitStartOptions, 'timeoutMs'> = {},
  link = true,
): Promise<StartResult> {
  // as OTP's start(Module, Args), which would else start the bare behaviour
  if (
    typeof args === 'function' &&
    Object.hasOwn(behaviour, 'runIn') &&
    Object.prototype.isPrototypeOf.call(behaviour, args)
  ) {
    throw otpError('class_as_argument', { base: behaviour.name, server: args.name });
  }
  const { name, thread } = options;
  const node = elsewhere(self, options);
  // Only the node that the process will be of knows who has a name of that node, or of a registry there.
  if (name !== undefined && (node === null || (isKeptName(name) && 'global' in name))) {
    const found = holderOf(self, name);
    const holder = found instanceof Promise ? await found : found;
    // who takes the name from one that has ended waits until its registry knows
    const isThere = holder !== undefined && (await stateOfHolder(innerOf(self).scheduler, holder)) === 'there';
    if (isThere) return alreadyStarted(holder);
  }
  if (node !== null) {
    const start = (starter: Starter): Promise<[Pid, Ref]> =>
      self.spawnMonitor(STARTABLE, exportedOf(behaviour), [args, starter, packName(name)], { node, link });
    return startAndWait(self, start, link, options);
  }
  // Loading a module takes real time, which a simulated node does not wait for.
  if (thread === undefined || (thread === 'system' && innerOf(self).scheduler.outside.isSystemThread)) {
    const run = (own: Self, starter: Starter): Promise<void> => behaviour.runIn(own, args, starter, name);
    return startAndWait(self, (starter) => self.spawn((own) => run(own, starter), { link }), link, options);
  }
  const { module, exported } = moduleOf(behaviour);
  const packedName = packName(name);
  const spawn = (starter: Starter): Promise<[Pid, Ref]> =>
    self.spawnMonitor(import.meta.url, 'runPlaced', [module, exported, args, starter, packedName], {
      thread,
      link,
    });
  return startAndWait(self, spawn, link, options);
}

/** Under which module name classes are registered for other nodes. */
export const STARTABLE = '$startable';

/** Among the `modules` of a node, but no functions of the application: they are for a new process alone. */
export const isLibraryModule = (module: string): boolean => module === STARTABLE || module === 'erpc';

/**
 * The classes as `modules` of a node takes them: other nodes may then start them here, with `{ node }`. They are known
 * there by `exported`, or their name, and run on the thread that started this node.
 *
 * ```ts
 * await LocalNode.start({ name: 'b@host', cookie, modules: startable(Counter, Ledger) });
 * await Counter.start(5, { node: 'b@host' }); // on another node of the cluster
 * ```
 *
 * @throws `badarg` for what is no such class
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

/** The other node that a start is for; null when it is for this one. @throws `badarg` for a thread of another node */
function elsewhere(self: Self, { node, thread }: StartOptions): Atom | null {
  const name = typeof node === 'string' ? nameAtom(node) : node;
  if (name === undefined || name === self.nodeAtom) return null;
  if (thread === undefined) return name;
  throw runtimeError('conflicting_options', { operation: 'start', argument: 'node', other: 'thread' });
}

/** A process and the monitor that its starter holds. */
export interface Monitored<P extends Pid = Pid> {
  readonly pid: P;
  readonly ref: Ref;
}

/** As `startClass` without link, with a monitor. @throws StartError (rejects) */
export async function startMonitored(
  self: Self,
  behaviour: RunnableClass,
  args: unknown,
  options: StartOptions = {},
): Promise<Monitored> {
  let held: Ref | undefined;
  const onMonitor = (ref: Ref): void => void (held = ref);
  const pid = pidOf(behaviour.name, await startClass(self, behaviour, args, { ...options, onMonitor }, false));
  return { pid, ref: held ?? self.monitor(pid) };
}

/**
 * The body of a process that was placed on a thread, started by its name.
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

/** @throws `badarg`: now, and not when another node asks for a start */
export function assertRunnable(value: unknown, what: string): void {
  if (!isRunnable(value)) throw invalidArgument(what, 'class', 'a server or supervisor class', value);
}

/** The name that other threads and nodes know a class by. An inherited one would have them run its base class. */
export function exportedOf(startable: RunnableClass): string {
  return (Object.hasOwn(startable, 'exported') ? startable.exported : undefined) ?? startable.name;
}

/** Where a class can be found again. @throws `badarg` without its own `static module` */
export function moduleOf(startable: RunnableClass): ModuleStart {
  const { module, name } = startable;
  if (module !== undefined && Object.hasOwn(startable, 'module')) return { module, exported: exportedOf(startable) };
  throw otpError('class_without_module', { server: name });
}
