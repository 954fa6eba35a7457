/**
 * Members of a bucket that have to merge and cannot: of those who hold what was decided before, too few are there,
 * perhaps gone for good. While a quorum votes without such a member nobody needs what it holds: it takes its seat again
 * as a new one, which merges from that quorum.
 */
import type { NodeName } from '../paxos/messages.ts';
import { sourcesOf } from '../paxos/transfer.ts';
import { hasMember } from './config.ts';
import { hasVotingQuorum, isLeaving, ownBoot, presentMembers } from './evidence.ts';
import { chainOf, newestOf } from './record/record.ts';
import type { ClusterEffect, ClusterState, StepContext } from './state.ts';

/** Those who are missing may be back in a moment, which is cheaper than one more configuration. */
const PATIENCE_MS = 5000;

export function noteLate(state: ClusterState, context: StepContext, effects: ClusterEffect[]): void {
  for (const [bucket, here] of state.running) {
    const known = state.late.get(bucket);
    const { boot, merged } = here;
    // one that stops takes no seat again, and a start on a full disk would hold its end up
    if (isLeaving(state, bucket) || !cannotMerge(state, bucket)) state.late.delete(bucket);
    else if (known?.boot !== boot || known.merged !== merged)
      state.late.set(bucket, { boot, since: context.now, merged, isOver: false });
    else if (!known.isOver && context.now - known.since >= PATIENCE_MS) {
      state.late.set(bucket, { ...known, isOver: true });
      effects.push({ kind: 'log', code: 'cluster_info', text: lateText(bucket, state.record.name) });
    }
  }
}

function cannotMerge(state: ClusterState, bucket: string): boolean {
  const me = ownBoot(state, bucket);
  const newest = newestOf(chainOf(state.record, bucket));
  if (me === null || newest === null || newest.prev === null || newest.fresh === true || !hasMember(newest, me))
    return false;
  if (state.running.get(bucket)?.activeIn === newest.epoch || !hasVotingQuorum(state, bucket, newest)) return false;
  const { from, need } = sourcesOf(newest);
  const others = presentMembers(state, bucket, from).filter((m) => m.name !== me.name).length;
  return others < (newest.forced === true ? need - 1 : need);
}

function lateText(bucket: string, name: NodeName): string {
  return `bucket ${bucket}: those from which ${name} would have to merge are gone, and the others vote without it: it begins anew there`;
}
