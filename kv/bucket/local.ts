/**
 * Partitions of buckets that run on this thread: callers here reach their proposers by a plain call instead of a
 * message. By scheduler, since several nodes may live in one thread, also without names.
 */
import type { Scheduler } from '../../runtime/internal.ts';
import { partitionOf } from '../cluster/partitions.ts';
import type { Key } from '../paxos/messages.ts';
import type { Partition } from './partition.ts';

interface Here {
  readonly partitions: number;
  readonly shared: (Partition | undefined)[];
}

const here: WeakMap<Scheduler, Map<string, Here>> = new WeakMap();

export function keepLocal(at: Scheduler, shared: Partition): void {
  const { bucket, partition, partitions } = shared;
  let buckets = here.get(at);
  if (buckets === undefined) here.set(at, (buckets = new Map()));
  let known = buckets.get(bucket);
  if (known?.partitions !== partitions) buckets.set(bucket, (known = { partitions, shared: [] }));
  known.shared[partition] = shared;
}

export function dropLocal(at: Scheduler, shared: Partition): void {
  const buckets = here.get(at);
  const known = buckets?.get(shared.bucket);
  if (known?.shared[shared.partition] !== shared) return;
  known.shared[shared.partition] = undefined;
  if (known.shared.every((one) => one === undefined)) buckets?.delete(shared.bucket);
}

/** The partition of a bucket that has a key, if it runs on this thread. */
export function localOf(at: Scheduler, bucket: string, key: Key): Partition | undefined {
  const known = here.get(at)?.get(bucket);
  return known?.shared[partitionOf(key, known.partitions)];
}

export function localBucket(at: Scheduler, bucket: string, partition = 0): Partition | undefined {
  return here.get(at)?.get(bucket)?.shared[partition];
}
