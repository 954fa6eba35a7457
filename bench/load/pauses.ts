/** Measures how long the event loop of this thread is blocked. */
import { existsSync, readFileSync } from 'node:fs';

const SCHEDULER = '/proc/thread-self/schedstat';
const POLL_MS = 2;
const hasSchedulerStats = existsSync(SCHEDULER);

/** The total time that this thread was runnable but waited for a CPU. Only Linux reports it. */
const queuedMs = (): number => (hasSchedulerStats ? Number(readFileSync(SCHEDULER, 'utf8').split(' ')[1]) / 1e6 : 0);

/** Returns a function that stops measuring and reports the longest pause. `ownMs` excludes waits for a CPU. */
export function watchPauses(): () => { readonly wholeMs: number; readonly ownMs: number } {
  const longest = { wholeMs: 0, ownMs: 0 };
  let before = { atMs: performance.now(), queuedMs: queuedMs() };
  const timer = setInterval(() => {
    const now = { atMs: performance.now(), queuedMs: queuedMs() };
    longest.wholeMs = Math.max(longest.wholeMs, now.atMs - before.atMs);
    longest.ownMs = Math.max(longest.ownMs, now.atMs - before.atMs - (now.queuedMs - before.queuedMs));
    before = now;
  }, POLL_MS);
  return () => {
    clearInterval(timer);
    return longest;
  };
}
