/** A standalone scheduler for tests that need processes but no node, threads or network. */
import { realEnv } from '../../runtime/env.ts';
import { runProcess } from '../../runtime/process/run.ts';
import { createScheduler } from '../../runtime/process/process.ts';
import type { Scheduler } from '../../runtime/process/scheduler.ts';
import type { Self } from '../../runtime/process/self.ts';
import { nameAtom } from '../../runtime/term/atom.ts';

export function createTestScheduler(): Scheduler {
  return createScheduler({ nodeName: nameAtom('test@nohost'), creation: 7, env: realEnv });
}

/** Wraps a test body so that it runs in a process. The test fails if the body throws. */
export function inProcess(fn: (self: Self, scheduler: Scheduler) => Promise<void>): () => Promise<void> {
  return async () => {
    const scheduler = createTestScheduler();
    try {
      await runProcess(scheduler, (self) => fn(self, scheduler));
    } finally {
      scheduler.stop('test over');
    }
  };
}
