/** A bucket as its processes on this node have to see it. */
import type { Incarnation } from '../paxos/messages.ts';
import { hasMember, hasRecord } from './config.ts';
import { connectedHellos, hasBucketMerged, isGone, isLeaving, isRemoved, ownBoot } from './evidence.ts';
import { explainUnreachable } from './absent.ts';
import { countCluster, explainBucket, explainCluster } from './words/explain.ts';
import { saidOf } from './messages/hello.ts';
import { ownSeat } from './plan.ts';
import { chainOf, newestOf } from './record/record.ts';
import type { ClusterState } from './state.ts';
import type { BucketView } from './messages/view.ts';

export function viewOf(state: ClusterState, bucket: string): BucketView {
  const { name, id } = state.record;
  const here = state.running.get(bucket);
  const me: Incarnation | null = here === undefined ? null : { name, id, boot: here.boot };
  const present: Incarnation[] = me === null ? [] : [me];
  for (const hello of connectedHellos(state)) {
    const there = saidOf(hello, bucket);
    if (there?.running === true) present.push({ name: hello.name, id: hello.id, boot: there.boot });
  }
  const { configs } = chainOf(state.record, bucket);
  const renew = renewal(state, bucket, me);
  const waits = explainBucket(state, bucket);
  const cause = countCluster(state).hasQuorum ? [] : (explainCluster(state) ?? []);
  return {
    bucket,
    me,
    configs,
    present,
    renew,
    isSettled: isSettled(state, bucket),
    waits: waits === null ? null : [...new Set([waits, cause, explainUnreachable(state)].flat())].join('; '),
  };
}

/**
 * Every member of the cluster that runs a bucket gets a seat in it; only who has none in the cluster, and gets none,
 * stays a client.
 */
function isSettled(state: ClusterState, bucket: string): boolean {
  const own = newestOf(state.record.system);
  const newest = newestOf(chainOf(state.record, bucket));
  if (own === null || newest === null) return false;
  if (!hasRecord(own, state.record)) return ownSeat(state, own) === null;
  const me = ownBoot(state, bucket);
  if (me === null || !hasMember(newest, me)) return isLeaving(state, bucket);
  return state.running.get(bucket)?.activeIn === newest.epoch;
}

/** Why the bucket's boot on this node has to be given up for a new one. */
function renewal(state: ClusterState, bucket: string, me: Incarnation | null): BucketView['renew'] {
  const own = newestOf(state.record.system);
  const newest = newestOf(chainOf(state.record, bucket));
  if (me === null || own === null || newest === null) return null;
  if (isRemoved(state, bucket, me)) {
    // what it holds is for those who merge because of its removal
    return hasBucketMerged(state, own, bucket, newest) && !isLeaving(state, bucket) ? 'removed' : null;
  }
  if (state.late.get(bucket)?.isOver === true) return 'removed';
  const { prev } = newest;
  const isVoting = state.running.get(bucket)?.activeIn === newest.epoch;
  if (prev === null || newest.fresh || newest.forced || !hasMember(newest, me) || isVoting) return null;
  return prev.members.filter((m) => m.name !== me.name && !isGone(state, own, bucket, m)).length < prev.mergeSize
    ? 'hopeless'
    : null;
}
