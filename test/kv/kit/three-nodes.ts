/** Three nodes in one thread, for all tests of a file. */
import { after, before } from 'node:test';
import { unregisterLocalBucket, registerLocalBucket, localBucket } from '../../../kv/bucket/context.ts';
import type { Quorate, QuorateOptions } from '../../../kv/index.ts';
import type { Self } from '../../../runtime/index.ts';
import { InsideCluster } from './cluster-inside.ts';

export class ThreeNodes extends InsideCluster {
  readonly nodes: [Quorate, Quorate, Quorate] = [] as unknown as [Quorate, Quorate, Quorate];
  #keys = 0;

  constructor(options: Partial<QuorateOptions> = {}) {
    super();
    before(async () => void this.nodes.push(...(await this.startSettledWith(options, 1, 2, 3))));
    after(() => this.end());
  }

  /** In a process of node 1, 2 or 3 that traps exits. */
  readonly on = <T>(number: number, fn: (self: Self) => Promise<T>): Promise<T> =>
    (this.nodes[number - 1] as Quorate).node.run(fn, { trapExit: true });

  /** Runs `fn`; `elsewhere`: as on a thread that does not run the bucket, the way by a plain call is hidden. */
  readonly going = async <T>(way: 'here' | 'elsewhere', fn: () => Promise<T>): Promise<T> => {
    if (way === 'here') return fn();
    const hidden = this.nodes.flatMap(({ node: { scheduler } }) => {
      const bucket = localBucket(scheduler, 'PaxosKV');
      return bucket === undefined ? [] : [[scheduler, bucket] as const]; // its proposer was killed just now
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
