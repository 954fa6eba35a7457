/** A test in a simulated cluster, once or with many seeds, that says how to run again what went wrong. */
import { assertOptions, BadArgumentError } from '../../../runtime/internal.ts';
import { assertWhole, SEED_MAX, type TestClusterOptions } from './options.ts';
import { explained } from './story.ts';
import { TestCluster } from './test-cluster.ts';

const SEEDS_MAX = 1_000_000;

export interface SimulateOptions extends TestClusterOptions {
  /** How many seeds to try, one after the other from `seed` on, each with a cluster of its own; default 1. */
  readonly seeds?: number;
}

/**
 * Runs a test in a cluster of its own, and closes that at the end, however it ends.
 *
 * ```ts
 * await simulate({ nodes: 3, seeds: 50 }, async ({ nodes: [n1, n2] }) => {
 *   await n1.run(() => PaxosKV.put('apple', 1));
 *   assert.deepEqual(await n2.run(() => PaxosKV.get('apple')), { ok: true, value: 1 });
 * });
 * ```
 *
 * Rejects with what the test throws, or a program on a node rejects with nobody to await it, at the first seed that it
 * happens with. The message then ends with the seed, which as `seed` runs the same again, and with what happened.
 */
export async function simulate(options: SimulateOptions, test: (cluster: TestCluster) => unknown): Promise<void> {
  if (typeof test !== 'function')
    throw new BadArgumentError(
      `simulate: takes options, then the test as a function of the cluster, not ${typeof test}`,
    );
  assertOptions(options, 'simulate');
  const { seeds = 1, ...own } = options;
  const { seed: first = 1 } = own;
  assertWhole(seeds, 1, SEEDS_MAX, 'simulate: seeds');
  assertWhole(first, 0, SEED_MAX, 'simulate: seed');
  for (let seed = first; seed < first + seeds; seed++) {
    const cluster = await TestCluster.start({ ...own, seed });
    let story: readonly string[] = [];
    try {
      await test(cluster);
      story = [...cluster.story];
      await cluster.close();
    } catch (error) {
      if (story.length === 0) story = [...cluster.story];
      await cluster.close().catch(() => undefined);
      throw explained(error, seed, story);
    }
  }
}
