/** Waits until a node is fully in service. A rolling restart waits for this before it stops the next node. */
import { hasCode, type Self } from '../../runtime/index.ts';
import { findScheduler, innerOf, runAs } from '../../runtime/internal.ts';
import { DEFAULT_BUCKET, readWaitOptions, type WaitOptions } from '../bucket/operations/kv-options.ts';
import { RETRY_MS } from '../bucket/operations/run-request.ts';
import { currentScheduler } from '../calls/scheduler.ts';
import { pause } from '../waiting.ts';
import { waitForBucket } from '../bucket/operations/wait-for-bucket.ts';
import { Cluster } from './cluster.ts';
import { nodeStoreError } from './error-messages.ts';

/** The minimum timeout for a bucket that has answered before. Without it, the error would blame that bucket. */
const PROBE_MS = 250;
const TRANSIENT_CODES = ['timeout', 'no_cluster', 'stopped'];

/** The result of `Quorate.ready()`. */
export interface Ready {
  /** Whether this node is a voter. A non-voting node serves requests like any other node. */
  readonly role: 'voter' | 'non-voter';
}

/** Implements `Quorate.ready` in a process of the node that runs `buckets`. Rejects as `waitForBucket` does. */
export async function whenReady(self: Self, buckets: readonly string[], options: WaitOptions): Promise<Ready> {
  // Without `implicitSelf`, the application's first node would be asked instead of this one.
  if (findScheduler() !== innerOf(self).scheduler) return runAs(self, () => whenReady(self, buckets, options));
  const read = readWaitOptions(DEFAULT_BUCKET, options);
  if (!read.ok) throw nodeStoreError('invalid_ready_option', 'not-applied', { path: read.path, why: read.message });
  const { env } = currentScheduler();
  const { signal } = options;
  const deadline = env.now() + read.value.timeoutMs;
  for (let minimumMs = 0; ; minimumMs = PROBE_MS) {
    for (const bucket of buckets) {
      const timeoutMs = Math.max(minimumMs, deadline - env.now());
      await waitForBucket(bucket, signal === undefined ? { timeoutMs } : { timeoutMs, signal });
    }
    // The system thread may be replaced, or be blocked for longer than a call waits.
    const status = await Cluster.status().catch((error: unknown) => {
      if (!TRANSIENT_CODES.some((code) => hasCode(error, code)) || env.now() >= deadline) throw error;
    });
    if (status === undefined) {
      await pause(env, RETRY_MS, signal);
      continue;
    }
    if (status.isSettled) return { role: status.members.includes(status.node) ? 'voter' : 'non-voter' };
    if (env.now() >= deadline) {
      const why = status.waits.join(' ') || 'It is waiting to replace a missing member.';
      throw nodeStoreError('ready_timeout', 'not-applied', { node: status.node, why });
    }
    await pause(env, RETRY_MS, signal);
  }
}
