/** Repeats an operation on registers while the backend is unavailable. */
import { onAbort, type Scheduler } from '../../runtime/internal.ts';
import { aborted, StoreError } from '../errors.ts';
import { pause } from '../waiting.ts';
import { isServiceExpected } from './lock-server/client.ts';

const TRANSIENT_CODES: readonly string[] = ['no_quorum', 'unknown', 'timeout', 'overloaded', 'stopped', 'no_bucket'];
const RETRY_MS = 100;

export function isTransient(error: unknown): error is StoreError {
  return error instanceof StoreError && TRANSIENT_CODES.includes(error.code);
}

/**
 * Calls `attempt` until it succeeds, the node stops or the signal aborts. The operation must be idempotent.
 * `isUncertain` tells it that an earlier attempt may have taken effect, or may still do so.
 */
export function retryUntilAvailable<T>(
  at: Scheduler,
  signal: AbortSignal | undefined,
  attempt: (isUncertain: boolean) => Promise<T>,
): Promise<T> {
  const retry = async (): Promise<T> => {
    let uncertain: StoreError | null = null;
    while (signal?.aborted !== true) {
      try {
        return await attempt(uncertain !== null);
      } catch (error) {
        if (!isTransient(error)) throw error;
        if (error.outcome === 'unknown') uncertain = error;
        if (!isServiceExpected(at)) throw uncertain ?? error;
      }
      await pause(at.env, RETRY_MS * (1 + at.env.random()), signal);
    }
    throw aborted(uncertain === null ? 'not-applied' : 'unknown');
  };
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => reject(aborted('unknown')));
    void retry().then(resolve, reject).finally(unlisten);
  });
}

/** Rethrows everything except errors of the store, for work that other nodes finish if this node cannot. */
export function ignoreStoreError(error: unknown): void {
  if (!(error instanceof StoreError)) throw error;
}
