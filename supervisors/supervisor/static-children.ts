/**
 * Manages children that are identified by id: starts them in order, stops them in reverse order, and applies the
 * restart plans. A child is `restarting` if its restart failed and a retry is queued in the supervisor's mailbox.
 */
import { nameAtom, SteadyMap, tuple2 } from '../../runtime/internal.ts';
import { tuple, type Atom, type Pid, type Self } from '../../runtime/index.ts';
import { CHILD, ERROR, FAILED_TO_START_CHILD, OK, TOO_MANY_RESTARTS } from '../atoms.ts';
import {
  CHILD_TYPES,
  checkChildSpec,
  RESTARTS,
  shutdownTerm,
  specTerm,
  keyOfId,
  startTermOf,
  type CheckedSpec,
  type Restart,
} from '../start/child-spec.ts';
import {
  isEndReported,
  isShutdownError,
  type ChildCounts,
  type ChildKeeper,
  type KeeperContext,
} from './child-keeper.ts';
import { ChildSpecError } from '../errors.ts';
import { planExit, planOneForAll, planOneForOne, planRestForOne, type PlannedChild, type RestartPlan } from './plan.ts';
import { endChild, startChildProcess } from './start-child.ts';
import { startTerm, type StartResult } from '../start/start.ts';

const ALREADY_STARTED: Atom = nameAtom('already_started');
const ALREADY_PRESENT: Atom = nameAtom('already_present');
const NOT_FOUND: Atom = nameAtom('not_found');
const RUNNING: Atom = nameAtom('running');
const RESTARTING: Atom = nameAtom('restarting');

class Child implements PlannedChild {
  readonly spec: CheckedSpec;
  /** The Map key of the id. Equal ids have the same key. */
  readonly key: unknown;
  pid: Pid | null = null;
  restarting = false;

  constructor(spec: CheckedSpec) {
    this.spec = spec;
    this.key = keyOfId(spec.id);
  }

  get restart(): Restart {
    return this.spec.restart;
  }

  get significant(): boolean {
    return this.spec.significant;
  }

  get active(): boolean {
    return this.pid !== null || this.restarting;
  }
}

export class StaticChildren implements ChildKeeper {
  readonly #self: Self;
  readonly #context: KeeperContext;
  /** The children in start order. */
  readonly #children: Set<Child> = new Set();
  readonly #byKey: SteadyMap<unknown, Child> = new SteadyMap();
  readonly #byPid: Map<string, Child> = new Map();
  /** The significant children that are active. */
  readonly #significant: Set<Child> = new Set();

  constructor(context: KeeperContext, specs: readonly CheckedSpec[]) {
    this.#self = context.self;
    this.#context = context;
    for (const spec of specs) this.#keep(new Child(spec));
  }

  async startAll(): Promise<unknown> {
    const failed = await this.#start([...this.#children]);
    if (failed === null) return null;
    await this.endAll();
    return tuple(FAILED_TO_START_CHILD, failed.child.spec.id, failed.reason);
  }

  async endAll(): Promise<void> {
    await this.#end([...this.#children].reverse());
  }

  async onExit(pid: Pid, reason: unknown): Promise<boolean> {
    const child = this.#byPid.get(pid.key);
    if (child === undefined) return false;
    const plan = planExit(child, reason, this.#context.flags.autoShutdown, this.#significant.size === 1);
    if (isEndReported(child.restart, reason)) this.#context.report('child_terminated', reason, child.spec.id, pid);
    this.#setPid(child, null);
    if (plan.child === 'restart') return this.#restart(child);
    if (plan.child === 'forget') this.#remove(child);
    return plan.shutdown;
  }

  async tryAgain(id: unknown): Promise<boolean> {
    const child = this.#find(id);
    return child?.restarting === true ? this.#restart(child) : false;
  }

  /** Resolves to true if the restart intensity is exceeded and the supervisor must exit. */
  async #restart(child: Child): Promise<boolean> {
    child.restarting = false;
    if (this.#context.exceedsIntensity()) {
      this.#context.report('shutdown', TOO_MANY_RESTARTS, child.spec.id, undefined);
      return true;
    }
    const plan = this.#plan(child);
    await this.#end(plan.stop);
    const failed = await this.#start(plan.start);
    if (failed !== null) {
      failed.child.restarting = true;
      if (failed.child.significant && this.#children.has(failed.child)) this.#significant.add(failed.child);
      this.#context.tryAgainLater(failed.child.spec.id);
    }
    return false;
  }

  #plan(child: Child): RestartPlan<Child> {
    switch (this.#context.flags.strategy) {
      case 'oneForAll':
        return planOneForAll([...this.#children], child);
      case 'restForOne':
        return planRestForOne([...this.#children], child);
      case 'oneForOne':
      case 'simpleOneForOne':
        return planOneForOne([], child);
    }
  }

  /** Starts the children in order, and returns at the first failure. */
  async #start(children: readonly Child[]): Promise<{ child: Child; reason: unknown } | null> {
    for (const child of children) {
      const result = await startChildProcess(this.#self, child.spec.start);
      if (result.kind === 'error') {
        this.#context.report('start_error', result.reason, child.spec.id, undefined);
        return { child, reason: result.reason };
      }
      this.#started(child, result);
    }
    return null;
  }

  #started(child: Child, result: StartResult): void {
    child.restarting = false;
    this.#setPid(child, result.kind === 'ok' ? result.pid : null);
    if (!child.active && child.restart === 'temporary') this.#remove(child);
  }

  /** Stops the children in the given order, and removes the temporary children. */
  async #end(children: readonly Child[]): Promise<void> {
    for (const child of children) {
      child.restarting = false;
      if (child.pid !== null) await this.#endOne(child, child.pid);
      this.#setPid(child, null);
      if (child.restart === 'temporary') this.#remove(child);
    }
  }

  async #endOne(child: Child, pid: Pid): Promise<void> {
    const { shutdown, id } = child.spec;
    const reason = await endChild(this.#self, pid, shutdown, this.#context.exits);
    if (isShutdownError(shutdown, child.restart, reason)) this.#context.report('shutdown_error', reason, id, pid);
  }

  #setPid(child: Child, pid: Pid | null): void {
    if (child.pid !== null) this.#byPid.delete(child.pid.key);
    child.pid = pid;
    if (pid !== null) this.#byPid.set(pid.key, child);
    if (child.significant && child.active) this.#significant.add(child);
    else this.#significant.delete(child);
  }

  #keep(child: Child): void {
    this.#children.add(child);
    this.#byKey.set(child.key, child);
  }

