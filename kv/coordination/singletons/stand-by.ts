/** Singletons that always run: who waits on each node until it is its turn to run one. */
import { innerOf, samePid } from '../../../runtime/internal.ts';
import { Exit, isExit, isTagged, type Pid, type Self } from '../../../runtime/index.ts';
import { endChild } from '../../../supervisors/supervisor/start-child.ts';
import { StoreError } from '../../errors.ts';
import type { TicketHold } from '../../locks/hold.ts';
import { STOPPING } from '../../server/cast.ts';
import { LOCK_LOST, MOVED, NODE_STOPS } from './messages.ts';
import { Runner } from './runner.ts';
import type { Job } from './spec.ts';
import { markInternal } from '../../server/processes.ts';

/** Until a lock service that is not there is looked for again. */
const AGAIN_MS = 100;
/** Until one that ended is started again where no supervisor does it. */
const RESTART_MS_MIN = 10;
const RESTART_MS_MAX = 10_000;

/**
 * Waits until nobody else runs it, and runs it then. Ends as the singleton does; when only the lock was lost, or given
 * to another node, it stands by again, so that a supervisor has nothing to restart.
 */
export async function standBy(self: Self, job: Job): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  for (;;) {
    let hasRun = false;
    const runner = self.spawnLink(async (own) => {
      const why = await runWhenFree(own, job, self.pid);
      hasRun = true;
      own.exit(why);
    });
    const { pid, reason } = await self.receive(isExit());
    if (!samePid(pid, runner)) {
      await endChild(self, runner, 'infinity');
      self.exit(reason);
    }
    // by the lock server, before its busy thread had heard of the loss
    if (reason === Exit.killed && !hasRun) continue;
    // anybody can end a singleton for that reason
    if (reason === NODE_STOPS && self.whereis(STOPPING) !== undefined) self.exit((await self.receive(isExit())).reason);
    if (!isTagged(reason, LOCK_LOST, 2) && !isTagged(reason, MOVED, 2)) self.exit(reason);
  }
}

/**
 * As `standBy` outside of a supervision tree: what fails again and again ends nothing, and is tried ever more seldom.
 */
export async function standByForEver(self: Self, job: Job): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  const { env } = innerOf(self).scheduler;
  for (let waitMs = RESTART_MS_MIN; ; waitMs = Math.min(2 * waitMs, RESTART_MS_MAX)) {
    const startedMs = env.now();
    await self.receive(isExit(self.spawnLink((own) => standBy(own, job))));
    if (env.now() - startedMs > RESTART_MS_MAX) waitMs = RESTART_MS_MIN;
    await rest(self, waitMs);
  }
}

async function runWhenFree(self: Self, job: Job, parent: Pid): Promise<unknown> {
  const runner = new Runner(self, job, parent);
  let hold: TicketHold | null = null;
  while (hold === null) {
    try {
      hold = await runner.takeLock('wait', Infinity);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      await rest(self, AGAIN_MS);
    }
  }
  return runner.run(hold);
}

/** For so long, and never again when the process has ended meanwhile. */
async function rest(self: Self, ms: number): Promise<void> {
  await self.receive(() => false, { timeoutMs: ms, otherwise: null });
}
