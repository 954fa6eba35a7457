/** Writes of a lock's holder, where nobody else writes. */
import { StoreError } from '../errors.ts';

/**
 * Repeats what can be done twice until it is known to be done. Ends at the latest when the lock is lost, with the
 * outcome `unknown` if that of an earlier attempt was.
 */
export async function untilKnown<T>(write: () => Promise<T>): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await write();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      if (error.code === 'unknown') continue;
      if (isFirst || error.outcome !== 'not-applied') throw error;
      throw new StoreError(
        error.code,
        'unknown',
        `one attempt may take effect, and the next failed: ${error.message}`,
        { cause: error, details: error.details },
      );
    }
  }
}
