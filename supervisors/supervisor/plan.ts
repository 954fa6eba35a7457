/**
 * What a supervisor does when a child has ended, as data. `planExit` decides about the child itself; the strategies say
 * which siblings end and start with it. All of it is pure; `supervisor.ts` carries plans out.
 */
import { isCleanExit } from '../../runtime/internal.ts';
import type { AutoShutdown, Restart } from '../start/child-spec.ts';

/** What the planners need to know of a child. Lists of them are in the order of start. */
export interface PlannedChild {
  readonly restart: Restart;
  readonly significant: boolean;
  /** There is a process, or there shall be one (its restart is due). */
  readonly active: boolean;
}

/** `stop` in that order (those among them that are temporary are then forgotten), after that `start` in that order. */
export interface RestartPlan<C> {
  readonly stop: readonly C[];
  readonly start: readonly C[];
}

/**
 * What becomes of the child that ended - restarted by the strategy, kept in the list without a process, forgotten - and
 * whether the supervisor ends then.
 */
export interface ExitPlan {
  readonly child: 'restart' | 'keep' | 'forget';
  readonly shutdown: boolean;
}

/** `isLast`: no other significant child is active. */
export function planExit(ended: PlannedChild, reason: unknown, autoShutdown: AutoShutdown, isLast: boolean): ExitPlan {
  if (ended.restart === 'permanent' || (ended.restart === 'transient' && !isCleanExit(reason))) {
    return { child: 'restart', shutdown: false };
  }
  const child = ended.restart === 'temporary' ? 'forget' : 'keep';
  const isEnough = autoShutdown === 'anySignificant' || (autoShutdown === 'allSignificant' && isLast);
  return { child, shutdown: ended.significant && isEnough };
}

/** The plan that ends `affected` last started first, and starts again those that are not temporary. */
function planGroup<C extends PlannedChild>(affected: readonly C[], failed: C): RestartPlan<C> {
  return {
    stop: affected.filter((child) => child !== failed && child.active).reverse(),
    start: affected.filter((child) => child === failed || child.restart !== 'temporary'),
  };
}

/** `oneForOne`: only the child that ended starts again. */
export function planOneForOne<C extends PlannedChild>(_children: readonly C[], failed: C): RestartPlan<C> {
  return { stop: [], start: [failed] };
}

/**
 * `oneForAll`: all children end, last started first, and all that are not temporary start again, those that had no
 * process included.
 */
export function planOneForAll<C extends PlannedChild>(children: readonly C[], failed: C): RestartPlan<C> {
  return planGroup(children, failed);
}

/** `restForOne`: the child that ended and those started after it; children before it are left alone. */
export function planRestForOne<C extends PlannedChild>(children: readonly C[], failed: C): RestartPlan<C> {
  return planGroup(children.slice(children.indexOf(failed)), failed);
}
