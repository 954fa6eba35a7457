/**
 * What an orchestrator asks a node. Being alive is never about the quorum: whoever restarts all nodes because a quorum
 * is missing empties the store.
 */
import type { LocalNode } from '../../runtime/index.ts';
import type { Merging } from '../cluster/merging.ts';
import { proposerName } from '../membership/view.ts';
import type { BucketStatus, ClusterStatus, MemberStatus } from '../membership/status.ts';
import type { BucketSpec } from './cluster-tree.ts';
import { healthReason, type HealthReason } from './log-messages.ts';

export interface Health {
  /** The node's part of the store runs or starts, and its thread has not stood still for 30 s. Else restart it. */
  readonly live: boolean;
  /** It was ready once since it started. */
  readonly started: boolean;
  /**
   * A quorum answers, and this node votes if it has a seat: requests can be sent here. For the first time only when no
   * other merges either, so that the next node can be deployed. It stays so for three seconds while seats change.
   */
  readonly ready: boolean;
  /** What the node is waiting for, as `{ code, message, ...fields }`. It is empty when all is well. */
  readonly waits: readonly HealthReason[];
}

export const STARTING: Health = {
  live: true,
  started: false,
  ready: false,
  waits: [healthReason({ code: 'node_starting' })],
};

/** Has it no seat, while one is free or about to be? The next node is not to be deployed before it has taken that. */
function awaitsSeat({ node, clients, configuration, takesSeat }: ClusterStatus): boolean {
  if (takesSeat === true) return true;
  return clients.includes(node) && configuration?.members.some(({ state }) => state === 'missing') === true;
}

/** Of the cluster and of its buckets. */
export function mergingNodes({ configuration, buckets }: ClusterStatus): readonly Omit<Merging, 'merged'>[] {
  const members = configuration?.members.filter(({ state }) => state === 'merging') ?? [];
  return [...members, ...buckets.flatMap(({ merging }) => merging)];
}

/**
 * May the next node go? Not while any merges, be it another one. Who cannot write counts as down: a probe has no
 * timeout, and one full disk must not keep the requests from every node that starts.
 */
export function isSettled(status: ClusterStatus): boolean {
  return !awaitsSeat(status) && mergingNodes(status).every(({ unwritable }) => unwritable === true);
}

type Votes = (member: MemberStatus, merging: readonly Merging[]) => boolean;

const votesNow: Votes = ({ state }) => state === 'active';

const votesSoon: Votes = ({ name, state }, merging) =>
  state === 'active' || (state === 'merging' && !merging.some((one) => one.name === name && one.unwritable === true));

/** Does this node do all that it is there for in these buckets, and is there enough of the others? */
function isServing(status: ClusterStatus, specs: readonly BucketSpec[], votes: Votes): boolean {
  const { node, hasQuorum, configuration } = status;
  const buckets = status.buckets.filter(({ bucket }) => specs.some((spec) => spec.bucket === bucket));
  if (!hasQuorum || configuration === null || buckets.length < specs.length) return false;
  const isOwn = ({ name }: MemberStatus | Merging): boolean => name === node;
  const serves = ({ members, quorum, merging }: BucketStatus): boolean => {
    const voters = members.filter((member) => votes(member, merging));
    return voters.length >= quorum && (voters.some(isOwn) || ![...members, ...merging].some(isOwn));
  };
  return configuration.members.filter(isOwn).every((own) => votes(own, [])) && buckets.every(serves);
}

/**
 * After each change of seats, as when one member restarts, all are `merging` until they have heard of it. Requests just
 * wait for that, and a balancer must not lose all nodes at once. No status tells this from members that are stuck.
 */
const PASSING_MS = 3000;

/** Until when a node counts as serving with this status, when that was `formerMs` before. Infinity: it does serve. */
export function servingUntil(
  status: ClusterStatus,
  specs: readonly BucketSpec[],
  formerMs: number,
  nowMs: number,
): number {
  if (isServing(status, specs, votesNow)) return Infinity;
  return isServing(status, specs, votesSoon) ? Math.min(formerMs, nowMs + PASSING_MS) : -Infinity;
}

/** Reports those of the node's own buckets that are restarting. */
export function explainRestarting(node: LocalNode, buckets: readonly BucketSpec[]): HealthReason[] {
  return buckets
    .filter(({ bucket }) => node.whereis(proposerName(bucket)) === undefined)
    .map(({ bucket }) => healthReason({ code: 'bucket_restarting', bucket }));
}
