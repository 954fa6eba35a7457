/**
 * Children that are known by their pids only: what `simpleOneForOne` and the dynamic supervisor have in common. A child
 * that failed to restart is kept under the pid that it had until a later try succeeds. All are ended at once, each
 * within its own shutdown time.
 */
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom, type Atom } from '../../runtime/term/atom.ts';
import { describeTerm } from '../../runtime/term/describe.ts';
import { isPid, type Pid } from '../../runtime/term/pid.ts';
import { tuple } from '../../runtime/term/tuple.ts';
import { TOO_MANY_RESTARTS } from '../atoms.ts';
import type { KeeperContext } from './child-keeper.ts';
import { CHILD_TYPES, type CheckedSpec, type Restart, type Start } from '../start/child-spec.ts';
import { planExit, type PlannedChild } from './plan.ts';
import { isEndReported, isShutdownError } from './report.ts';
import { caughtAsInErlang, endChild, endChildren, startChildProcess, type Caught } from './start-child.ts';
import type { StartResult } from '../start/start.ts';

const RESTARTING: Atom = nameAtom('restarting');

function withoutArguments(start: Start): Start {
  if (typeof start === 'function') return start;
  return 'server' in start ? { ...start, args: undefined } : { ...start, args: [] };
}

class PidChild implements PlannedChild {
  /** While it is being restarted: the pid that it had. */
  readonly pid: Pid;
  readonly spec: CheckedSpec;
  /** What its start gets besides. */
  readonly extra: readonly unknown[];
  readonly restarting: boolean;
  readonly active = true;

  constructor(pid: Pid, spec: CheckedSpec, extra: readonly unknown[], restarting: boolean) {
    this.pid = pid;
    // as in OTP: what is never started again does not keep what it was started with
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

export class PidChildren {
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
    // as in OTP one report for each reason, however many children have it
    const told = new Set<string>();
    for (const { pid, spec } of running) {
      const reason = reasons.get(pid.key);
      if (!isShutdownError(spec.shutdown, spec.restart, reason) || told.has(describeTerm(reason))) continue;
      told.add(describeTerm(reason));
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
    // where one is significant all are: they have one specification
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
    if (this.context.isTooMany()) {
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
