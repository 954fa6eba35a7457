/**
 * Manages children that are started on demand and identified only by pid, for `simpleOneForOne` supervisors and for
 * `DynamicSupervisor`.
 */
import { isPid, tuple, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { describeTerm, equalTerms, nameAtom, tuple2 } from '../../runtime/internal.ts';
import { ERROR, NOTSUP, OK, TOO_MANY_RESTARTS } from '../atoms.ts';
import { ChildSpecError } from '../errors.ts';
import {
  checkChildSpec,
  CHILD_TYPES,
  specTerm,
  type CheckedSpec,
  type Restart,
  type Start,
} from '../start/child-spec.ts';
import { loadExport } from '../start/load.ts';
import { isRunnable } from '../start/start-class.ts';
import { startTerm, type StartResult } from '../start/start.ts';
import {
  isEndReported,
  isShutdownError,
  type ChildCounts,
  type ChildKeeper,
  type KeeperContext,
} from './child-keeper.ts';
import { planExit, type PlannedChild } from './plan.ts';
import {
  argumentOf,
  caughtAsInElixir,
  caughtAsInErlang,
  endChild,
  endChildren,
  startChildProcess,
  type Caught,
} from './start-child.ts';
import { readyTerm } from './static-children.ts';

const RESTARTING: Atom = nameAtom('restarting');

function withoutArguments(start: Start): Start {
  if (typeof start === 'function') return start;
  return 'server' in start ? { ...start, args: undefined } : { ...start, args: [] };
}

class PidChild implements PlannedChild {
  /** During a restart, this is the previous pid. */
  readonly pid: Pid;
  readonly spec: CheckedSpec;
  /** The additional arguments of the child's start. */
  readonly extra: readonly unknown[];
  readonly restarting: boolean;
  readonly active = true;

  constructor(pid: Pid, spec: CheckedSpec, extra: readonly unknown[], restarting: boolean) {
    this.pid = pid;
    // As in OTP, a child that is never restarted does not retain its start arguments.
    const isOnce = spec.restart === 'temporary';
    this.spec = isOnce ? { ...spec, start: withoutArguments(spec.start) } : spec;
    this.extra = isOnce ? [] : extra;
    this.restarting = restarting;
  }

  get restart(): Restart {
    return this.spec.restart;
  }

  get significant(): boolean {
    return this.spec.significant;
  }
}

/**
 * The common base of both kinds. A child that failed to restart keeps its old pid until a later attempt succeeds. All
 * children are stopped concurrently, each within its own shutdown timeout.
 */
class PidChildren {
  protected readonly self: Self;
  protected readonly context: KeeperContext;
  protected readonly children: Map<string, PidChild> = new Map();
  protected readonly caught: Caught = caughtAsInErlang;

  constructor(context: KeeperContext) {
    this.self = context.self;
    this.context = context;
  }

  async startAll(): Promise<unknown> {
    return null;
  }

  async endAll(): Promise<void> {
    const running = [...this.children.values()].filter((child) => !child.restarting);
    const reasons = await endChildren(
      this.self,
      running.map(({ pid, spec }) => ({ pid, shutdown: spec.shutdown })),
      () => this.context.now(),
    );
    this.children.clear();
    // As in OTP, each distinct reason is reported once, however many children exited with it.
    const reported = new Set<string>();
    for (const { pid, spec } of running) {
      const reason = reasons.get(pid.key);
      if (!isShutdownError(spec.shutdown, spec.restart, reason) || reported.has(describeTerm(reason))) continue;
      reported.add(describeTerm(reason));
      this.context.report('shutdown_error', reason, spec.id, pid);
    }
  }

  protected async end({ pid, spec, restarting }: PidChild): Promise<void> {
    if (restarting) return void this.children.delete(pid.key);
    const reason = await endChild(this.self, pid, spec.shutdown, this.context.exits);
    this.children.delete(pid.key);
    if (isShutdownError(spec.shutdown, spec.restart, reason))
      this.context.report('shutdown_error', reason, spec.id, pid);
  }

  async onExit(pid: Pid, reason: unknown): Promise<boolean> {
    const child = this.children.get(pid.key);
    if (child === undefined || child.restarting) return false;
    if (isEndReported(child.restart, reason)) this.context.report('child_terminated', reason, child.spec.id, pid);
    // Significant children share one template, so the last child is also the last significant child.
    const plan = planExit(child, reason, this.context.flags.autoShutdown, this.children.size === 1);
    if (plan.child === 'restart') return this.#restart(child);
    this.children.delete(pid.key);
    return plan.shutdown;
  }

  async tryAgain(id: unknown): Promise<boolean> {
    const child = isPid(id) ? this.children.get(id.key) : undefined;
    return child?.restarting === true ? this.#restart(child) : false;
  }

  async #restart(child: PidChild): Promise<boolean> {
    const { pid, spec, extra } = child;
    this.children.delete(pid.key);
    if (this.context.exceedsIntensity()) {
      this.context.report('shutdown', TOO_MANY_RESTARTS, spec.id, pid);
      return true;
    }
    const result = await startChildProcess(this.self, spec.start, extra, this.caught);
    if (result.kind === 'ok') this.#keep(result.pid, spec, extra, false);
    else if (result.kind === 'error') {
      this.context.report('start_error', result.reason, spec.id, undefined);
      this.#keep(pid, spec, extra, true);
      this.context.tryAgainLater(pid);
    }
    return false;
  }

  #keep(pid: Pid, spec: CheckedSpec, extra: readonly unknown[], restarting: boolean): void {
    this.children.set(pid.key, new PidChild(pid, spec, extra, restarting));
  }

  protected async add(spec: CheckedSpec, extra: readonly unknown[]): Promise<StartResult> {
    const result = await startChildProcess(this.self, spec.start, extra, this.caught);
    if (result.kind === 'ok') this.#keep(result.pid, spec, extra, false);
    return result;
  }

  whichChildren(): unknown[] {
    return [...this.children.values()].map(({ pid, spec, restarting }) =>
      tuple(undefined, restarting ? RESTARTING : pid, CHILD_TYPES.term(spec.type), spec.modules),
    );
  }
}

