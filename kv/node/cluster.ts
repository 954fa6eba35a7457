/** The public API of a node's cluster service: status, events and membership changes. */
import type { EventEmitter } from 'eventemitter3';
import { isTagged, type Pid, type Self } from '../../runtime/index.ts';
import {
  DOWN,
  GEN_CAST,
  innerOf,
  invalidArgument,
  isCleanExit,
  notifyListeners,
  type LogLine,
} from '../../runtime/internal.ts';
import { CallError, type ChildSpec } from '../../supervisors/index.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { noteOutage } from '../errors.ts';
import { changeRedisServers } from './instances/redis-servers.ts';
import { askService, request, type RequestOptions } from '../membership/ask.ts';
import type { ClusterNews } from '../membership/calls.ts';
import { ClusterServer } from '../membership/cluster-server.ts';
import { describeConditions } from '../membership/log-messages.ts';
import { isId } from '../membership/messages.ts';
import { checkClusterOptions, type ClusterOptions } from '../membership/options.ts';
import { isDialable } from '../membership/peer-names.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { VOTERS_MAX } from '../paxos/quorum.ts';
import { asListener, markInternal } from '../servers/processes.ts';
import { CLUSTER } from '../servers/casts.ts';
import { readLeaseMs, startNames } from './coordination.ts';
import { EmbeddedCluster } from './embedded-cluster.ts';
import { nodeError } from './error-messages.ts';
import { healthReason } from './log-messages.ts';

/** How long a supervisor waits for the handover of the vote. */
const SHUTDOWN_MS = 60_000;

/** The events of `Quorate.on`, with the arguments of their listeners. */
export interface ClusterEvents {
  /**
   * The quorum or the number of connected members has changed. The first event may precede your listener, so also read
   * `Quorate.status`.
   */
  quorum: [status: ClusterStatus];
  /** The cluster status of this node has been updated. */
  status: [status: ClusterStatus];
  /** The bucket may have lost keys, by a force reset or because all members of a memory cluster have restarted. */
  dataLost: [bucket: string];
  /** A log line of the node, with the arguments that a `logger` function receives. */
  log: LogLine;
}

export const CLUSTER_EVENTS: Record<keyof ClusterEvents, true> = {
  quorum: true,
  status: true,
  dataLost: true,
  log: true,
};

/**
 * Subscribes to this node's cluster service and emits its updates until `self` exits. It survives restarts of the
 * service.
 */
export async function followCluster(self: Self, events: EventEmitter<ClusterEvents>): Promise<never> {
  markInternal(self);
  let last: ClusterStatus | null = null;
  const onStatus = (status: ClusterStatus): void => {
    const isNew = last === null || last.hasQuorum !== status.hasQuorum || last.connected !== status.connected;
    last = status;
    const causes = status.hasQuorum
      ? []
      : status.conditions.filter(({ code }) => code === 'disk_failed' || code === 'backend_unavailable');
    noteOutage(innerOf(self).scheduler, describeConditions(causes).join(' ') || null);
    asListener(() => notifyListeners(events, 'status', status));
    if (isNew) asListener(() => notifyListeners(events, 'quorum', status));
  };
  const onNews = (news: ClusterNews): void =>
    news.kind === 'status' ? onStatus(news.status) : asListener(() => notifyListeners(events, 'dataLost', news.bucket));
  for (;;) {
    const server = self.whereis(CLUSTER);
    if (server === undefined) {
      await self.receive({ timeoutMs: 50, otherwise: null });
      continue;
    }
    const ref = self.monitor(server);
    const status = await watchCluster(self, server);
    if (status !== null) onStatus(status);
    while (status !== null) {
      const message = await self.receive();
      if (isTagged(message, GEN_CAST, 2)) onNews(message[1] as ClusterNews);
      else if (isTagged(message, DOWN, 5)) {
        // After a crash of the service, the node has no quorum until the restarted service reports one.
        const waits = [healthReason({ code: 'store_down' }).message];
        if (!isCleanExit(message[4])) onStatus({ ...(last ?? status), hasQuorum: false, connected: 1, waits });
        break;
      }
    }
    self.demonitor(ref, { flush: true });
  }
}

