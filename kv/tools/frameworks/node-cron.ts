/** `quorate/node-cron`: a run coordinator that makes node-cron's distributed tasks run on one instance per tick. */
import { invalidArgument } from '../../coordination/error-messages.ts';
import { claimTick } from './claim-tick.ts';

/** The part of node-cron's `RunCoordinator` that quorate implements. */
export interface RunCoordinator {
  /**
   * Claims a tick, and resolves to true if this instance is to run it. `key` is the task's name and the planned time,
   * and `ttlMs` is how long to wait for a quorum.
   */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/** node-cron joins the name of the task and the planned time of the tick. */
const KEY = /^(.*):(\d{4}-\d\d-\d\dT[\d:.]+Z)$/s;

/**
 * Pass this to node-cron's `setRunCoordinator` before you schedule tasks with `distributed: true` and a `name`. A tick
 * runs at most once. It waits up to the task's `distributedLease` for a quorum, and is then skipped with a `timeout`
 * error.
 */
export const runCoordinator: RunCoordinator = {
  async shouldRun(key, ttlMs) {
    const [, name, tick] = KEY.exec(key) ?? [];
    if (name === undefined || tick === undefined)
      throw invalidArgument('shouldRun', 'key', 'a task name and an ISO time, separated by a colon');
    return claimTick(name, Date.parse(tick), ttlMs);
  },
};
