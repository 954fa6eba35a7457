/**
 * An ephemeral bucket loses its keys when it has stopped on all nodes. Its table is stored like any other, because a
 * member must not forget a table by itself (PROTOCOL.md, 7.7). Instead, a starting bucket serves only once it knows
 * that the keys are still valid, or has had them deleted by a `destroy` step.
 */
import { destroyedEpoch } from '../storage/hard-state.ts';
import type { NodeStatus } from './messages.ts';
import { areAllInformed } from './peers.ts';
import type { Roster } from './roster.ts';
import { rosterOf, type State } from './state.ts';

export function addBucket(state: State, name: string, isEphemeral: boolean | null): void {
  const mayBeEphemeral = isEphemeral ?? state.hard.storage === 'memory';
  if (mayBeEphemeral) state.question += 1;
  state.buckets.set(name, { isEphemeral, isServing: !mayBeEphemeral, epoch: null });
}

/** Lets starting buckets serve as soon as they may. */
export function admitBuckets(state: State): void {
  const roster = rosterOf(state);
  if (roster === null || !areAllInformed(state)) return;
  for (const [name, bucket] of state.buckets) {
    if (bucket.isServing) continue;
    if (roster.electorate.length >= roster.quorum) bucket.epoch ??= roster.config.epoch;
    const wasDestroyed = destroyedEpoch(roster.config, name) > (bucket.epoch ?? Infinity);
    const isEmpty = roster.voters.filter(({ tables }) => !tables.includes(name)).length >= roster.quorum;
    // A memory node's default must not delete what the members keep on disk.
    const isDurable = bucket.isEphemeral === null && roster.config.storage === 'disk';
    bucket.isServing = isDurable || wasDestroyed || isEmpty || nodesServing(roster, name).length > 0;
  }
}

/**
 * Returns a starting bucket that is known to have stopped on all nodes. That cannot be known while a member is missing.
 */
export function expiredBucket(state: State): string | null {
  const roster = rosterOf(state);
  if (roster === null || roster.membersThatAre('missing').length > 0 || !areAllInformed(state)) return null;
  // A member in an older epoch may still report keys that another node has just had deleted.
  if (roster.electorate.some(({ epoch }) => epoch !== roster.config.epoch)) return null;
  for (const [name, { isServing, epoch }] of state.buckets) if (!isServing && epoch !== null) return name;
  return null;
}

export function nodesServing({ nodes }: Roster, bucket: string): NodeStatus[] {
  return nodes.filter(({ buckets }) => buckets.includes(bucket));
}
