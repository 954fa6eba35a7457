/**
 * What ends a watch or an event stream apart from its `signal`: the calling process, and the closing of the
 * application's server. Without the latter, the server waits for a response that streams events, the stream waits for
 * the node to stop, and the node stops after the server.
 */
import type { TimerHandle } from '../../runtime/index.ts';
import { createDeadError, currentSelf, innerOf, onAbort, type Scheduler } from '../../runtime/internal.ts';

/** A request that only waits for the next change has this long to get it. A loop that watches again cannot spin. */
const GRACE_MS = 2000;

const closingAt: WeakMap<Scheduler, AbortController> = new WeakMap();

function closingOf(at: Scheduler): AbortController {
  const closing = closingAt.get(at) ?? new AbortController();
  closingAt.set(at, closing);
  return closing;
}

/** Ends each open stream, and each stream that is opened from now on, after the grace period. */
export function closeStreams(at: Scheduler): void {
  closingOf(at).abort();
}

/** Registers a stream until the returned function is called. */
export function onStreamsClosed(at: Scheduler, end: () => void): () => void {
  const { signal } = closingOf(at);
  let timer: TimerHandle | undefined;
  const startGrace = (): void => void (timer ??= at.env.setTimer(GRACE_MS, end, true));
  const unlisten = onAbort(signal, startGrace);
  if (signal.aborted) startGrace();
  return () => (unlisten(), timer?.cancel());
}

/**
 * Returns the signal of the calling process, if there is one. A shared queue can run a job in the async context of a
 * process that has long exited, such as a cron run. The job's stream must not silently end before its first event.
 *
 * @throws `noproc` if the process was killed or has crashed, because the caller may then be its own code
 */
export function signalOfCaller(operation: string): AbortSignal | undefined {
  const self = currentSelf();
  if (self === undefined || innerOf(self).alive) return self?.signal;
  if (innerOf(self).isInterrupted) throw createDeadError(operation);
  return undefined;
}
