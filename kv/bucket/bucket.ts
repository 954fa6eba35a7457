/**
 * A bucket on this node: a supervisor with the children `<bucket>.Acceptor`, `.Proposer` and `.Learner`. It must run on
 * at least a quorum of the cluster's nodes, ideally on all. An ephemeral bucket loses its keys when it has stopped on
 * all voters. A durable bucket keeps them until `Bucket.destroy`.
 */
import { isAtom, type Atom, type Env, type Pid, type Placement, type Self } from '../../runtime/index.ts';
import { assertFlags, assertKnown, BadArgumentError, innerOf, nameAtom, presentEnv } from '../../runtime/internal.ts';
import { Supervisor, type CallerOptions, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName, learnerName, proposerName } from '../common/bucket-names.ts';
import { request, type RequestOptions } from '../membership/ask.ts';
import { markInternal } from '../common/processes.ts';
import { AcceptorServer } from './acceptor/acceptor-server.ts';
import { createBucketContext, type BucketContext, type SweepTimes } from './context.ts';
import { isExternal, startExternalProposer } from './external.ts';
import { LearnerServer } from './learner/learner-server.ts';
import { ProposerServer } from './proposer/proposer-server.ts';

export interface BucketOptions {
  /** The name of the bucket, the same on all nodes. Names that begin with `$` are kept for the cluster. */
  readonly bucket: string | Atom;
  /**
   * What the supervisor is registered as; default: the bucket's name; null: nothing. The children's names always come
   * from the bucket.
   */
  readonly name?: string | null;
  /**
   * An ephemeral bucket loses its keys when it has stopped on all voters. Any other bucket keeps them until
   * `Bucket.destroy`. Default: false, unless the cluster's `storage` is `'memory'`. Use the same value on all nodes.
   */
  readonly ephemeral?: boolean;
  /** @internal time and randomness, for tests */
  readonly env?: Env;
  /** @internal how soon the sweep acts, for tests */
  readonly sweepTimes?: SweepTimes;
}

/** The options as the bucket's processes have them. */
export type CheckedBucketOptions = Omit<BucketOptions, 'bucket'> & { readonly bucket: string };

class BucketSupervisor extends Supervisor<CheckedBucketOptions> {
  static readonly module: string = import.meta.url;
  static readonly exported: string = 'BucketSupervisor';

  override init(given: CheckedBucketOptions, self: Self): SupervisorInit {
    markInternal(self);
    const options = checkBucketOptions(given);
    const { bucket, env = presentEnv() } = options;
    const { ephemeral = null, sweepTimes } = options;
    const context = createBucketContext({ bucket, sweepTimes, run: { supervisor: self.pid, ephemeral } }, env);
    return bucketTree(context, isExternal(innerOf(self).scheduler));
  }
}

export { BucketSupervisor };

const RESTARTS = { strategy: 'oneForOne', intensity: 5, periodMs: 5000 } as const;

/** In Postgres and Redis mode the backend keeps the keys, so the tree has no acceptor. */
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
    throw new BadArgumentError('a bucket needs a name: { bucket: "Name" }');
  if (bucket.startsWith('$'))
    throw new BadArgumentError(`bucket ${bucket}: names that begin with $ are the cluster's own`);
  const { env: _env, sweepTimes: _times, ...named } = options;
  assertKnown(named, { bucket: true, name: true, ephemeral: true }, `bucket ${bucket}`);
  nameAtom(acceptorName(bucket)); // throws if the name is too long for an atom
  assertFlags(options, ['ephemeral'], `bucket ${bucket}`);
  return { ...options, bucket };
}

/** The tables are on the system thread, so the bucket runs there. */
function startOptions({ bucket, name = bucket, env }: CheckedBucketOptions): {
  name?: string;
  thread?: Placement;
} {
  return {
    ...(name === null ? {} : { name }),
    ...(env === undefined ? { thread: 'system' } : {}),
  };
}

export const Bucket: {
  /**
   * Starts a bucket on the node's system thread, linked to the calling process. It answers once it runs on a quorum of
   * the voters. Rejects with `badarg` or a StartError (`already_started`).
   *
   * ```ts
   * await Bucket.startLink({ bucket: 'Sessions' });
   * await waitForBucket('Sessions');
   * ```
   */
  startLink(options: BucketOptions, caller?: CallerOptions): Promise<Pid>;
  /**
   * The bucket as a child of a supervisor. It may come before `Cluster.childSpec`.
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
