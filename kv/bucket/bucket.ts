/**
 * A bucket on this node: a supervisor with the children `<bucket>.Acceptor`, `.Proposer` and `.Learner`. It must run on
 * at least a quorum of the cluster's nodes, ideally on all. An ephemeral bucket loses its keys when it has stopped on
 * all nodes. A durable bucket keeps them on disk until `Bucket.destroy`.
 */
import {
  assertFlags,
  assertKnown,
  describeCopies,
  describeValue,
  nameAtom,
  presentEnv,
  runProcess,
  withScheduler,
} from '../../runtime/internal.ts';
import {
  BadArgumentError,
  isAtom,
  QuorateError,
  type Atom,
  type Env,
  type Pid,
  type Self,
} from '../../runtime/index.ts';
import { Supervisor, type CallerOptions, type ChildSpec, type SupervisorInit } from '../../supervisors/index.ts';
import { acceptorName } from '../membership/view.ts';
import { destroyKept } from './acceptor/take-boot.ts';
import { storageOfNode } from './attach.ts';
import { hashOf } from './redis/client.ts';
import { RedisMembers } from './redis/members.ts';
import { RedisStorage } from './redis/storage.ts';
import { readiness } from './readiness.ts';
import type { SweepTimes } from './table.ts';
import { foreignTree, memberTree } from './tree.ts';
import { createBucketContext, type BucketContext, type BucketStorage } from './context.ts';

export interface BucketOptions {
  /** The name of the bucket, the same on all nodes. Names that begin with `$` are kept for the cluster. */
  readonly bucket: string | Atom;
  /**
   * What the supervisor is registered as; default: the bucket's name; null: nothing. The children's names always come
   * from the bucket.
   */
  readonly name?: string | null;
  /**
   * An ephemeral bucket is kept only in memory, and loses its keys when it has stopped on all nodes. Any other bucket
   * is kept on disk, below `dataDir`. Default: false, unless the node's `storage` is `'memory'`. Use the same value on
   * all nodes.
   */
  readonly ephemeral?: boolean;
  /** Keeps the bucket on Redis or Valkey servers instead of the nodes: `redis([...])`. */
  readonly storage?: RedisStorage;
  /** @internal time and randomness, for tests */
  readonly env?: Env;
  /** @internal further children that share the bucket's context and start last */
  readonly more?: (shared: BucketContext) => readonly ChildSpec[];
  /** @internal how soon the sweep acts, for tests */
  readonly sweepTimes?: SweepTimes;
}

/** The options as the bucket's processes have them. */
export type CheckedBucketOptions = Omit<BucketOptions, 'bucket'> & { readonly bucket: string };

class BucketSupervisor extends Supervisor<CheckedBucketOptions> {
  static readonly module: string = import.meta.url;
  static readonly exported: string = 'BucketSupervisor';

  override async init(given: CheckedBucketOptions, self: Self): Promise<SupervisorInit> {
    const options = checkBucketOptions(given);
    const { bucket, env = presentEnv() } = options;
    const storage = options.storage ?? (await localStorageOf(self, options));
    const { sweepTimes, more = () => [] } = options;
    if (storage instanceof RedisStorage)
      return foreignTree(bucket, () => new RedisMembers(bucket, storage.clients, env, sweepTimes), env);
    const shared = createBucketContext({ bucket, storage, sweepTimes }, env);
    return memberTree(shared, more(shared));
  }
}

export { BucketSupervisor };

async function localStorageOf(self: Self, { bucket, ephemeral }: CheckedBucketOptions): Promise<BucketStorage> {
  if (ephemeral === undefined) return storageOfNode(self, bucket);
  return ephemeral ? 'memory' : 'disk';
}

