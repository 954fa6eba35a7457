/** A child that holds its supervisor until a function has resolved: the siblings after it start only then. */
import { nameAtom } from '../../runtime/internal.ts';
import type { ChildSpec } from '../../supervisors/index.ts';

const IGNORE = nameAtom('ignore');
let count = 0;

export const PauseUntil: {
  /**
   * `fn` runs in the supervisor's process; when it rejects the supervisor does not start. The id is another one for
   * each.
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
