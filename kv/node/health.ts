/**
 * What an orchestrator asks a node. Being alive is never about the quorum: whoever restarts all nodes because a quorum
 * is missing empties the store.
 */
import type { LocalNode } from '../../runtime/index.ts';
import type { Merging } from '../cluster/merging.ts';
import { proposerName } from '../cluster/messages/view.ts';
import { votersOf, type BucketStatus, type ClusterStatus } from '../cluster/status.ts';
import type { BucketSpec } from './cluster-tree.ts';
import type { StoreKeeper } from './store-keeper.ts';

export interface Health {
  /** The node's part of the store runs or starts, and its thread has not stood still for 30 s. Else restart it. */
  readonly live: boolean;
  /** It was ready once since it started. */
  readonly started: boolean;
  /**
   * A quorum answers, and this node votes if it has a seat: requests can be sent here. For the first time only when no
   * other merges either, so that the next node can be deployed.
   */
  readonly ready: boolean;
  /** In words, what the cluster waits for; empty when all is well. */
  readonly waits: readonly string[];
}

export const STARTING: Health = { live: true, started: false, ready: false, waits: ['the node is starting'] };

/** Has it no seat, while one is about to be free? The next node is not to be deployed before it has taken that. */
function awaitsSeat({ node, clients, configuration }: ClusterStatus): boolean {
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

/** Does this node do all that it is there for in these buckets, and is there enough of the others? */
export function isServing(status: ClusterStatus, names: readonly string[]): boolean {
  const { node, hasQuorum, configuration } = status;
  const buckets = status.buckets.filter(({ bucket }) => names.includes(bucket));
  if (!hasQuorum || configuration === null || buckets.length < names.length) return false;
  const serves = (bucket: BucketStatus): boolean => {
    const voters = votersOf(bucket);
    const hasSeat = [...bucket.members, ...bucket.merging].some(({ name }) => name === node);
    return voters.length >= bucket.quorum && (voters.includes(node) || !hasSeat);
  };
  return configuration.members.every(({ name, state }) => name !== node || state === 'active') && buckets.every(serves);
}

/** Of the node's own buckets, those that are being started again, or stand still in part. */
export function explainSilent(node: LocalNode, buckets: readonly BucketSpec[], store: StoreKeeper): string[] {
  const explain = (bucket: string, partition: number): string | null => {
    const proposer = node.whereis(proposerName(bucket, partition));
    if (proposer !== undefined) return store.explainStuck(bucket, proposer);
    return `bucket ${bucket} does not run on this node, and is being started: if that lasts, see the log`;
  };
  const all = buckets.flatMap(({ bucket, partitions: length = 1 }) =>
    Array.from({ length }, (_, i) => explain(bucket, i)),
  );
  return [...new Set(all)].filter((text) => text !== null);
}
