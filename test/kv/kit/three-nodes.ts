/** Three nodes in one thread that all tests of a file share. */
import { after, before } from 'node:test';
import { unregisterLocalBucket, registerLocalBucket, localBucket } from '../../../kv/bucket/context.ts';
import type { Quorate, QuorateOptions } from '../../../kv/index.ts';
import type { Self } from '../../../runtime/index.ts';
import { InProcessCluster } from './in-process-cluster.ts';

export class ThreeNodes extends InProcessCluster {
  readonly nodes: [Quorate, Quorate, Quorate] = [] as unknown as [Quorate, Quorate, Quorate];
  #keys = 0;

  constructor(options: Partial<QuorateOptions> = {}) {
    super();
    before(async () => void this.nodes.push(...(await this.startSettledWith(options, 1, 2, 3))));
    after(() => this.end());
  }

  /** Runs `fn` in a process on node 1, 2 or 3. The process traps exits. */
  readonly on = <T>(number: number, fn: (self: Self) => Promise<T>): Promise<T> =>
    (this.nodes[number - 1] as Quorate).node.run(fn, { trapExit: true });

  /**
   * Runs `fn`. With `elsewhere`, the local buckets are hidden meanwhile, so operations use messages as they do on a
   * thread that does not run the bucket.
   */
  readonly withPath = async <T>(way: 'here' | 'elsewhere', fn: () => Promise<T>): Promise<T> => {
    if (way === 'here') return fn();
    const hidden = this.nodes.flatMap(({ node: { scheduler } }) => {
      const bucket = localBucket(scheduler, 'PaxosKV');
      // The bucket is missing if its proposer was just killed.
      return bucket === undefined ? [] : [[scheduler, bucket] as const];
    });
    for (const bucket of hidden) unregisterLocalBucket(...bucket);
    try {
      return await fn();
    } finally {
      for (const bucket of hidden) registerLocalBucket(...bucket);
    }
  };

  readonly newKey = (): string => `key ${(this.#keys += 1)}`;
}
