/**
 * A command that uses locks joins the cluster as a guest: a non-voting node that never becomes a voter. It talks to
 * all members, so its locks do not depend on the node that it contacted first.
 */
import { hasCode, type LocalNode } from '../../runtime/index.ts';
import { startClusterRoot, stopClusterRoot } from '../node/cluster-tree.ts';
import type { BucketSpec } from '../node/cluster-tree.ts';
import { realEnv, runProcess, sleep } from '../../runtime/internal.ts';
import type { ClusterStatus } from '../membership/status.ts';
import { LOCK_BUCKET } from '../locks/messages.ts';
import { checkLockTimes, type LockTimes } from '../locks/times.ts';
import { waitForBucket } from '../operations/wait-for-bucket.ts';
import { startAsking, statusAt, type Asking } from './asking.ts';
import { CommandError } from './exit-codes.ts';
import type { AskedNode } from './commands.ts';

/** Others are let in so long after a holder was last heard. */
export const TAKEOVER_MS = 1000;

/** A program takes longer to stop than what runs in a node, so it begins earlier. */
export function guestTimes(takeoverMs: number): LockTimes {
  const part = (share: number): number => Math.floor(share * takeoverMs);
  return checkLockTimes({ beatMs: part(0.1), fenceMs: part(0.6), stopMs: part(0.38), takeoverMs });
}

/** How long at least the members may take to answer, before a person is told what is awaited. */
const QUORUM_MS = 5000;
const LOOK_MS = 200;

export interface Guest {
  readonly node: LocalNode;
  /** Who let it in. */
  readonly by: string;
  stop(): Promise<void>;
}

/**
 * `bucketsOf`: what it uses of the store, by default the locks. Rejects as `startAsking`, and with `unreachable` when
 * there is no quorum, or no locks are kept.
 */
export async function startGuest(
  asked: AskedNode & { readonly quorumMs?: number },
  times: LockTimes = guestTimes(TAKEOVER_MS),
  bucketsOf: (asking: Asking) => Promise<readonly BucketSpec[]> = async () => [{ bucket: LOCK_BUCKET }],
): Promise<Guest> {
  const asking = await startAsking(asked);
  const { node } = asking;
  try {
    const quorumMs = Math.max(QUORUM_MS, asked.quorumMs ?? 0);
    const { clusterSize, members } = await waitForBootstrap(asking, quorumMs);
    const options = {
      clusterSize,
      initialMembers: [],
      join: members,
      dataDir: null,
      mayBootstrap: false,
      replaceAfterMs: Infinity,
      takesAnySize: true,
    };
    const buckets = await bucketsOf(asking);
    const root = await startClusterRoot(node, { options, storage: 'memory', buckets, locks: times });
    if (buckets.some(({ bucket }) => bucket === LOCK_BUCKET)) await waitForLocks(node, quorumMs);
    return {
      node,
      by: asking.name,
      async stop() {
        await runProcess(node.scheduler, (self) => stopClusterRoot(self, root));
        await asking.stop();
      },
    };
  } catch (error) {
    await asking.stop();
    throw error;
  }
}

/** As at a first deploy, when the command is started beside the nodes. */
async function waitForBootstrap(asking: Asking, timeoutMs: number): Promise<ClusterStatus> {
  for (const until = realEnv.now() + timeoutMs; ; await sleep(realEnv, LOOK_MS)) {
    const status = await statusAt(asking);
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
