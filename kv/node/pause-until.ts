/** A child spec that delays the start of the following children until a function has resolved. */
import { nameAtom } from '../../runtime/internal.ts';
import type { ChildSpec } from '../../supervisors/index.ts';

const IGNORE = nameAtom('ignore');
let count = 0;

/** Delays the start of a supervisor's later children until a condition holds. It follows `PauseUntil` of PaxosKV. */
export const PauseUntil: {
  /**
   * Returns a child spec that calls `fn` in the supervisor's process and waits for its result, without a timeout. It
   * starts no process. If `fn` throws or rejects, the supervisor fails to start. By default, each spec gets a unique
   * `id`.
   *
   * ```ts
   * const children = [Bucket.childSpec({ bucket: 'Mine' }), PauseUntil.childSpec(() => waitForBucket('Mine')), worker];
   * ```
   */
  childSpec(fn: () => unknown, id?: unknown): ChildSpec;
} = {
  childSpec(fn, id = `pauseUntil ${++count}`) {
    return {
      id,
      restart: 'temporary',
      start: async () => {
        await fn();
        return IGNORE;
      },
    };
  },
};
