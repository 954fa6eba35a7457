/** Who has sent much makes a pause. */
import type { Env } from '../../runtime/index.ts';
import { afterTurn } from '../../runtime/internal.ts';

/**
 * Resolves when the thread has had a turn, and the connection has room. With false after `restMs`: others may keep it
 * full for good.
 */
export async function awaitRoom(env: Env, restMs: number, drained: () => Promise<void>): Promise<boolean> {
  await afterTurn(env);
  return new Promise((resolve) => {
    const timer = env.setTimer(restMs, () => resolve(false), true);
    void drained().then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}
