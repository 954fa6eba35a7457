/** The rest of who has sent much. */
import { afterTurn, type Env } from '../../runtime/env.ts';

/** Others may keep the connection full for good, and he has a right to his share. */
const REST_MS_MAX = 200;

/** Resolves when the thread has had a turn, and the connection has room; with false, when that takes too long. */
export async function awaitRoom(env: Env, drained: () => Promise<void>): Promise<boolean> {
  await afterTurn(env);
  return new Promise((resolve) => {
    const timer = env.setTimer(REST_MS_MAX, () => resolve(false), true);
    void drained().then(() => {
      timer.cancel();
      resolve(true);
    });
  });
}
