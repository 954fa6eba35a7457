/**
 * The line of the log about how a node sees its cluster: whether its store works, how many are there, who came and who
 * left, and whose the seats are now.
 */
import { list } from './list-names.ts';
import type { ClusterState } from './state.ts';
import { explainStuck, isAnswered, membersIn, peersOf, statusOf, type ClusterStatus } from './status.ts';

/** Members that are connected do not vote for a moment at each start, and when a seat changes hands. */
const PASSING_MS = 1000;

export interface Sight {
  readonly status: ClusterStatus;
  /** This node runs its buckets, and a quorum votes in each; those of other nodes alone do not count. */
  readonly works: boolean;
  /** The others that are connected, with a seat or without, and before there are seats; not those of commands. */
  readonly peers: readonly string[];
}

export function sightOf(state: ClusterState): Sight {
  const { ownBuckets: own = [] } = state.settings;
  const status = statusOf(state);
  const works = isAnswered(status) && own.every((name) => state.running.has(name));
  return { status, works, peers: peersOf(state) };
}

export class StatusLog {
  #told: Sight | null = null;
  /** Since when enough may be connected, and the store does not work. */
  #stuckSinceMs: number | null = null;
  #hasWorked = false;
  /** The last comparison of sizes: after how many resets, and what was told. */
  #compared: { readonly resets: number; readonly sizeDiffers: string | undefined } | null = null;

  /**
   * A node compares its `clusterSize` with the first size it knows; as that may be old, again when the store first
   * works; and after a reset by force. The size that a resize makes while it runs is no surprise.
   */
  sizeLine({ status, works }: Sight): [level: 'info' | 'error', text: string] | null {
    if (status.configuration === null) return null;
    const [before, { sizeDiffers }, resets] = [this.#compared, status, status.resets.length];
    if (before?.resets === resets && (this.#hasWorked || !works)) return null;
    this.#hasWorked ||= works;
    this.#compared = { resets, sizeDiffers };
    if (sizeDiffers === before?.sizeDiffers) return null;
    if (sizeDiffers !== undefined) return ['error', sizeDiffers];
    return ['info', `the cluster was resized meanwhile: clusterSize ${status.clusterSize} is right, change nothing`];
  }

  /** Null when there is nothing new, or it may pass before anybody could read it. */
  line(now: Sight, nowMs: number): string | null {
    const { hasQuorum, configuration } = now.status;
    const mayPass = !now.works && (configuration === null ? now.peers.length > 0 : hasQuorum);
    this.#stuckSinceMs = mayPass ? (this.#stuckSinceMs ?? nowMs) : null;
    if (this.#stuckSinceMs !== null && nowMs < this.#stuckSinceMs + PASSING_MS) return null;
    const line = now === this.#told ? null : statusLine(this.#told, now);
    this.#told = now;
    return line;
  }
}

function statusLine(before: Sight | null, { status, works, peers }: Sight): string | null {
  const { connected, clusterSize } = status;
  const were = before?.peers ?? [];
  const who = [
    ...namesOnlyIn(peers, were, 'came'),
    ...namesOnlyIn(were, peers, 'left'),
    ...(before === null ? [] : seatChanges(before.status, status)),
  ];
  const hasSameCounts = before?.status.connected === connected && before.status.clusterSize === clusterSize;
  if (hasSameCounts && before.works === works && who.length === 0) return null;
  // of a bucket that was stopped here no other line speaks
  const why = !works && status.waits.length === 0 ? explainStuck(status) : [];
  return (
    `${works && before?.works === false ? 'Quorum reached. ' : ''}[quorum:${works ? 'yes' : 'no'}] [cluster:${connected}/${clusterSize}]` +
    [who.join(','), ...why].join('; ')
  );
}

function seatChanges(before: ClusterStatus, now: ClusterStatus): string[] {
  // the seats that a node finds when it learns of its cluster are no change; but a founder without one was counted
  if (before.configuration === null)
    return now.connected < before.connected ? namesOnlyIn(now.clients, [], 'without a seat so far') : [];
  const seated = membersIn(now.configuration, 'active', 'merging');
  const again = membersIn(before.configuration, 'restarted').filter((name) => seated.includes(name));
  const kept = before.members.filter((name) => !again.includes(name));
  return [...namesOnlyIn(now.members, kept, 'took a seat'), ...namesOnlyIn(before.members, now.members, 'lost a seat')];
}

function namesOnlyIn(these: readonly string[], those: readonly string[], did: string): string[] {
  const names = these.filter((name) => !those.includes(name));
  return names.length === 0 ? [] : [` ${list(names)} ${did}`];
}
