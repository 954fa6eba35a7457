/**
 * Waits for the previous incarnation of a node to release its port and its EPMD name. After a kill, that can take
 * seconds under load. A port or name that is still in use after the wait is an error.
 */
import { sleep, type Env } from '../env.ts';
import { hasCode } from '../errors.ts';

const RELEASE_TIMEOUT_MS = 5_000;
const RETRY_MS = 100;

/** Repeats `attempt` while its result `isTaken`, for up to 5 seconds. Returns the last result. */
export async function retryWhileTaken<T>(
  env: Env,
  attempt: () => Promise<T>,
  isTaken: (result: T) => boolean,
): Promise<T> {
  const deadlineMs = env.now() + RELEASE_TIMEOUT_MS;
  for (;;) {
    const result = await attempt();
    if (!isTaken(result) || env.now() >= deadlineMs) return result;
    await sleep(env, RETRY_MS);
  }
}

/** Calls `listen`, and retries for up to 5 seconds while it rejects with `port_in_use`. */
export async function listenWhenFree<T>(env: Env, listen: () => Promise<T>): Promise<T> {
  const attempt = (): Promise<{ listener: T } | { error: unknown }> =>
    listen().then(
      (listener) => ({ listener }),
      (error: unknown) => ({ error }),
    );
  const result = await retryWhileTaken(env, attempt, (one) => 'error' in one && hasCode(one.error, 'port_in_use'));
  if ('error' in result) throw result.error;
  return result.listener;
}
