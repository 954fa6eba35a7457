/**
 * The buckets that run on this thread. Callers on the same thread reach the proposer with a function call instead of a
 * message. The table is per scheduler because several nodes can share a thread.
 */
import type { Scheduler } from '../../runtime/internal.ts';
import type { BucketContext } from './context.ts';

const here: WeakMap<Scheduler, Map<string, BucketContext>> = new WeakMap();

export function keepLocal(at: Scheduler, shared: BucketContext): void {
  let buckets = here.get(at);
  if (buckets === undefined) here.set(at, (buckets = new Map()));
  buckets.set(shared.bucket, shared);
}

export function dropLocal(at: Scheduler, shared: BucketContext): void {
  if (localBucket(at, shared.bucket) === shared) here.get(at)?.delete(shared.bucket);
}

export function localBucket(at: Scheduler, bucket: string): BucketContext | undefined {
  return here.get(at)?.get(bucket);
}
