/** Decides when a node logs its quorum and the members that it sees. The texts are in kv/node/log-messages.ts. */
import type { EventOf } from '../../runtime/internal.ts';
import type { StoreLogCode } from '../server/cast.ts';
import type { ClusterState } from './state.ts';
import { explainStuck, isAnswered, membersIn, peersOf, statusOf, type ClusterStatus } from './status.ts';
import { STARTUP_MS } from './words/wait-log.ts';

/** Members that are connected do not vote for a moment at each start, and when a seat changes hands. */
const PASSING_MS = 1000;

export interface QuorumFields {
  readonly hasQuorum: boolean;
  readonly connected: number;
  readonly clusterSize: number;
  /** These four lists are changes since the previous line. */
  readonly joined: readonly string[];
  readonly left: readonly string[];
  readonly promoted: readonly string[];
  readonly demoted: readonly string[];
  /** Why there is no quorum, if no other line says so. */
  readonly causes: readonly string[];
}

export interface ClusterLogFields extends Record<StoreLogCode, { detail: string }> {
  quorum_reached: QuorumFields;
  quorum_lost: QuorumFields;
  cluster_changed: QuorumFields;
  cluster_size_differs: { configuredSize: number; clusterSize: number; detail: string };
  cluster_size_matches: { clusterSize: number };
}

export type ClusterLogEvent = EventOf<ClusterLogFields>;

export interface Sight {
  readonly status: ClusterStatus;
  /** This node runs its buckets, and a quorum votes in each; those of other nodes alone do not count. */
  readonly works: boolean;
  /** The others that are connected, with a seat or without, and before there are seats; not those of commands. */
  readonly peers: readonly string[];
  readonly configuredSize: number;
}

export function sightOf(state: ClusterState): Sight {
  const { ownBuckets: own = [] } = state.settings;
  const status = statusOf(state);
  const works = isAnswered(status) && own.every((name) => state.running.has(name));
  return { status, works, peers: peersOf(state), configuredSize: state.settings.clusterSize };
}

export class StatusLog {
  #told: Sight | null = null;
  /** Since when enough may be connected, and the store does not work. */
  #stuckSinceMs: number | null = null;
  #startupEndsMs: number | null = null;
  #hasWorked = false;
  /** The last comparison of sizes: after how many resets, and what was told. */
  #compared: { readonly resets: number; readonly sizeDiffers: string | undefined } | null = null;

  /**
   * A node compares its `clusterSize` with the first size it knows; as that may be old, again when the store first
   * works; and after a reset by force. The size that a resize makes while it runs is no surprise.
   */
  sizeLine({ status, works, configuredSize }: Sight): ClusterLogEvent | null {
    if (status.configuration === null) return null;
    const [before, { sizeDiffers, clusterSize }, resets] = [this.#compared, status, status.resets.length];
    if (before?.resets === resets && (this.#hasWorked || !works)) return null;
    this.#hasWorked ||= works;
    this.#compared = { resets, sizeDiffers };
    if (sizeDiffers === before?.sizeDiffers) return null;
    if (sizeDiffers === undefined) return { code: 'cluster_size_matches', clusterSize };
    return { code: 'cluster_size_differs', configuredSize, clusterSize, detail: sizeDiffers };
  }

  /** Null when there is nothing new, or it may pass before anybody could read it. */
  line(now: Sight, nowMs: number): ClusterLogEvent | null {
    this.#startupEndsMs ??= nowMs + STARTUP_MS;
    if (nowMs < this.#startupEndsMs && isStartupStep(this.#told, now)) return null;
    const { hasQuorum, configuration } = now.status;
    const mayRecover = configuration === null ? now.peers.length > 0 : hasQuorum;
    const mayPass = isAdmittingVoter(this.#told, now) || (!now.works && mayRecover);
    this.#stuckSinceMs = mayPass ? (this.#stuckSinceMs ?? nowMs) : null;
    if (this.#stuckSinceMs !== null && nowMs < this.#stuckSinceMs + PASSING_MS) return null;
    const line = now === this.#told ? null : statusLine(this.#told, now);
    this.#told = now;
    return line;
  }
}

/** The node still waits for its first quorum, or for a new peer to get its vote, and no peer has left. */
function isStartupStep(before: Sight | null, now: Sight): boolean {
  if (before === null) return !now.works;
  return isAdmittingVoter(before, now) || (!now.works && onlyIn(before.peers, now.peers).length === 0);
}

/** A peer has just connected while a vote is free. One line can report both its arrival and its vote. */
function isAdmittingVoter(before: Sight | null, { status, works, peers }: Sight): boolean {
  if (before?.works !== true || !works || onlyIn(before.peers, peers).length > 0) return false;
  return status.connected < status.clusterSize && onlyIn(status.clients, before.peers).length > 0;
}

function statusLine(before: Sight | null, { status, works, peers }: Sight): ClusterLogEvent | null {
  const { connected, clusterSize } = status;
  const were = before?.peers ?? [];
  const changes = { joined: onlyIn(peers, were), left: onlyIn(were, peers), ...voteChanges(before?.status, status) };
  const hasSameCounts = before?.status.connected === connected && before.status.clusterSize === clusterSize;
  if (hasSameCounts && before.works === works && Object.values(changes).flat().length === 0) return null;
  // of a bucket that was stopped here no other line speaks
  const causes = !works && status.waits.length === 0 ? explainStuck(status) : [];
  const fields = { hasQuorum: works, connected, clusterSize, ...changes, causes };
  if (works === (before?.works ?? false)) return { code: 'cluster_changed', ...fields };
  return { code: works ? 'quorum_reached' : 'quorum_lost', ...fields };
}

function voteChanges(
  before: ClusterStatus | undefined,
  now: ClusterStatus,
): Pick<QuorumFields, 'promoted' | 'demoted'> {
  if (before === undefined) return { promoted: [], demoted: [] };
  // The first configuration is no change, except for an initial member that was counted and got no vote.
  if (before.configuration === null)
    return { promoted: [], demoted: now.connected < before.connected ? now.clients : [] };
  const seated = membersIn(now.configuration, 'active', 'merging');
  const again = membersIn(before.configuration, 'restarted').filter((name) => seated.includes(name));
  const kept = onlyIn(before.members, again);
  return { promoted: onlyIn(now.members, kept), demoted: onlyIn(before.members, now.members) };
}

function onlyIn(these: readonly string[], those: readonly string[]): string[] {
  return these.filter((name) => !those.includes(name));
}
