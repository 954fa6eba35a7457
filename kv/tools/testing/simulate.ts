/** Runs a test in a simulated cluster with one or more seeds, and reports how to reproduce a failure. */
import { assertOptions, BadArgumentError } from '../../../runtime/internal.ts';
import { assertWhole, SEED_MAX, type TestClusterOptions } from './options.ts';
import { withEventLog } from './failure-report.ts';
import { TestCluster } from './test-cluster.ts';

const SEEDS_MAX = 1_000_000;

/** The options of `simulate`. */
export interface SimulateOptions extends TestClusterOptions {
  /** The number of consecutive seeds to try, starting at `seed`. Each gets a new cluster. Default: 1. */
  readonly seeds?: number;
}

/**
 * Runs `test` in a new simulated cluster for each seed. The cluster is closed afterwards, even if the test fails.
 *
 * ```ts
 * await simulate({ nodes: 3, seeds: 50 }, async ({ nodes: [n1, n2] }) => {
 *   await n1.run(() => PaxosKV.put('apple', 1));
 *   assert.deepEqual(await n2.run(() => PaxosKV.get('apple')), { ok: true, value: 1 });
 * });
 * ```
 *
 * It stops at the first seed that fails, and rejects with the test's error or with an unhandled rejection from a node.
 * The seed and the last events are appended to the error message. Pass that seed as `seed` to reproduce the failure. It
 * also rejects with the errors of `TestCluster.start`.
 */
export async function simulate(options: SimulateOptions, test: (cluster: TestCluster) => unknown): Promise<void> {
  if (typeof test !== 'function')
    throw new BadArgumentError(`simulate: the second argument must be the test function, not ${typeof test}`);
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
      throw withEventLog(error, seed, story);
    }
  }
}
