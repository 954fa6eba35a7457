/** Detects a disk that hangs, as an unavailable network drive does without ever reporting an error. */
import type { Env, TimerHandle } from '../../runtime/index.ts';

export const POLL_MS = 2000;
const POLLS = 5;

/**
 * Resolves to whether the work has settled in time, which is 10 s by default. The timeout is counted in polls, so a
 * pause of this OS process does not count against the disk.
 */
export function settlesInTime(work: Promise<unknown>, env: Env, polls: number = POLLS): Promise<boolean> {
  return new Promise((resolve) => {
    let timer: TimerHandle | undefined;
    const poll = (left: number): void => {
      if (left > 0) timer = env.setTimer(POLL_MS, () => poll(left - 1), true);
      else resolve(false);
    };
    const onSettled = (): void => {
      timer?.cancel();
      resolve(true);
    };
    poll(polls);
    work.then(onSettled, onSettled);
  });
}

/** Rejects if the work takes too long. The work itself continues. */
export async function withTimeout<T>(work: Promise<T>, env: Env, extraPolls = 0): Promise<T> {
  const polls = POLLS + extraPolls;
  if (await settlesInTime(work, env, polls)) return work;
  throw Object.assign(new Error(`no response for ${(polls * POLL_MS) / 1000} s`), { code: 'ETIMEDOUT' });
}