const NOT_FOUND: Atom = nameAtom('not_found');
const SIMPLE_ONE_FOR_ONE: Atom = nameAtom('simple_one_for_one');
const BADARG: Atom = nameAtom('badarg');

/**
 * The children of a `simpleOneForOne` supervisor. They share one template, and each keeps the arguments from its
 * `startChild` across restarts.
 */
export class DynamicChildren extends PidChildren implements ChildKeeper {
  readonly #template: CheckedSpec;

  constructor(context: KeeperContext, template: CheckedSpec) {
    super(context);
    this.#template = template;
  }

  async startChild(given: unknown): Promise<unknown> {
    if (!Array.isArray(given)) return tuple2(ERROR, BADARG);
    return readyTerm(await this.add(this.#template, given as readonly unknown[]));
  }

  async loadsModulesFrom(args: readonly unknown[]): Promise<boolean> {
    const { start } = this.#template;
    if (typeof start === 'function' || args.length === 0) return false;
    // If the template's module cannot be loaded, the start reports that.
    const found =
      'server' in start ? start.server : await loadExport(this.context.self, start, 'start').catch(() => null);
    return isRunnable(found) && found.loadsModulesFrom?.(argumentOf(args)) === true;
  }

  async restartChild(): Promise<unknown> {
    return tuple2(ERROR, SIMPLE_ONE_FOR_ONE);
  }

  async terminateChild(id: unknown): Promise<unknown> {
    if (!isPid(id)) return tuple2(ERROR, SIMPLE_ONE_FOR_ONE);
    const child = this.children.get(id.key);
    if (child === undefined) return this.context.isAlive(id) ? tuple2(ERROR, NOT_FOUND) : OK;
    await this.end(child);
    return OK;
  }

  deleteChild(): unknown {
    return tuple2(ERROR, SIMPLE_ONE_FOR_ONE);
  }

  /**
   * Returns the template for its id or for the pid of a child. A dead pid is accepted too, because it may have been a
   * child.
   */
  childSpec(id: unknown): unknown {
    const found = isPid(id)
      ? this.children.has(id.key) || !this.context.isAlive(id)
      : equalTerms(id, this.#template.id);
    return found ? tuple2(OK, specTerm(this.#template)) : tuple2(ERROR, NOT_FOUND);
  }

  countChildren(): ChildCounts {
    const all = [...this.children.values()];
    const count = all.length;
    const supervisors = this.#template.type === 'supervisor' ? count : 0;
    return {
      specs: 1,
      active: all.filter((child) => !child.restarting).length,
      supervisors,
      workers: count - supervisors,
    };
  }
}

const MAX_CHILDREN: Atom = nameAtom('max_children');

/**
 * The children of a `DynamicSupervisor`: at most `maxChildren`, each with its own spec. Ids are ignored and may repeat.
 * `extraArguments` precede the arguments of each spec.
 */
export class BoundedChildren extends PidChildren implements ChildKeeper {
  protected override readonly caught: Caught = caughtAsInElixir;
  readonly #maxChildren: number;
  readonly #extraArguments: readonly unknown[];

  constructor(context: KeeperContext, maxChildren: number, extraArguments: readonly unknown[]) {
    super(context);
    this.#maxChildren = maxChildren;
    this.#extraArguments = extraArguments;
  }

  async startChild(given: unknown): Promise<unknown> {
    let spec: CheckedSpec;
    try {
      spec = checkChildSpec(given, this.context.flags.autoShutdown);
    } catch (error) {
      if (error instanceof ChildSpecError) return tuple2(ERROR, error.reason);
      throw error;
    }
    if (this.children.size >= this.#maxChildren) return tuple2(ERROR, MAX_CHILDREN);
    const result = await this.add({ ...spec, start: withExtra(spec.start, this.#extraArguments) }, []);
    return startTerm(result);
  }

  async restartChild(): Promise<unknown> {
    return tuple2(ERROR, NOTSUP);
  }

  async terminateChild(id: unknown): Promise<unknown> {
    const child = isPid(id) ? this.children.get(id.key) : undefined;
    if (child === undefined) return tuple2(ERROR, NOT_FOUND);
    await this.end(child);
    return OK;
  }

  deleteChild(): unknown {
    return tuple2(ERROR, NOTSUP);
  }

  childSpec(id: unknown): unknown {
    const child = isPid(id) ? this.children.get(id.key) : undefined;
    return child === undefined ? tuple2(ERROR, NOT_FOUND) : tuple2(OK, specTerm(child.spec));
  }

  countChildren(): ChildCounts {
    const all = [...this.children.values()];
    const supervisors = all.filter(({ spec }) => spec.type === 'supervisor').length;
    const active = all.filter((child) => !child.restarting).length;
    return { specs: all.length, active, supervisors, workers: all.length - supervisors };
  }
}

function withExtra(start: Start, extra: readonly unknown[]): Start {
  if (extra.length === 0) return start;
  if (typeof start === 'function') return (self, ...more) => start(self, ...extra, ...more);
  const own = 'server' in start ? [start.args] : (start.args ?? []);
  const args = [...extra, ...own];
  return 'server' in start ? { ...start, args } : { ...start, args };
}