/** @throws `badarg` */
export function checkBucketOptions(options: BucketOptions): CheckedBucketOptions {
  const bucket = isAtom(options.bucket) ? options.bucket.name : options.bucket;
  if (typeof bucket !== 'string' || bucket === '')
    throw new BadArgumentError('a bucket needs a name: { bucket: "Name" }');
  if (bucket.startsWith('$'))
    throw new BadArgumentError(`bucket ${bucket}: names that begin with $ are the cluster's own`);
  const { env: _env, more: _more, sweepTimes: _times, ...named } = options;
  assertKnown(named, { bucket: true, name: true, ephemeral: true, storage: true }, `bucket ${bucket}`);
  nameAtom(acceptorName(bucket)); // throws if the name is too long for an atom
  checkStorage(bucket, options);
  return { ...options, bucket };
}

function checkStorage(bucket: string, options: BucketOptions): void {
  const { storage, ephemeral } = options;
  assertFlags(options, ['ephemeral'], `bucket ${bucket}`);
  if (storage === undefined) return;
  if (!((storage as unknown) instanceof RedisStorage))
    throw new BadArgumentError(
      `bucket ${bucket}: storage must be redis([...]), not ${describeValue(storage)}; ` +
        `use the option ephemeral to choose between memory and disk${describeCopies()}`,
    );
  if (ephemeral === true) throw new BadArgumentError(`bucket ${bucket}: a bucket in Redis cannot be ephemeral`);
}

function registeredAs(options: CheckedBucketOptions): { readonly name?: string } {
  if (options.name === null) return {};
  return { name: options.name ?? options.bucket };
}

export const Bucket: {
  /**
   * Starts a bucket, linked to the calling process. Rejects with `badarg` or a StartError (`already_started`;
   * `start_failed` when no cluster runs on this node).
   *
   * ```ts
   * await Bucket.startLink({ bucket: 'Sessions' });
   * await waitForBucket('Sessions');
   * ```
   */
  startLink(options: BucketOptions, caller?: CallerOptions): Promise<Pid>;
  /**
   * The bucket as a child of a supervisor. What has to outlive deploys is better among the `buckets` of `startQuorate`:
   * a node hands over only what still runs, and in memory the others pause to merge when it is stopped by itself. Its
   * stop takes as long as another member is taking its values over.
   *
   * ```ts
   * await Supervisor.startLink({ children: [Bucket.childSpec({ bucket: 'Sessions' })] });
   * ```
   */
  childSpec(options: BucketOptions): ChildSpec;
  /**
   * Deletes what this node keeps of a bucket on disk. Its keys are gone when that was done on all nodes.
   * Rejects with `bucket_runs` while the bucket runs here, and with `no_cluster`. A bucket in Redis is deleted there.
   * With `state_unusable` either nothing is deleted, as the boot record cannot be saved (that takes some kilobytes of
   * room), or files are left of values that are given up: it says which. A failed save may count all the same, if the
   * node is killed before that disk works again: until then the bucket does not start. Await it before the bucket is
   * started again: a start meanwhile may come first, or wait for it, and give up after ten seconds. A stop of the node
   * breaks it off.
   *
   * ```ts
   * await Bucket.destroy('Sessions');
   * ```
   */
  destroy(bucket: string): Promise<void>;
} = {
  async startLink(given, caller = {}) {
    const options = checkBucketOptions(given);
    return BucketSupervisor.startLink(options, { ...registeredAs(options), ...caller });
  },
  childSpec(given) {
    const options = checkBucketOptions(given);
    return BucketSupervisor.childSpec(options, { ...registeredAs(options), id: options.bucket });
  },
  async destroy(given) {
    const { bucket } = checkBucketOptions({ bucket: given });
    if ((await withScheduler(async (at) => readiness(at, bucket)))?.isForeign === true)
      throw new QuorateError(
        'bucket_runs',
        `bucket ${bucket} is in Redis servers: stop it on all nodes, then delete the key ${hashOf(bucket)} on each server`,
      );
    await withScheduler((at) => runProcess(at, (self) => destroyKept(self, bucket)));
  },
};
