/**
 * A command that uses locks or keys joins the cluster as a guest: a non-voting node that never becomes a voter. It
 * talks to all members, so its locks do not depend on the node that it contacted first.
 */
import { hasCode, type LocalNode, type Self } from '../../../runtime/index.ts';
import { hasLocks, startClusterRoot, stopClusterRoot, type BucketSpec } from '../../node/cluster-tree.ts';
import { realEnv, runProcess, sleep } from '../../../runtime/internal.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import { LEASE_MS_DEFAULT } from '../../coordination/leases/lease.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { drainLocks } from '../../node/coordination.ts';
import { waitForBucket } from '../../bucket/operations/wait-for-bucket.ts';
import { castTo, CLUSTER } from '../../servers/casts.ts';
import { pause } from '../../waiting.ts';
import { followHolder } from '../../storage/directory-lock.ts';
import { connectToCluster, statusAt, type Connection } from './connection.ts';
import { CommandError } from './exit-codes.ts';
import type { TargetNode } from './commands.ts';

/** The minimum time that the command waits for a quorum. */
const QUORUM_MS = 5000;
const POLL_MS = 200;

export interface Guest {
  readonly node: LocalNode;
  /** Returns the node that the guest contacted first. In local mode, it returns the current voter. */
  readonly by: () => string;
  /** Releases the guest's lease and leaves the cluster. */
  stop(): Promise<void>;
}

/**
 * Joins the cluster as a temporary non-voting node. `bucketsOf` selects the buckets that the guest runs, by default
 * only the lock bucket. Rejects as `connectToCluster` does, and with `unreachable` if there is no quorum or the cluster
 * runs without locks.
 */
export async function startGuest(
  target: TargetNode & { readonly quorumMs?: number; readonly leaseMs?: number },
  bucketsOf: (connection: Connection) => Promise<readonly BucketSpec[]> = async () => [{ bucket: LOCK_BUCKET }],
): Promise<Guest> {
  const connection = await connectToCluster(target);
  const { node } = connection;
  try {
    const quorumMs = Math.max(QUORUM_MS, target.quorumMs ?? 0);
    const { clusterSize, members, isLocal = false } = await waitForBootstrap(connection, quorumMs);
    const options = {
      clusterSize,
      initialMembers: [],
      join: members,
      dataDir: null,
      mayBootstrap: false,
      replaceAfterMs: Infinity,
      takesAnySize: true,
      isLocal,
    };
    const buckets = await bucketsOf(connection);
    // The exit of a guest must not expire its lease. The child of `quorate lock` may still be running, and so may the
    // former holder of a lock that the guest has taken away.
    const settings = { leaseMs: target.leaseMs ?? LEASE_MS_DEFAULT, leavesChildren: true };
    const tree = { options, storage: 'memory' as const, buckets, ...settings };
    const root = await startClusterRoot(node, tree);
    let by = connection.name;
    const { dataDir } = connection;
    if (isLocal && dataDir !== undefined) node.spawn((self) => followVoter(self, dataDir, (name) => (by = name)));
    if (hasLocks(tree)) await waitForLocks(node, quorumMs);
    return {
      node,
      by: () => by,
      async stop() {
        if (hasLocks(tree)) await drainLocks(node.scheduler);
        await runProcess(node.scheduler, (self) => stopClusterRoot(self, root));
        await connection.stop();
      },
    };
  } catch (error) {
    await connection.stop();
    throw error;
  }
}

/**
 * Finds the voter of local mode through the data directory. After a restart of the application, all nodes have new
 * names, and no old node is left to tell the guest about them.
 */
async function followVoter(self: Self, dataDir: string, onVoter: (name: string) => void): Promise<void> {
  const announce = (name: string): void => {
    castTo(self, CLUSTER, { kind: 'discovered', names: [name], failure: null });
    onVoter(name);
  };
  while (!self.signal.aborted) {
    await followHolder(dataDir, announce, self.signal).catch(() => undefined);
    await pause(realEnv, POLL_MS, self.signal);
  }
}

/**
 * Waits until the cluster has members. In a first deployment, the command may start before the nodes have bootstrapped
 * the cluster.
 */
async function waitForBootstrap(connection: Connection, timeoutMs: number): Promise<ClusterStatus> {
  for (const until = realEnv.now() + timeoutMs; ; await sleep(realEnv, POLL_MS)) {
    const status = await statusAt(connection);
    if (status.members.length > 0) return status;
    if (realEnv.now() >= until) throw new CommandError('unreachable', status.waits.join('; '));
  }
}

async function waitForLocks(node: LocalNode, timeoutMs: number): Promise<void> {
  try {
    await runProcess(node.scheduler, () => waitForBucket(LOCK_BUCKET, { timeoutMs }));
  } catch (error) {
    if (!hasCode(error, 'timeout')) throw error;
    throw new CommandError('unreachable', (error as Error).message, error);
  }
}
