/**
 * The buckets of a node whose members are other servers. They run on the thread that called `startQuorate`, where the
 * clients of those servers are; other threads ask them there.
 */
import type { Env, LocalNode, Pid, Self } from '../../runtime/index.ts';
import { runProcess } from '../../runtime/internal.ts';
import { StartError } from '../../supervisors/index.ts';
import { Bucket } from '../bucket/bucket.ts';
import { localBucket } from '../bucket/local.ts';
import type { NodeBucket } from './quorate-options.ts';
import { healthReason, type HealthReason } from './log-messages.ts';

/** Their supervisors. Rejects with `redis_settings`, and as `Bucket.startLink`. */
export function startForeign(node: LocalNode, buckets: readonly NodeBucket[], env: Env | undefined): Promise<Pid[]> {
  const more = env === undefined ? {} : { env };
  // each from a process of its own, which ends with that
  const start = async (self: Self, one: NodeBucket): Promise<Pid> => {
    self.trapExit(true);
    try {
      const pid = await Bucket.startLink({ ...one, ...more }, { self });
      self.unlink(pid);
      return pid;
    } catch (error) {
      throw error instanceof StartError ? (error.cause ?? error) : error;
    }
  };
  return Promise.all(buckets.map((one) => runProcess(node.scheduler, (self) => start(self, one))));
}

/** A reason for each bucket that has no quorum of its servers. */
export function explainForeign({ scheduler }: LocalNode, buckets: readonly NodeBucket[]): readonly HealthReason[] {
  return buckets.flatMap(({ bucket }) => {
    const { proposer, foreign } = localBucket(scheduler, bucket) ?? {};
    if (proposer?.hasQuorum() === true) return [];
    return healthReason({ code: 'redis_unavailable', bucket, waitsFor: foreign?.waits ?? null });
  });
}
