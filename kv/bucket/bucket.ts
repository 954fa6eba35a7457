/**
 * A bucket on this node: a supervisor with the children `<bucket>.Acceptor`, `.Proposer` and `.Learner`. This directory
 * connects the pure protocol of kv/paxos to processes, storage and the network.
 *
 * Invariants:
 * - The three children run on one thread and share a `BucketContext`.
 * - All state that safety depends on is in the node's storage, so any child can restart on its own.
 * - A bucket is available while it runs on a quorum of the voters. It should run on all nodes.
 */
import { isAtom, type Atom, type Env, type Pid, type Placement, type Self } from '../../runtime/index.ts';
import { assertFlags, assertKnown, BadArgumentError, innerOf, nameAtom, currentEnv } from '../../runtime/internal.ts';
import { Supervisor, type CallerOptions, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName, learnerName, proposerName } from './names.ts';
import { request, type RequestOptions } from '../membership/ask.ts';
import { markInternal } from '../servers/processes.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { createBucketContext, type BucketContext, type SweepTimes } from './context.ts';
import { isExternal, startExternalProposer } from './external.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';

/** Options for `Bucket.startLink` and `Bucket.childSpec`. */
export interface BucketOptions {
  /** The name of the bucket, which must be the same on all nodes. Names that begin with `$` are reserved. */
  readonly bucket: string | Atom;
  /**
   * The registered name of the bucket's supervisor, or null to leave it unregistered. Default: the bucket's name. The
   * names of its children are always derived from `bucket`.
   */
  readonly name?: string | null;
  /**
   * An ephemeral bucket loses its keys when it has stopped on all voters. Any other bucket keeps them until
   * `Bucket.destroy`. Default: false, unless the cluster's `storage` is `'memory'`. Use the same value on all nodes.
   */
  readonly ephemeral?: boolean;
  /** @internal Replaces time and randomness in tests. */
  readonly env?: Env;
  /** @internal Shortens the delays of the sweep in tests. */
  readonly sweepTimes?: SweepTimes;
}

/** The validated options, with the bucket's name as a string. */
export type CheckedBucketOptions = Omit<BucketOptions, 'bucket'> & { readonly bucket: string };

class BucketSupervisor extends Supervisor<CheckedBucketOptions> {
  static readonly module: string = import.meta.url;
  static readonly exported: string = 'BucketSupervisor';

  override init(given: CheckedBucketOptions, self: Self): SupervisorInit {
    markInternal(self);
    const options = checkBucketOptions(given);
    const { bucket, env = currentEnv() } = options;
    const { ephemeral = null, sweepTimes } = options;
    const context = createBucketContext({ bucket, sweepTimes, run: { supervisor: self.pid, ephemeral } }, env);
    return bucketTree(context, isExternal(innerOf(self).scheduler));
  }
}

export { BucketSupervisor };

const RESTARTS = { strategy: 'oneForOne', intensity: 5, periodMs: 5000 } as const;

/**
 * Returns the supervision tree of a bucket. In Postgres and Redis mode the backend keeps the keys, so the tree has no
 * acceptor.
 */
function bucketTree(shared: BucketContext, isExternal: boolean): SupervisorInit {
  const { bucket } = shared;
  const learner: ChildSpec = {
    id: 'learner',
    start: (self) => LearnerServer.startLink(shared, { self, name: learnerName(bucket) }),
  };
  const acceptor: ChildSpec = {
    id: 'acceptor',
    start: (self) => AcceptorServer.startLink(shared, { self, name: acceptorName(bucket) }),
  };
  const proposer: ChildSpec = {
    id: 'proposer',
    start: (self) =>
      isExternal
        ? startExternalProposer(shared, self)
        : ProposerServer.startLink(shared, { self, name: proposerName(bucket) }),
  };
  const children = isExternal ? [learner, proposer] : [learner, acceptor, proposer];
  return { ...RESTARTS, children };
}

/** @throws `badarg` */
export function checkBucketOptions(options: BucketOptions): CheckedBucketOptions {
  const bucket = isAtom(options.bucket) ? options.bucket.name : options.bucket;
  if (typeof bucket !== 'string' || bucket === '')
    throw new BadArgumentError('bucket must be a non-empty string or an atom, as in { bucket: "Name" }');
  if (bucket.startsWith('$')) throw new BadArgumentError(`bucket ${bucket}: names that begin with $ are reserved`);
  const { env: _env, sweepTimes: _times, ...named } = options;
  assertKnown(named, { bucket: true, name: true, ephemeral: true }, `bucket ${bucket}`);
  nameAtom(acceptorName(bucket)); // throws if the name is too long for an atom
  assertFlags(options, ['ephemeral'], `bucket ${bucket}`);
  return { ...options, bucket };
}

/**
 * Returns the name and thread of a bucket's supervisor. The tables are on the system thread, so the bucket runs there.
 */
function startOptions({ bucket, name = bucket, env }: CheckedBucketOptions): {
  name?: string;
  thread?: Placement;
} {
  return {
    ...(name === null ? {} : { name }),
    ...(env === undefined ? { thread: 'system' } : {}),
  };
}

/**
 * Starts and destroys buckets. A bucket is an independent namespace of keys. Most applications list their buckets in
 * the `buckets` option of `startQuorate` instead of starting them here.
 */
export const Bucket: {
  /**
   * Starts a bucket on the node's system thread, linked to the calling process, and resolves to the pid of its
   * supervisor. The bucket becomes available once it runs on a quorum of the voters.
   *
   * Rejects with `badarg` for an invalid option, or with a `StartError` (`already_started`) if the bucket already runs
   * on this node.
   *
   * ```ts
   * await Bucket.startLink({ bucket: 'Sessions' });
   * await waitForBucket('Sessions');
   * ```
   */
  startLink(options: BucketOptions, caller?: CallerOptions): Promise<Pid>;
  /**
   * Returns a child spec that runs the bucket under a supervisor. It may be listed before `Cluster.childSpec`. Throws
   * `badarg` for an invalid option.
   *
   * ```ts
   * await Supervisor.startLink({ children: [Bucket.childSpec({ bucket: 'Sessions' })] });
   * ```
   */
  childSpec(options: BucketOptions): ChildSpec;
  /**
   * Deletes the keys of a bucket on all members. Stop the bucket on all nodes first, and call this on one of them. It
   * needs a quorum. A member that is down deletes its copy when it returns.
   *
   * Rejects with `bucket_runs`, `no_cluster`, `timeout`, `aborted` and `stopped`. After the last three the keys may
   * still be deleted later, so repeat the call until it succeeds before you use the name again.
   *
   * ```ts
   * await Bucket.destroy('Sessions');
   * ```
   */
  destroy(bucket: string, options?: RequestOptions): Promise<void>;
} = {
  async startLink(given, caller = {}) {
    const options = checkBucketOptions(given);
    return BucketSupervisor.startLink(options, { ...startOptions(options), ...caller });
  },
  childSpec(given) {
    const options = checkBucketOptions(given);
    return BucketSupervisor.childSpec(options, { ...startOptions(options), id: options.bucket });
  },
  async destroy(given, options) {
    const { bucket } = checkBucketOptions({ bucket: given });
    await request('Bucket.destroy', { kind: 'destroyBucket', bucket }, options);
  },
};