/** Subscribes `self` to the service. Resolves to null if the service has exited or does not answer in time. */
async function watchCluster(self: Self, server: Pid): Promise<ClusterStatus | null> {
  try {
    return await ClusterServer.call(server, { kind: 'watchCluster', pid: self.pid }, { self });
  } catch (error) {
    if (error instanceof CallError) return null;
    throw error;
  }
}

async function status(): Promise<ClusterStatus> {
  return askService((self) => ClusterServer.call(CLUSTER, { kind: 'status' }, { self }));
}

/** @throws `badarg` */
function checkNames(operation: string, argument: string, names: unknown): void {
  if (Array.isArray(names) && names.length > VOTERS_MAX)
    throw nodeError('too_many_members', { operation, argument, count: names.length, limit: VOTERS_MAX });
  if (Array.isArray(names) && names.every(isDialable)) return;
  throw invalidArgument(operation, argument, "node names such as 'n1@127.0.0.1'", names);
}

/** @throws `badarg` */
function checkResize(clusterSize: number): void {
  if (Number.isInteger(clusterSize) && clusterSize >= 1 && clusterSize <= VOTERS_MAX) return;
  throw invalidArgument('resizeCluster', 'size', `a whole number from 1 to ${VOTERS_MAX}`, clusterSize);
}

/**
 * Inspects and changes the membership of the cluster, through the cluster service of this node.
 *
 * A voter stores the data and takes part in quorums. In Postgres and Redis mode there are no voters, so
 * `resizeCluster`, `replaceMember` and `forceReset` reject there. `clusterSize`, `resizeCluster` and `childSpec`
 * follow the Elixir library PaxosKV.
 */
