/**
 * What the cluster's process tells a bucket's processes, and what they tell it. These messages stay on the node.
 */
import type { Config, Member, NodeName } from '../paxos/messages.ts';
import { sameMember } from '../paxos/quorum.ts';
import type { StoreLogCode } from '../server/cast.ts';

/** The bucket as the cluster's process sees it now; sent to every subscriber whenever it changes. */
export interface BucketView {
  readonly bucket: string;
  /** This node's bucket boot; null while the bucket does not run here. */
  readonly me: Member | null;
  /** Decided configurations, oldest first. */
  readonly configs: readonly Config[];
  /** Boots that are connected now, each as its own node told, this node's among them. */
  readonly present: readonly Member[];
  /**
   * This boot must be given up for a new one: it was `removed`, or came too late to merge, and nobody needs its state
   * any more; or its merge is `hopeless` and, unless it holds something already, it only blocks the others.
   */
  readonly renew: 'removed' | 'hopeless' | null;
  /** This node's member votes, or the node has no vote and will not get one. */
  readonly isSettled: boolean;
  /** In words: what the bucket waits for; null when it works, and all its members vote. */
  readonly waits: string | null;
  /** The members are no nodes: a proposer speaks for them. */
  readonly isForeign?: true;
}

/** Casts to the cluster's process. */
export type ClusterCast =
  /** The bucket's acceptor votes in that epoch (0: it does not). */
  | {
      readonly kind: 'bucketActive';
      readonly bucket: string;
      readonly boot: number;
      readonly epoch: number;
      /** How much of what it has to take over before it votes it has, in percent. */
      readonly merged: number;
      /** Why the disk keeps it from voting. */
      readonly trouble?: string;
    }
  /** What is on the disk of that boot counts no more. */
  | { readonly kind: 'bootGivenUp'; readonly bucket: string; readonly boot: number }
  /** A bucket heard of a decided configuration on its own. */
  | { readonly kind: 'learned'; readonly bucket: string; readonly config: Config }
  /** The request that was made with this token is not wanted any more. */
  | { readonly kind: 'withdraw'; readonly token: string }
  /** Nodes that there may be now. */
  | { readonly kind: 'discovered'; readonly names: readonly NodeName[]; readonly failure: string | null }
  /** For the log of this node. */
  | { readonly kind: 'said'; readonly code: StoreLogCode; readonly text: string }
  /** The same for what may come very often, such as a message that cannot be read: it is logged sparingly. */
  | { readonly kind: 'trouble'; readonly code: StoreLogCode; readonly text: string };

export function acceptorName(bucket: string): string {
  return `${bucket}.Acceptor`;
}

export function proposerName(bucket: string): string {
  return `${bucket}.Proposer`;
}

export function learnerName(bucket: string): string {
  return `${bucket}.Learner`;
}

/** The process that holds the writer lock on the bucket's files. */
export function writerName(bucket: string): string {
  return `${bucket}.Writer`;
}

/** The process that makes callers wait for a bucket, instead of failing, while the system thread restarts. */
export function standInName(bucket: string): string {
  return `${bucket}.StandIn`;
}

export function isPresent(view: BucketView, name: NodeName): boolean {
  return view.present.some((member) => member.name === name);
}

/** The members whose very incarnation is connected, as bits. */
export function maskOf(config: Config, view: BucketView): number {
  let mask = 0;
  for (const [place, member] of config.members.entries()) {
    if (view.present.some((p) => sameMember(p, member))) mask |= 1 << place;
  }
  return mask;
}

export interface ViewCast {
  readonly kind: 'view';
  readonly view: BucketView;
}
