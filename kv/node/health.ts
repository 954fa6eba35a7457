/**
 * The answers to an orchestrator's probes. Liveness never depends on the quorum: restarting nodes does not bring a
 * quorum back, and it would empty a memory cluster.
 */
import type { LocalNode } from '../../runtime/index.ts';
import { membersIn, type ClusterStatus } from '../membership/status.ts';
import { unhostedTypesAt } from '../actors/client/unhosted.ts';
import { actorMetricsAt, pausedTypesAt } from '../actors/hosting/host.ts';
import { proposerName } from '../bucket/names.ts';
import type { BucketSpec } from './cluster-tree.ts';
import { healthReason, type HealthReason } from './log-messages.ts';

/** The result of `Quorate.health()`, and the body of the responses to `/live`, `/started` and `/ready`. */
export interface Health {
  /** False if the store has exited, or its thread has been unresponsive for 30 s. The node should be restarted then. */
  readonly live: boolean;
  /** The node has been ready at least once. */
  readonly started: boolean;
  /**
   * Requests can be sent to this node: a quorum answers, and the node is not catching up. It first becomes true only
   * when no membership change is in progress, so that the next node can be deployed. It stays true for the first three
   * seconds of a state transfer.
   */
  readonly ready: boolean;
  /** What the node is waiting for, as `{ code, message, ...fields }`. It is empty when the node is healthy. */
  readonly waits: readonly HealthReason[];
  /** In Postgres and Redis mode, whether each connected instance is linked directly or through the database. */
  readonly links?: NonNullable<ClusterStatus['links']>;
}

export const STARTING: Health = {
  live: true,
  started: false,
  ready: false,
  waits: [healthReason({ code: 'node_starting' })],
};

/** The handover of a vote takes less time than this. Requests wait for it, so the nodes stay in the load balancer. */
const HANDOVER_GRACE_MS = 3000;

/** Returns the time until which the node counts as serving, given the previous result. Infinity means no limit. */
export function servingUntil(
  status: ClusterStatus,
  specs: readonly BucketSpec[],
  previousMs: number,
  nowMs: number,
): number {
  const { node, hasQuorum, configuration, buckets, conditions } = status;
  if (!hasQuorum || conditions.some(({ code }) => code === 'restore_incomplete')) return -Infinity;
  const isServed = ({ bucket }: BucketSpec): boolean => buckets.some((one) => one.bucket === bucket && one.hasQuorum);
  const catchingUp = membersIn(configuration, 'catching_up');
  if (specs.every(isServed) && !catchingUp.includes(node)) return Infinity;
  return catchingUp.length > 0 ? Math.min(previousMs, nowMs + HANDOVER_GRACE_MS) : -Infinity;
}

/** Reports those of the node's own buckets that are restarting. */
export function explainRestarting(node: LocalNode, buckets: readonly BucketSpec[]): HealthReason[] {
  return buckets
    .filter(({ bucket }) => node.whereis(proposerName(bucket)) === undefined)
    .map(({ bucket }) => healthReason({ code: 'bucket_restarting', bucket }));
}

/** The node stays ready, because no other instance would do better. */
export function explainWaitingActors({ scheduler }: LocalNode): HealthReason[] {
  return [
    ...actorMetricsAt(scheduler)
      .filter(({ blockedActors }) => blockedActors > 0)
      .map(({ type, blockedActors: count }) => healthReason({ code: 'actors_blocked', type, count })),
    ...pausedTypesAt(scheduler).map((type) => healthReason({ code: 'actors_paused', type })),
    ...unhostedTypesAt(scheduler).map((type) => healthReason({ code: 'actors_unhosted', type })),
  ];
}
