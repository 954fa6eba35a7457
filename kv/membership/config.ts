/** The steps from one configuration of the cluster to the next (PROTOCOL.md, 7). */
import type { Config, Member, MemberId } from '../paxos/messages.ts';
import { transferQuorum } from '../paxos/transfer.ts';
import type { ClusterConfig, HardState, StorageKind } from '../storage/hard-state.ts';

export type Step =
  /** Gives a vacant vote to a node, or a new vote if `grows` is set. */
  | { readonly kind: 'add'; readonly member: Member; readonly grows: boolean }
  /** Removes a member together with its vote. */
  | { readonly kind: 'remove'; readonly id: MemberId }
  /** The member may replace itself: under a new node name, or after it has lost its tables. */
  | { readonly kind: 'replace'; readonly id: MemberId; readonly member: Member }
  /** Adds or removes one vacant vote. */
  | { readonly kind: 'resize'; readonly by: 1 | -1 }
  /** Sets the goal. A goal that is not above the size is removed. */
  | { readonly kind: 'aim'; readonly goal: number }
  /** Deletes the keys of a bucket on all members. */
  | { readonly kind: 'destroy'; readonly bucket: string }
  /** Continues with empty tables after every member of a memory cluster has restarted. */
  | { readonly kind: 'restart'; readonly members: readonly Member[] };

/** A forced epoch skips this many, so that it is newer than any epoch that the lost members may have decided. */
const FORCED_EPOCHS = 1_000_000;
/** The highest first round, which is the year 2096 in microseconds. It is well below `ROUND_MAX`. */
export const FIRST_ROUND_MAX = 4e15;

export function firstConfig(
  cluster: string,
  size: number,
  members: readonly Member[],
  storage: StorageKind,
): ClusterConfig {
  const start = { epoch: 1, syncEpoch: 1, resetEpoch: 0, firstRound: 0, prev: null };
  return { ...start, cluster, size, members, storage, destroyed: [] };
}

export function nextConfig(prev: ClusterConfig, step: Step): ClusterConfig {
  const epoch = prev.epoch + 1;
  const { goal = 0, ...rest } = { ...prev, epoch, prev: withoutHistory(prev), ...changesOf(prev, step, epoch) };
  const next = goal > rest.size ? { ...rest, goal } : rest;
  // If fewer sources suffice from now on, the values that older epochs chose need more copies (7.6).
  return transferQuorum(next) < transferQuorum(prev) ? { ...next, syncEpoch: epoch } : next;
}

function changesOf({ size, members, destroyed }: ClusterConfig, step: Step, epoch: number): Partial<ClusterConfig> {
  switch (step.kind) {
    case 'add':
      return { size: step.grows ? size + 1 : size, members: [...members, step.member] };
    case 'remove':
      return { size: size - 1, members: members.filter(({ id }) => id !== step.id) };
    case 'replace':
      return { members: members.map((member) => (member.id === step.id ? step.member : member)) };
    case 'resize':
      return { size: size + step.by };
    case 'aim':
      return { goal: step.goal };
    case 'destroy':
      return {
        destroyed: [...destroyed.filter(({ bucket }) => bucket !== step.bucket), { bucket: step.bucket, epoch }],
      };
    case 'restart':
      return { members: step.members, syncEpoch: epoch, resetEpoch: epoch };
  }
}

/**
 * The result of `force-reset`, which one node adopts without a vote. `random` is in [0, 1). It orders two resets that
 * were made independently: the higher epoch wins.
 */
export function forcedConfig(
  { goal: _, ...prev }: ClusterConfig,
  members: readonly Member[],
  random: number,
): ClusterConfig {
  const epoch = (Math.floor(prev.epoch / FORCED_EPOCHS) + 1) * FORCED_EPOCHS + Math.floor((random * FORCED_EPOCHS) / 2);
  const size = Math.min(prev.size, 2 * members.length - 1);
  return { ...prev, epoch, size, members, syncEpoch: epoch, resetEpoch: epoch, prev: withoutHistory(prev) };
}

/**
 * A memory cluster becomes a disk cluster once all of its members use a disk. Otherwise a memory node could still take
 * a vote, or treat a bucket as ephemeral, and so lose keys that were acknowledged as durable.
 */
export function withStorageOf(
  config: ClusterConfig,
  nodes: readonly Pick<HardState, 'id' | 'storage'>[],
): ClusterConfig {
  const usesDisk = ({ id }: Member): boolean => nodes.some((node) => node.id === id && node.storage === 'disk');
  return config.members.every(usesDisk) ? { ...config, storage: 'disk' } : config;
}

/**
 * Sets the first round of a configuration that starts without the earlier data. The versions of that data are unknown,
 * so new versions continue from the system time (7.11).
 */
export function withFirstRound<T extends Config>(config: T, systemMs: number): T {
  return { ...config, firstRound: Math.max(config.firstRound, Math.min(Math.floor(systemMs) * 1000, FIRST_ROUND_MAX)) };
}

/** Whether an operator has forced a configuration between these two. */
export function isForced(earlier: Config, later: Config): boolean {
  return Math.floor(earlier.epoch / FORCED_EPOCHS) < Math.floor(later.epoch / FORCED_EPOCHS);
}

function withoutHistory({ cluster, epoch, size, members, syncEpoch, resetEpoch, firstRound }: Config): Config {
  return { cluster, epoch, size, members, syncEpoch, resetEpoch, firstRound, prev: null };
}
