/** Singletons that always run. Each node keeps a runner that waits for the lock on the name. */
import { Exit, isExit, type Self } from '../../../runtime/index.ts';
import { innerOf, samePid } from '../../../runtime/internal.ts';
import { markInternal, sleepInProcess } from '../../servers/processes.ts';
import { isHandoff, RECALL_MS, spawnRunner } from './runner.ts';
import { shutdownMsOf, type SingletonJob } from './spec.ts';

const RESTART_MS_MIN = 10;
const RESTART_MS_MAX = 10_000;

/**
 * Runs a standby, which exits when the singleton does. After a move or a lost lock it waits for the lock again, so its
 * supervisor sees no failure.
 */
export async function standBy(self: Self, job: SingletonJob): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  for (;;) {
    const runner = await spawnRunner(self, job, 'standby');
    const { pid, reason } = await self.receive(isExit());
    if (!samePid(pid, runner)) {
      self.exit(runner, Exit.shutdown);
      // A runner keeps its lock for a callback that does not end. The supervisor does not wait for that.
      await self.receive(isExit(runner), { timeoutMs: shutdownMsOf(job) + 2 * RECALL_MS, otherwise: null });
    }
    if (!samePid(pid, runner) || !isHandoff(reason)) self.exit(reason);
  }
}

/** Runs the standby of an eager singleton, which has no supervisor, and restarts it with exponential backoff. */
export async function standByForever(self: Self, job: SingletonJob): Promise<void> {
  self.trapExit(true);
  markInternal(self);
  const { env } = innerOf(self).scheduler;
  for (let waitMs = RESTART_MS_MIN; ; waitMs = Math.min(2 * waitMs, RESTART_MS_MAX)) {
    const startedMs = env.now();
    await self.receive(isExit(self.spawnLink((own) => standBy(own, job))));
    if (env.now() - startedMs > RESTART_MS_MAX) waitMs = RESTART_MS_MIN;
    await sleepInProcess(self, waitMs);
  }
}
