/**
 * Pure functions that decide what a supervisor does when a child exits. `planExit` decides about the child itself, and
 * the strategy functions select the siblings to restart. static-children.ts and dynamic-children.ts apply the plans.
 */
import { isCleanExit } from '../../runtime/internal.ts';
import type { AutoShutdown, Restart } from '../start/child-spec.ts';

/** The part of a child that planning needs. Lists of children are in start order. */
export interface PlannedChild {
  readonly restart: Restart;
  readonly significant: boolean;
  /** Whether the child is running or has a restart pending. */
  readonly active: boolean;
}

/** The children to stop and then the children to start, each in order. Stopped temporary children are removed. */
export interface RestartPlan<C> {
  readonly stop: readonly C[];
  readonly start: readonly C[];
}

/**
 * Whether an exited child is restarted, kept as a spec without a process, or removed, and whether the supervisor shuts
 * down.
 */
export interface ExitPlan {
  readonly child: 'restart' | 'keep' | 'forget';
  readonly shutdown: boolean;
}

/** Decides what the supervisor does when a child exits. `isLast` means that no other significant child is active. */
export function planExit(ended: PlannedChild, reason: unknown, autoShutdown: AutoShutdown, isLast: boolean): ExitPlan {
  if (ended.restart === 'permanent' || (ended.restart === 'transient' && !isCleanExit(reason))) {
    return { child: 'restart', shutdown: false };
  }
  const child = ended.restart === 'temporary' ? 'forget' : 'keep';
  const isEnough = autoShutdown === 'anySignificant' || (autoShutdown === 'allSignificant' && isLast);
  return { child, shutdown: ended.significant && isEnough };
}

/** Stops the affected children in reverse order, and restarts those that are not temporary. */
function planGroup<C extends PlannedChild>(affected: readonly C[], failed: C): RestartPlan<C> {
  return {
    stop: affected.filter((child) => child !== failed && child.active).reverse(),
    start: affected.filter((child) => child === failed || child.restart !== 'temporary'),
  };
}

/** Restarts only the failed child. */
export function planOneForOne<C extends PlannedChild>(_children: readonly C[], failed: C): RestartPlan<C> {
  return { stop: [], start: [failed] };
}

/** Restarts all children that are not temporary, including those that were not running. */
export function planOneForAll<C extends PlannedChild>(children: readonly C[], failed: C): RestartPlan<C> {
  return planGroup(children, failed);
}

/** Restarts the failed child and the children that were started after it. */
export function planRestForOne<C extends PlannedChild>(children: readonly C[], failed: C): RestartPlan<C> {
  return planGroup(children.slice(children.indexOf(failed)), failed);
}
