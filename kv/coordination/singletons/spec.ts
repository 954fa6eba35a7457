/**
 * What a singleton is started from. Another node can start it when it knows the code by name: a class that it named in
 * `Paxtor.name` too, or what its application registered in `modules`. Functions, and classes that are given functions,
 * run only in the thread that has them.
 */
import { copyTerm, describeValue, isSendable, type Scheduler } from '../../../runtime/internal.ts';
import type { ChildSpec, RunnableClass, Shutdown, Start, StartFunction } from '../../../supervisors/index.ts';
import { checkChildSpec } from '../../../supervisors/start/child-spec.ts';
import { exportedOf, isLibraryModule, isRunnable, STARTABLE } from '../../../supervisors/start/start-class.ts';
import { StoreError } from '../../errors.ts';
import { accepted, encodeKey } from '../../key.ts';
import { keptKeyOf, type SentStart } from './messages.ts';

/** A class, a child spec as for a supervisor, or only its `start`. */
export type SingletonSpec = RunnableClass | ChildSpec | Start;

/** One run of a singleton. */
export interface Job {
  readonly key: unknown;
  readonly start: Start;
  readonly shutdown: Shutdown;
  /** Null: only the thread that has it can start it. */
  readonly sent: SentStart | null;
  /** After so long without calls it goes to sleep; null: never. */
  readonly idleMs: number | null;
}

/** What another node can mean. */
type SentAs = Exclude<Start, StartFunction>;

/** Classes that this thread may start for other nodes, by the name that they are known by. */
const named: Map<string, RunnableClass> = new Map();
/** Those that another class of the same name took the place of. */
const former: WeakSet<RunnableClass> = new WeakSet();

/** @throws `bad_child_spec`, `invalid_value` */
export function checkSingleton(of: string, key: unknown, given: SingletonSpec): Omit<Job, 'idleMs'> {
  accepted(of, encodeKey(keptKeyOf(key)));
  const { start, shutdown } = checkChildSpec(specOf(given), null);
  if (typeof start !== 'function' && (start.name !== undefined || start.node !== undefined)) {
    const field = start.name === undefined ? 'node' : 'name';
    const text = `${of}: the start of ${describeValue(key)} has a ${field}, which is for ${of} to give`;
    throw new StoreError('invalid_value', 'not-applied', text, { details: { path: `start.${field}` } });
  }
  return { key: copyTerm(key), start, shutdown, sent: toSent(of, start) };
}

function specOf(given: SingletonSpec): unknown {
  if (isRunnable(given)) {
    const { childSpec } = given as { childSpec?: (args: unknown) => ChildSpec };
    return childSpec?.call(given, undefined) ?? { id: given.name, start: { server: given } };
  }
  const isStart = typeof given === 'function' || (typeof given === 'object' && !('start' in given) && !('id' in given));
  return isStart ? { id: 'singleton', start: given } : given;
}

function toSent(of: string, start: Start): SentStart | null {
  if (typeof start === 'function') return null;
  const { thread } = start;
  if (!('server' in start)) return { module: start.module, exported: start.exported, args: start.args ?? [], thread };
  const args = [start.args];
  if (!isSendable(args)) return null;
  const { server } = start;
  const exported = exportedOf(server);
  register(of, exported, server);
  return { module: STARTABLE, exported, args, thread };
}

function register(of: string, exported: string, server: RunnableClass): void {
  const known = named.get(exported);
  if (known !== undefined && known !== server) {
    // a program that is reloaded without ending, as by Next.js, has its classes again: the newest counts
    const isReloaded = ['development', 'test'].includes(process.env['NODE_ENV'] ?? '') && !former.has(server);
    const which = exported === '' ? 'without a name' : `called ${exported}`;
    const text = `${of}: there are two classes ${which}: give one of them another name, static exported = '...'`;
    if (!isReloaded) throw new StoreError('invalid_value', 'not-applied', text);
    former.add(known);
  }
  named.set(exported, server);
}

/** What another node means, if this thread may start it. Nothing is loaded for it. */
export function findStart(
  scheduler: Scheduler,
  { module, exported }: Pick<SentStart, 'module' | 'exported'>,
): SentAs | null {
  const registered = scheduler.spawner.registered(module, exported);
  if (module !== STARTABLE) return registered === undefined || isLibraryModule(module) ? null : { module, exported };
  const server = named.get(exported);
  if (server !== undefined) return { server };
  return registered === undefined ? null : { server: { name: exported, runIn: registered as RunnableClass['runIn'] } };
}

/** For a start that `findStart` has found. Returns null if its arguments would name modules to load. */
export function toStart(scheduler: Scheduler, sent: SentStart): Start | null {
  const start = findStart(scheduler, sent) as SentAs;
  const target = 'server' in start ? start.server : scheduler.spawner.registered(start.module, start.exported);
  if (isRunnable(target) && target.loadsModulesFrom?.(sent.args[0]) === true) return null;
  const place = sent.thread === undefined ? {} : { thread: sent.thread as number };
  return 'server' in start ? { ...start, args: sent.args[0], ...place } : { ...start, args: sent.args, ...place };
}
