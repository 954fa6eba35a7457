/** A thread that is slow to start is warned of, and ended at last. */
import { realEnv } from '../env.ts';
import { runtimeError } from '../errors.ts';
import { warnOrLose } from '../log.ts';
import type { Atom } from '../term/atom.ts';

/** How long a thread has to get ready. It has its modules to load, on a busy machine. */
const START_MS = 30_000;
/** When a thread that is not ready yet is warned of. */
const SLOW_START_MS = 10_000;

interface Loaded {
  readonly nodeName: Atom;
  readonly entry: string;
  readonly preload: readonly string[];
}

/** Ends a thread that does not get ready: whoever waits for it hears why. */
export async function readyInTime(
  thread: number,
  launched: Promise<void>,
  { nodeName, entry, preload }: Loaded,
  kill: () => void,
): Promise<void> {
  const modules = [entry, ...preload].join(', ');
  const slow = realEnv.setTimer(SLOW_START_MS, () =>
    warnOrLose({
      code: 'slow_start',
      node: nodeName.name,
      thread,
      elapsedMs: SLOW_START_MS,
      modules: [entry, ...preload],
    }),
  );
  let isLate = false;
  const timer = realEnv.setTimer(START_MS, () => {
    isLate = true;
    kill();
  });
  try {
    await launched;
  } catch (error) {
    if (!isLate) throw error;
    throw runtimeError('thread_start_timeout', { thread, timeoutMs: START_MS, modules });
  } finally {
    slow.cancel();
    timer.cancel();
  }
}