export const Cluster: {
  /**
   * Resolves to the agreed number of voters, whether or not they are connected or have been started yet. It is 0 in
   * Postgres and Redis mode. Rejects with `no_cluster`.
   *
   * ```ts
   * const size = await Cluster.clusterSize();
   * ```
   */
  clusterSize(): Promise<number>;
  /**
   * Changes the number of voters, one agreed step at a time. Resolves when the cluster has that size and every
   * connected member has finished its state transfer.
   *
   * - To grow, resize and then start the new nodes. A vacant vote would cost a cluster of one its quorum, so it only
   *   records the size, as `targetSize` in `status()`, and adds the votes as the nodes start.
   * - To shrink, stop a member and then resize. If there are non-voting nodes, resize first and stop the member while
   *   the call waits, so that none of them takes its vote. A cluster of two needs both members, and keeps this one.
   *
   * Rejects with `badarg`, `no_cluster`, `resize_refused` (in local mode, or if one of two members is missing),
   * `timeout` (after 60 s by default), `aborted` and `stopped`. Completed steps remain in effect.
   *
   * ```ts
   * await Cluster.resizeCluster(5);
   * ```
   */
  resizeCluster(clusterSize: number, options?: RequestOptions): Promise<void>;
  /**
   * Gives the vote of `leaving` to `joining`, a connected non-voting node, and resolves when `joining` votes. `leaving`
   * may be running or permanently gone. If it is not a member, `joining` gets a vacant vote. The call can be repeated.
   *
   * Rejects with `member_already`, `no_member`, `badarg`, `no_cluster`, `timeout`, `aborted` and `stopped`.
   *
   * ```ts
   * await Cluster.replaceMember('n3@old.example', 'n4@new.example');
   * ```
   */
  replaceMember(leaving: string, joining: string, options?: RequestOptions): Promise<void>;
  /**
   * Unsafe recovery after too many members are permanently lost: continues with the data of `members`, which must be
   * connected to this node. Acknowledged writes may be lost, and deleted keys may return. Never use it while the other
   * members may be running elsewhere. `cluster` is the id from `status()`.
   *
   * It first waits for `leaseMs`, so that holders on partitioned nodes have stopped. Rejects with
   * `wrong_cluster`, `not_connected`, `state_unusable`, `badarg` and `no_cluster`.
   *
   * ```ts
   * await Cluster.forceReset({ cluster: '5f2c9a1e77d04b36', members: ['n1@127.0.0.1'] });
   * ```
   */
  forceReset(reset: { readonly cluster: string; readonly members: readonly string[] }): Promise<void>;
  /**
   * In Redis mode, adds a server while the application runs. Resolves to the addresses of all servers when the new one
   * has a copy of the data and votes. Rejects with `badarg`, `redis_settings` and `timeout` (after 60 s by default).
   *
   * ```ts
   * await Cluster.addRedisServer('redis://10.0.0.4:6379');
   * ```
   */
  addRedisServer(url: string, options?: { readonly timeoutMs?: number }): Promise<string[]>;
  /**
   * In Redis mode, removes a running or dead server. Resolves to the addresses of the remaining servers when the
   * removed one can be shut down. Rejects with `badarg` and `timeout` (after 60 s by default).
   *
   * ```ts
   * await Cluster.removeRedisServer('redis://10.0.0.1:6379');
   * ```
   */
  removeRedisServer(url: string, options?: { readonly timeoutMs?: number }): Promise<string[]>;
  /**
   * Resolves to the cluster as this node sees it, including what the node is waiting for. It needs no quorum. Rejects
   * with `no_cluster`.
   *
   * ```ts
   * const { hasQuorum, waits } = await Cluster.status();
   * ```
   */
  status(): Promise<ClusterStatus>;
  /**
   * Returns a child spec for the cluster service, for a node that was not started with `startQuorate`. A node runs one
   * cluster service, which also provides locks and singletons.
   *
   * The service stores the buckets on disk unless `dataDir` is null, and logs to the node's `logger`. When its
   * supervisor stops it, it hands its vote to a non-voting node if there is one, and unlocks the data directory.
   *
   * Only the nodes in `peers` bootstrap the cluster, whichever nodes are connected. Without `peers`, those are the
   * nodes `n1@host`, `n2@host` and so on, with the name and the host of this node.
   *
   * ```ts
   * await Supervisor.startLink({ children: [Cluster.childSpec({ clusterSize: 3 })] });
   * ```
   */
  childSpec(options?: ClusterOptions): ChildSpec;
} = {
  clusterSize: () => status().then(({ clusterSize, targetSize }) => targetSize ?? clusterSize),
  async resizeCluster(clusterSize, options) {
    checkResize(clusterSize);
    await request('resizeCluster', { kind: 'resize', clusterSize }, options);
  },
  async replaceMember(leaving, joining, options) {
    checkNames('replaceMember', 'leaving and joining', [leaving, joining]);
    await request('replaceMember', { kind: 'replaceMember', leaving, joining }, options);
  },
  async forceReset(reset) {
    const { cluster, members } = Object(reset) as typeof reset;
    if (!isId(cluster)) throw invalidArgument('forceReset', 'cluster', 'the id that status() shows', cluster);
    checkNames('forceReset', 'members', members);
    await request('forceReset', { kind: 'force', cluster, members });
  },
  addRedisServer: (url, options) => changeRedisServers('addRedisServer', url, options),
  removeRedisServer: (url, options) => changeRedisServers('removeRedisServer', url, options),
  status,
  childSpec(options = {}) {
    const start = async (self: Self): Promise<Pid> => {
      const checked = checkClusterOptions(self.node, options);
      const leaseMs = readLeaseMs('Cluster options', options.leaseMs);
      const storage = checked.dataDir === null ? 'memory' : 'disk';
      const args = { options: checked, storage, leaseMs, buckets: [LOCK_BUCKET] } as const;
      await startNames(innerOf(self).scheduler);
      return EmbeddedCluster.startLink(args, { self, thread: 'system' });
    };
    return { id: CLUSTER.name, start, shutdown: SHUTDOWN_MS };
  },
};