  #remove(child: Child): void {
    this.#children.delete(child);
    this.#byKey.delete(child.key);
    this.#significant.delete(child);
  }

  #find(id: unknown): Child | undefined {
    return this.#byKey.get(keyOfId(id));
  }

  async startChild(given: unknown): Promise<unknown> {
    let spec: CheckedSpec;
    try {
      spec = checkChildSpec(given, this.#context.flags.autoShutdown);
    } catch (error) {
      if (error instanceof ChildSpecError) return tuple2(ERROR, error.reason);
      throw error;
    }
    const known = this.#find(spec.id);
    if (known !== undefined) {
      return tuple2(ERROR, known.pid === null ? ALREADY_PRESENT : tuple2(ALREADY_STARTED, known.pid));
    }
    const child = new Child(spec);
    const result = await startChildProcess(this.#self, spec.start);
    if (result.kind === 'error') return tuple2(ERROR, tuple2(result.reason, childTerm(spec)));
    this.#keep(child);
    this.#started(child, result);
    return readyTerm(result);
  }

  async restartChild(id: unknown): Promise<unknown> {
    const child = this.#find(id);
    if (child === undefined) return tuple2(ERROR, NOT_FOUND);
    if (child.restarting) return tuple2(ERROR, RESTARTING);
    if (child.pid !== null) return tuple2(ERROR, RUNNING);
    const result = await startChildProcess(this.#self, child.spec.start);
    if (result.kind === 'ok') this.#setPid(child, result.pid);
    return readyTerm(result);
  }

  async terminateChild(id: unknown): Promise<unknown> {
    const child = this.#find(id);
    if (child === undefined) return tuple2(ERROR, NOT_FOUND);
    await this.#end([child]);
    return OK;
  }

  deleteChild(id: unknown): unknown {
    const child = this.#find(id);
    if (child === undefined) return tuple2(ERROR, NOT_FOUND);
    if (child.active) return tuple2(ERROR, child.restarting ? RESTARTING : RUNNING);
    this.#remove(child);
    return OK;
  }

  childSpec(id: unknown): unknown {
    const child = this.#find(id);
    return child === undefined ? tuple2(ERROR, NOT_FOUND) : tuple2(OK, specTerm(child.spec));
  }

  whichChildren(): unknown[] {
    const list = Array.from(this.#children, ({ spec, pid, restarting }) =>
      tuple(spec.id, restarting ? RESTARTING : (pid ?? undefined), CHILD_TYPES.term(spec.type), spec.modules),
    );
    return list.reverse();
  }

  countChildren(): ChildCounts {
    const children = [...this.#children];
    const supervisors = children.filter(({ spec }) => spec.type === 'supervisor').length;
    return {
      specs: children.length,
      active: children.filter(({ pid }) => pid !== null && this.#context.isAlive(pid)).length,
      supervisors,
      workers: children.length - supervisors,
    };
  }
}

/** Returns `{ok, Pid}`, `{ok, Pid, Info}` or `{error, Reason}`. `ignore` becomes `{ok, undefined}`. */
export function readyTerm(result: StartResult): unknown {
  return result.kind === 'ignore' ? tuple2(OK, undefined) : startTerm(result);
}

/** Returns OTP's `child` record without a pid, as it appears in the reason of a failed start. */
function childTerm(spec: CheckedSpec): unknown {
  return tuple(
    CHILD,
    undefined,
    spec.id,
    startTermOf(spec.start),
    RESTARTS.term(spec.restart),
    spec.significant,
    shutdownTerm(spec.shutdown),
    CHILD_TYPES.term(spec.type),
    spec.modules,
  );
}
