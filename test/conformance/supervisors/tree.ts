/** Builds the supervision tree of a scenario from its JSON. */
import type { Self } from '../../../runtime/process/self.ts';
import { atom } from '../../../runtime/term/atom.ts';
import {
  Supervisor,
  type ChildSpec,
  type StartReturn,
  type StartResult,
  type SupervisorInit,
} from '../../../supervisors/index.ts';
import { startClass } from '../../../supervisors/start/start-class.ts';
import { startChild, type Behavior } from './child.ts';
import type { ServerName } from '../../../supervisors/start/names.ts';
import type { Starter } from '../../../supervisors/start/start.ts';
import { reporterOf, reportStart, type LogRef, type Reporter } from './reporter.ts';
import { placeOf } from './thread-choice.ts';
import { termOf, atomOrTermOf, type Json, type TermNames } from './terms.ts';

export interface TreeJson {
  readonly [key: string]: Json;
}

/** The init argument of a supervisor. It can be sent to another thread. */
interface TreeArgs {
  readonly log: LogRef;
  readonly id: string;
  readonly count: number;
  readonly tree: TreeJson;
}

/** The class is named `$mod` because the recorded answers use that name for the callback module. */
export class $mod extends Supervisor<TreeArgs> {
  static readonly module: string = import.meta.url;

  /** Passes `self` to `init`, which needs it for logging. A supervisor's `init` normally does not receive it. */
  static override runIn(self: Self, args: unknown, starter: Starter, name: ServerName | undefined): Promise<void> {
    return super.runIn(self, { ...(args as TreeArgs), self }, starter, name);
  }

  override async init({ log, id, count, tree, self }: TreeArgs & { readonly self?: Self }): Promise<SupervisorInit> {
    const reporter = reporterOf(self as Self, log);
    reporter.add('starting', id, count);
    const names = await reporter.names();
    if (tree['init_return'] !== undefined) return termOf(tree['init_return'], names) as SupervisorInit;
    return { ...flagsOf(tree, names), children: childrenOf(tree, reporter, names) } as SupervisorInit;
  }
}

const NAMES = { strategy: 'strategy', intensity: 'intensity', auto_shutdown: 'autoShutdown' } as const;

function flagsOf(tree: TreeJson, names: TermNames): object {
  const flags: Record<string, unknown> = {};
  for (const [kit, ours] of Object.entries(NAMES)) if (kit in tree) flags[ours] = atomOrTermOf(tree[kit], names);
  if ('period' in tree) {
    const period = atomOrTermOf(tree['period'], names);
    flags['periodMs'] = typeof period === 'number' ? period * 1000 : period;
  }
  return flags;
}

function childrenOf(tree: TreeJson, log: Reporter, names: TermNames): ChildSpec[] {
  const dynamic = tree['strategy'] === 'simple_one_for_one';
  return ((tree['children'] ?? []) as TreeJson[]).map((child) => specOf(child, log, names, dynamic));
}

export function specOf(child: TreeJson, log: Reporter, names: TermNames, dynamic = false): ChildSpec {
  if ('raw' in child) return termOf(child['raw'], names) as ChildSpec;
  const spec: Record<string, unknown> = { id: atom(child['id'] as string), start: startOf(child, log, dynamic) };
  for (const field of ['restart', 'shutdown', 'type', 'significant']) {
    if (field in child) spec[field] = atomOrTermOf(child[field], names);
  }
  spec['modules'] = 'modules' in child ? atomOrTermOf(child['modules'], names) : [atom('$mod')];
  return spec as unknown as ChildSpec;
}

/** Returns a start function on a single thread, and otherwise a module reference, because functions cannot be sent. */
function startOf(child: TreeJson, log: Reporter, dynamic: boolean): ChildSpec['start'] {
  if (log.ref.agents.length > 0) {
    return { module: import.meta.url, exported: 'kitStart', args: [log.ref, child, dynamic] };
  }
  const start: ChildSpec['start'] = (self, ...extra) => kitStart(self, log.ref, child, dynamic, ...extra);
  return Object.defineProperty(start, 'name', { value: 'kitStart' });
}

/**
 * The start function of every child. It runs in the supervisor's process.
 *
 * @public
 */
export function kitStart(
  self: Self,
  ref: LogRef,
  child: TreeJson,
  dynamic: boolean,
  ...extra: readonly unknown[]
): Promise<StartReturn> {
  const log = reporterOf(self, ref);
  const id = child['id'] as string;
  const nested = child['supervisor'] as TreeJson | undefined;
  if (nested !== undefined) return startTree(self, log, id, nested);
  return startChild(self, log, id, (child['behaviour'] ?? {}) as Behavior, dynamic ? extra : undefined);
}

async function startTree(self: Self, log: Reporter, id: string, tree: TreeJson): Promise<StartResult> {
  return startNumbered(self, log, id, await log.next(id, true), tree);
}

export async function startTop(self: Self, log: Reporter, tree: TreeJson): Promise<StartResult> {
  return startNumbered(self, log, 'sup', 1, tree);
}

async function startNumbered(
  self: Self,
  log: Reporter,
  id: string,
  count: number,
  tree: TreeJson,
): Promise<StartResult> {
  const name = tree['name'];
  const options = { ...(typeof name === 'string' ? { name } : {}), ...placeOf(log.ref, id, count) };
  const result = await startClass(self, $mod, { log: log.ref, id, count, tree }, options);
  if (result.kind === 'ok') await reportStart(log, id, count, result.pid);
  else log.add('not_started', id, count, result.kind);
  return result;
}
