/**
 * A disk that hangs, as a network drive does while it is away, gives no error. It is taken for one that fails when it
 * has done nothing for so many looks: these are counted, as the time that the program stood still is not the disk's.
 */
import type { Env, TimerHandle } from '../../../runtime/index.ts';

export const LOOK_MS = 2000;
export const LOOKS_MAX = 5;

export const HANGS: string = `the disk has not answered for ${(LOOKS_MAX * LOOK_MS) / 1000} s`;

/** How the words for a disk that fails end, as long as somebody goes on trying. */
export const TRIED_AGAIN = 'it is tried again';

/** Those words for a start, or another deed, that is given up. */
export function givenUp(why: string, deed = 'start'): string {
  return why.includes(TRIED_AGAIN) ? `${why.slice(0, why.lastIndexOf(TRIED_AGAIN))}${deed} again then` : why;
}

/** Resolves when the work has ended, however; false: it has not after so many looks, and goes on. */
export function endsInTime(work: Promise<unknown>, env: Env, looks: number = LOOKS_MAX): Promise<boolean> {
  return new Promise((resolve) => {
    let timer: TimerHandle | undefined;
    const look = (left: number): void => {
      if (left > 0) timer = env.setTimer(LOOK_MS, () => look(left - 1), true);
      else resolve(false);
    };
    const onEnd = (): void => {
      timer?.cancel();
      resolve(true);
    };
    look(looks);
    work.then(onEnd, onEnd);
  });
}
