/** The contract of `Registers`. Every backend runs it with `describeContract`. */
import { describe, it } from 'node:test';
import { CHANGE_CHECKS } from './contract/changes.ts';
import { HINT_CHECKS } from './contract/hints.ts';
import { PAGE_CHECKS } from './contract/pages.ts';
import { READ_CHECKS } from './contract/reads.ts';
import type { Check } from './contract/store.ts';
import { SWAP_CHECKS } from './contract/swaps.ts';

export type { Check, Store } from './contract/store.ts';

/** Creates a store, runs the check on it, and removes the store. */
export type WithStore = (check: Check) => Promise<void>;

export const CONTRACT: Readonly<Record<string, Check>> = {
  ...READ_CHECKS,
  ...SWAP_CHECKS,
  ...CHANGE_CHECKS,
  ...PAGE_CHECKS,
  ...HINT_CHECKS,
};

export function describeContract(backend: string, withStore: WithStore): void {
  describe(backend, () => {
    for (const [name, check] of Object.entries(CONTRACT)) it(name, () => withStore(check));
  });
}
