/** Code continues after its process was killed, unless it waits for a message. Its locks must outlast it. */
import type { Env } from '../../../runtime/index.ts';

const POLL_MS = 50;

/** Resolves when the work has settled, or when `isAbandoned` shows that it will never resume. */
export function untilOver(env: Env, work: Promise<unknown>, isAbandoned: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    let isOver = false;
    const end = (): void => ((isOver = true), resolve());
    const poll = (): void => (isOver || isAbandoned() ? end() : void env.setTimer(POLL_MS, poll, true));
    work.then(end, end);
    poll();
  });
}
