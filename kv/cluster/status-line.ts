/**
 * The line of the log about how a node sees its cluster: whether its store works, how many are there, who came and who
 * left.
 */
import { list } from './list-names.ts';
import { isAnswered, type BucketStatus, type ClusterStatus } from './status.ts';

export interface Sight {
  readonly status: ClusterStatus;
  /** What a bucket of this node waits for, with a quorum of nodes, that may never come. */
  readonly stuck: string | null;
  /** Members cut a bucket into different partitions: they are connected, and make no quorum. */
  readonly isAtOdds?: boolean;
}

/** A store that was stuck is so until it answers: the reason may have gone out of sight, with a node that stops. */
export function sightAfter(before: Sight | null, now: Sight): Sight {
  const wasStuck = before !== null && before.status.hasQuorum && !isWorking(before);
  return { ...now, stuck: now.stuck ?? (wasStuck && !isAnswered(now.status) ? 'too few members vote' : null) };
}

/**
 * Null when nothing of it changed since `before` was told. That a store is stuck is no change: while another node stops
 * it may be for a moment, and so it may while connections come up. Why it is, `WaitLog` says when it lasts.
 */
export function statusLine(before: Sight | null, now: Sight): string | null {
  const { connected, clusterSize } = now.status;
  const [were, are] = [before === null ? [] : peersOf(before.status), peersOf(now.status)];
  const came = are.filter((name) => !were.includes(name));
  const left = were.filter((name) => !are.includes(name));
  const [worked, works] = [before !== null && isWorking(before), isWorking(now)];
  const isReached = works && before !== null && !worked;
  const isSame = before !== null && hasQuorum(before) === hasQuorum(now) && before.status.connected === connected;
  if (isSame && !isReached && came.length + left.length === 0) return null;
  const who = [came.length > 0 ? ` ${list(came)} came` : '', left.length > 0 ? ` ${list(left)} left` : ''];
  return (
    `${isReached ? 'Quorum reached. ' : ''}[quorum:${works ? 'yes' : 'no'}] [cluster:${connected}/${clusterSize}]` +
    who.filter(Boolean).join(',')
  );
}

function isWorking(sight: Sight): boolean {
  return hasQuorum(sight) && sight.stuck === null;
}

function hasQuorum({ status, isAtOdds = false }: Sight): boolean {
  return status.hasQuorum && !isAtOdds && !status.buckets.some(lacksDisks);
}

/** Members that cannot write are as good as down. */
function lacksDisks({ members, merging, quorum }: BucketStatus): boolean {
  const unwritable = merging.filter((one) => one.unwritable === true).map(({ name }) => name);
  const others = members.filter(({ name, state }) => state !== 'missing' && !unwritable.includes(name));
  return unwritable.length > 0 && others.length < quorum;
}

/** The others that are connected, with a seat or without. */
function peersOf({ node, configuration, clients }: ClusterStatus): readonly string[] {
  const members = configuration?.members.filter(({ state }) => state !== 'missing') ?? [];
  return [...members.map(({ name }) => name), ...clients].filter((name) => name !== node).sort();
}
