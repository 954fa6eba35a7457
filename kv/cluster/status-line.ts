/**
 * The line of the log about how a node sees its cluster: whether its store works, how many are there, who came and who
 * left, and whose the seats are now.
 */
import { list } from './list-names.ts';
import type { ClusterState } from './state.ts';
import { isAnswered, statusOf, type ClusterStatus } from './status.ts';

/** Members that are connected do not vote for a moment at each start, and when a seat changes hands. */
const PASSING_MS = 1000;

export interface Sight {
  readonly status: ClusterStatus;
  /** This node runs its buckets, and a quorum votes in each; those of other nodes alone do not count. */
  readonly works: boolean;
}

export function sightOf(state: ClusterState): Sight {
  const { ownBuckets: own = [] } = state.settings;
  const status = statusOf(state);
  return { status, works: isAnswered(status) && own.every((name) => state.running.has(name)) };
}

export class StatusLog {
  #told: Sight | null = null;
  /** Since when enough are connected, and the store does not work. */
  #stuckSinceMs: number | null = null;
  #first: ClusterStatus | null = null;
  #hasWorked = false;

  /** A node compares its `clusterSize` with the first size it knows, which may be old: again when the store works. */
  missedResize({ status, works }: Sight): [level: 'info' | 'error', text: string] | null {
    if (status.configuration === null) return null;
    const first = (this.#first ??= status);
    if (this.#hasWorked || !works) return null;
    this.#hasWorked = true;
    if (first.sizeDiffers === status.sizeDiffers) return null;
    if (status.sizeDiffers !== undefined) return ['error', status.sizeDiffers];
    return ['info', `the cluster was resized meanwhile: clusterSize ${status.clusterSize} is right, change nothing`];
  }

  /** Null when there is nothing new, or it may pass before anybody could read it. */
  line(now: Sight, nowMs: number): string | null {
    this.#stuckSinceMs = now.status.hasQuorum && !now.works ? (this.#stuckSinceMs ?? nowMs) : null;
    if (this.#stuckSinceMs !== null && nowMs < this.#stuckSinceMs + PASSING_MS) return null;
    const line = now === this.#told ? null : statusLine(this.#told, now);
    this.#told = now;
    return line;
  }
}

function statusLine(before: Sight | null, { status, works }: Sight): string | null {
  const { connected, clusterSize, members } = status;
  const [were, are] = [before === null ? [] : peersOf(before.status), peersOf(status)];
  // the seats that a node finds when it learns of its cluster are no change
  const seated = before?.status.configuration == null ? members : before.status.members;
  const who = [
    ...namesOnlyIn(are, were, 'came'),
    ...namesOnlyIn(were, are, 'left'),
    ...namesOnlyIn(members, seated, 'took a seat'),
    ...namesOnlyIn(seated, members, 'lost a seat'),
  ];
  const hasSameCounts = before?.status.connected === connected && before.status.clusterSize === clusterSize;
  if (hasSameCounts && before.works === works && who.length === 0) return null;
  return (
    `${works && before?.works === false ? 'Quorum reached. ' : ''}[quorum:${works ? 'yes' : 'no'}] [cluster:${connected}/${clusterSize}]` +
    who.join(',')
  );
}

function namesOnlyIn(these: readonly string[], those: readonly string[], did: string): string[] {
  const names = these.filter((name) => !those.includes(name));
  return names.length === 0 ? [] : [` ${list(names)} ${did}`];
}

/** The others that are connected, with a seat or without. */
function peersOf({ node, configuration, clients }: ClusterStatus): readonly string[] {
  const members = configuration?.members.filter(({ state }) => state !== 'missing') ?? [];
  return [...members.map(({ name }) => name), ...clients].filter((name) => name !== node).sort();
}
