/**
 * What a singleton is started from. Another node can start it if that node knows the code by name: as a class that it
 * has passed to `Paxtor.name` too, or as one of its `modules`. Functions run only on the thread that has them.
 */
import { readVariable } from '../../../runtime/environment.ts';
import { isSendable, type Scheduler } from '../../../runtime/internal.ts';
import type { ChildSpec, RunnableClass, Shutdown, Start, StartFunction } from '../../../supervisors/index.ts';
import { checkChildSpec } from '../../../supervisors/start/child-spec.ts';
import { exportedOf, isLibraryModule, isRunnable, STARTABLE } from '../../../supervisors/start/start-class.ts';
import { nameInKey } from '../../backends/registers.ts';
import { unwrapChecked, invalid } from '../../key.ts';
import { coordinationError } from '../error-messages.ts';
import { singletonKey, type SentStart } from './messages.ts';

/** Describes how to start a singleton: a class, a child spec, or only the `start` of a child spec. */
export type SingletonSpec = RunnableClass | ChildSpec | Start;

/** Everything that a runner needs. */
export interface SingletonJob {
  readonly key: unknown;
  readonly start: Start;
  readonly shutdown: Shutdown;
  /** Identifies the code, so that callers notice when a key is used for two classes. Null for a function. */
  readonly classId: string | null;
  /** Null if other nodes cannot start the singleton. */
  readonly sent: SentStart | null;
  readonly idleMs: number | null;
  /** Whether the singleton is exempt from rebalancing. */
  readonly isPinned: boolean;
}

type NamedStart = Exclude<Start, StartFunction>;

/** The classes that this thread may start for other nodes, by class id. */
const classes: Map<string, RunnableClass> = new Map();
/** Classes that a reload has replaced. */
const replaced: WeakSet<RunnableClass> = new WeakSet();

export function shutdownMsOf({ shutdown }: SingletonJob): number {
  return shutdown === 'infinity' ? Infinity : shutdown === 'brutalKill' ? 0 : shutdown;
}

/** @throws `bad_child_spec`, `invalid_value` */
export function readSingletonSpec(
  operation: string,
  key: unknown,
  spec: SingletonSpec,
  givenId: string | undefined,
): Omit<SingletonJob, 'idleMs' | 'isPinned'> {
  const name = nameInKey(singletonKey(operation, key));
  const { start, shutdown } = checkChildSpec(childSpecOf(spec), null);
  if (typeof start === 'function') return { key: name, start, shutdown, classId: givenId ?? null, sent: null };
  for (const field of ['name', 'node'] as const)
    if (start[field] !== undefined)
      unwrapChecked(operation, invalid(`start.${field}`, `the start of a singleton cannot have a ${field}`));
  const classId = givenId ?? ('server' in start ? exportedOf(start.server) : start.exported);
  return { key: name, start, shutdown, classId, sent: toSent(operation, start, classId) };
}

function childSpecOf(spec: SingletonSpec): unknown {
  if (isRunnable(spec)) {
    const { childSpec } = spec as { childSpec?: (args: unknown) => ChildSpec };
    return childSpec?.call(spec, undefined) ?? { id: spec.name, start: { server: spec } };
  }
  const isStart = typeof spec === 'function' || (typeof spec === 'object' && !('start' in spec) && !('id' in spec));
  return isStart ? { id: 'singleton', start: spec } : spec;
}

function toSent(operation: string, start: NamedStart, classId: string): SentStart | null {
  const { thread } = start;
  if (!('server' in start)) return { module: start.module, exported: start.exported, args: start.args ?? [], thread };
  if (!isSendable([start.args])) return null;
  registerClass(operation, classId, start.server);
  return { module: STARTABLE, exported: classId, args: [start.args], thread };
}

function registerClass(operation: string, classId: string, server: RunnableClass): void {
  const known = classes.get(classId);
  if (known !== undefined && known !== server) {
    // Next.js and test runners evaluate modules again without a restart. The newest class is used then.
    const isReloaded = /^(?:development|test)$/i.test(readVariable('NODE_ENV')) && !replaced.has(server);
    if (!isReloaded) throw coordinationError('singleton_class_twice', 'not-applied', { operation, classId });
    replaced.add(known);
  }
  classes.set(classId, server);
}

/**
 * Resolves the code that another node has named, or returns null if this thread may not start it. It loads no module.
 */
export function findStart(
  at: Scheduler,
  { module, exported }: Pick<SentStart, 'module' | 'exported'>,
): NamedStart | null {
  const registered = at.spawner.registered(module, exported);
  if (module !== STARTABLE) return registered === undefined || isLibraryModule(module) ? null : { module, exported };
  const server = classes.get(exported);
  if (server !== undefined) return { server };
  return registered === undefined ? null : { server: { name: exported, runIn: registered as RunnableClass['runIn'] } };
}

/** Returns null if this thread may not start the code, or if the arguments would name modules to load. */
export function startFromSent(at: Scheduler, sent: SentStart): Start | null {
  const start = findStart(at, sent);
  if (start === null) return null;
  const target = 'server' in start ? start.server : at.spawner.registered(start.module, start.exported);
  if (isRunnable(target) && target.loadsModulesFrom?.(sent.args[0]) === true) return null;
  const place = sent.thread === undefined ? {} : { thread: sent.thread as number };
  return 'server' in start ? { ...start, args: sent.args[0], ...place } : { ...start, args: sent.args, ...place };
}
