/** How long this thread does not get to its event loop. */
import { existsSync, readFileSync } from 'node:fs';

const SCHEDULER = '/proc/thread-self/schedstat';
const LOOK_MS = 2;
const isTold = existsSync(SCHEDULER);

/** For how long it could have run, and other programs had the processors. Only Linux tells. */
const queuedMs = (): number => (isTold ? Number(readFileSync(SCHEDULER, 'utf8').split(' ')[1]) / 1e6 : 0);

/** Returns what ends it, and gives the longest pause; `ownMs`: the longest without the wait for a processor. */
export function watchPauses(): () => { readonly wholeMs: number; readonly ownMs: number } {
  const longest = { wholeMs: 0, ownMs: 0 };
  let before = { atMs: performance.now(), queuedMs: queuedMs() };
  const timer = setInterval(() => {
    const now = { atMs: performance.now(), queuedMs: queuedMs() };
    longest.wholeMs = Math.max(longest.wholeMs, now.atMs - before.atMs);
    longest.ownMs = Math.max(longest.ownMs, now.atMs - before.atMs - (now.queuedMs - before.queuedMs));
    before = now;
  }, LOOK_MS);
  return () => {
    clearInterval(timer);
    return longest;
  };
}
