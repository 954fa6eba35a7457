/** A command that uses locks or keys runs a temporary node of the store, which is called a guest. */
import { hasCode, type LocalNode } from '../../../runtime/index.ts';
import { runProcess } from '../../../runtime/internal.ts';
import { Bucket } from '../../bucket/bucket.ts';
import { waitForBucket } from '../../bucket/operations/wait-for-bucket.ts';
import { LOCK_BUCKET } from '../../coordination/lock-server/messages.ts';
import { StoreError } from '../../errors.ts';
import type { ClusterStatus } from '../../membership/status.ts';
import { startClusterRoot, stopClusterRoot } from '../../node/cluster-tree.ts';
import { drainLocks } from '../../node/coordination.ts';
import type { TargetNode } from './commands.ts';
import { statusAt } from './connection.ts';
import { enterStore, type Entry } from './entry.ts';
import { CommandError } from './exit-codes.ts';

/** The minimum time that the command waits for a quorum. */
const QUORUM_MS = 5000;

export interface Guest extends Pick<Entry, 'node' | 'ownsBuckets' | 'contact' | 'buckets'> {
  readonly leaseMs: number;
  /** The status as the guest sees it. */
  status(): Promise<ClusterStatus>;
  /** Makes buckets usable. Rejects with `refused` or `unreachable`. */
  open(buckets: readonly string[]): Promise<void>;
  /** Releases the guest's lease and leaves the store. */
  stop(): Promise<void>;
}

export interface GuestOptions extends TargetNode {
  readonly quorumMs?: number;
  /** Default: that of the store's mode. */
  readonly leaseMs?: number | undefined;
  /** Whether the store may be new. */
  readonly mayCreate?: boolean;
  /** See `EntryOptions`. */
  readonly mustBeNamed?: boolean;
  /** Whether the command also works on a cluster that runs without locks. */
  readonly mayLackLocks?: boolean;
}

/** Rejects as `enterStore` does, and with `unreachable` if there is no quorum. */
export async function startGuest(options: GuestOptions): Promise<Guest> {
  const { leaseMs, mayCreate = false, mayLackLocks = false, mustBeNamed = false } = options;
  const quorumMs = Math.max(QUORUM_MS, options.quorumMs ?? 0);
  const entry = await enterStore(options, { leaseMs, quorumMs, mayCreate, mustBeNamed });
  const { node } = entry;
  try {
    const hasLocks = !mayLackLocks || entry.ownsBuckets || (await entry.buckets()).includes(LOCK_BUCKET);
    const opened = new Set(hasLocks ? [LOCK_BUCKET] : []);
    // The exit of a guest must not expire its lease. The child of `quorate lock` may still be running, and so may the
    // former holder of a lock that the guest has taken away.
    const tree = { ...entry.store, buckets: [...opened].map((bucket) => ({ bucket })), leavesChildren: true };
    const root = await startClusterRoot(node, tree);
    entry.onStarted?.();
    await waitForBuckets(node, opened, quorumMs);
    return {
      ...entry,
      leaseMs: entry.store.leaseMs,
      status: () => statusAt({ node, name: node.name }),
      async open(buckets) {
        const known = entry.ownsBuckets ? buckets : await entry.buckets();
        const missing = buckets.find((bucket) => !known.includes(bucket));
        if (missing !== undefined)
          throw new CommandError('refused', `No node runs the bucket ${missing}. The buckets are ${known.join(', ')}.`);
        for (const bucket of buckets.filter((one) => !opened.has(one) && opened.add(one)))
          await Bucket.startLink({ bucket, name: null, ephemeral: false });
        await waitForBuckets(node, buckets, quorumMs);
      },
      async stop() {
        if (hasLocks) await drainLocks(node.scheduler);
        await runProcess(node.scheduler, (self) => stopClusterRoot(self, root));
        await entry.stop();
      },
    };
  } catch (error) {
    await entry.stop();
    throw error;
  }
}

/** Runs `work` with a guest, and turns the errors of the store into exit codes. */
export async function withGuest<T>(options: GuestOptions, work: (guest: Guest) => Promise<T>): Promise<T> {
  const guest = await startGuest(options);
  try {
    return await work(guest);
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    const isOutage = ['no_quorum', 'timeout', 'unknown', 'no_bucket', 'stopped'].includes(error.code);
    throw new CommandError(isOutage ? 'unreachable' : 'refused', error.message, error);
  } finally {
    await guest.stop();
  }
}

async function waitForBuckets(node: LocalNode, buckets: Iterable<string>, timeoutMs: number): Promise<void> {
  try {
    for (const bucket of buckets) await runProcess(node.scheduler, () => waitForBucket(bucket, { timeoutMs }));
  } catch (error) {
    if (!hasCode(error, 'timeout')) throw error;
    throw new CommandError('unreachable', (error as Error).message, error);
  }
}
