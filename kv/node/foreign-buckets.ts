/**
 * The buckets of a node whose members are other servers. They run on the thread that called `startQuorate`, where the
 * clients of those servers are; other threads ask them there.
 */
import type { Env } from '../../runtime/env.ts';
import type { LocalNode } from '../../runtime/index.ts';
import type { Self } from '../../runtime/process/self.ts';
import type { Pid } from '../../runtime/term/pid.ts';
import { runProcess } from '../../runtime/process/run.ts';
import { StartError } from '../../supervisors/index.ts';
import { Bucket } from '../bucket/bucket.ts';
import { localBucket } from '../bucket/local.ts';
import type { NodeBucket } from './quorate-options.ts';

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

/** What is awaited, in words, by those that cannot decide anything now. */
export function explainForeign({ scheduler }: LocalNode, buckets: readonly NodeBucket[]): readonly string[] {
  return buckets.flatMap(({ bucket }) => {
    const { proposer, foreign } = localBucket(scheduler, bucket) ?? {};
    const why = foreign?.waits ? `; it waits for ${foreign.waits}` : '';
    return proposer?.hasQuorum() === true ? [] : [`bucket ${bucket}: too few of its Redis servers can be used${why}`];
  });
}
