/**
 * Waits for the previous incarnation of a node to release its port and its EPMD name. After a kill, that can take
 * seconds under load. A port or name that is still in use after the wait is an error.
 */
import { sleep, type Env } from '../env.ts';
import { hasCode } from '../errors.ts';

const PATIENCE_MS = 5_000;
const AGAIN_MS = 100;

/** Makes the attempt until it gives something that is not `isTaken`, or for some seconds; gives what it gave last. */
export async function outliveFormer<T>(
  env: Env,
  attempt: () => Promise<T>,
  isTaken: (result: T) => boolean,
): Promise<T> {
  const giveUpAt = env.now() + PATIENCE_MS;
  for (;;) {
    const result = await attempt();
    if (!isTaken(result) || env.now() >= giveUpAt) return result;
    await sleep(env, AGAIN_MS);
  }
}

/** As the function itself, which may reject with `port_in_use`: that is tried again too. */
export async function listenAfterFormer<T>(env: Env, listen: () => Promise<T>): Promise<T> {
  const attempt = (): Promise<{ listener: T } | { error: unknown }> =>
    listen().then(
      (listener) => ({ listener }),
      (error: unknown) => ({ error }),
    );
  const result = await outliveFormer(env, attempt, (one) => 'error' in one && hasCode(one.error, 'port_in_use'));
  if ('error' in result) throw result.error;
  return result.listener;
}
