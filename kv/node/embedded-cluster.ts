/**
 * The cluster service and the lock server under an application's supervisor. This process wraps them, because a
 * graceful shutdown has further steps: the release of locks, the handover of the vote, and the release of the data
 * directory.
 */
import { Exit, isExit, type Pid } from '../../runtime/index.ts';
import { innerOf, tuple2 } from '../../runtime/internal.ts';
import {
  GenServer,
  Next,
  StartError,
  Supervisor,
  type AnyCall,
  type CastResult,
  type InitResult,
} from '../../supervisors/index.ts';
import { Bucket } from '../bucket/bucket.ts';
import { LOCK_BUCKET } from '../coordination/lock-server/messages.ts';
import { ClusterServer, type ClusterArgs } from '../membership/cluster-server.ts';
import { CLUSTER, STOPPING } from '../servers/casts.ts';
import { markInternal } from '../servers/processes.ts';
import { leave, untilUnlocked } from './cluster-tree.ts';
import { drainLocks, lockServerSpec } from './coordination.ts';

interface Children {
  readonly service: Pid;
  /** The supervisor of the lock server and its bucket. */
  readonly locks: Pid;
}

export class EmbeddedCluster extends GenServer<Children, AnyCall, never, unknown, ClusterArgs> {
  static readonly module: string = import.meta.url;

  override async init(args: ClusterArgs): Promise<InitResult<Children>> {
    const { self } = this;
    self.trapExit(true);
    markInternal(self);
    let service: Pid;
    try {
      service = await ClusterServer.startLink(args, { self, name: CLUSTER.name });
    } catch (error) {
      await untilUnlocked(self);
      if (!(error instanceof StartError)) throw error;
      return Next.fail(error.reason);
    }
    const { env } = innerOf(self).scheduler;
    const children = [Bucket.childSpec({ bucket: LOCK_BUCKET, ephemeral: false, env }), lockServerSpec(args)];
    return Next.ok({ service, locks: await Supervisor.startLink({ children, intensity: 5 }, { self }) });
  }

  /** Stops when a child exits. The child has logged its own crash, so this process exits without a second report. */
  override handleInfo(message: unknown, children: Children): CastResult<Children> {
    const isChildExit =
      isExit()(message) && (message.pid.equals(children.service) || message.pid.equals(children.locks));
    return isChildExit ? Next.stop(tuple2(Exit.shutdown, message.reason), children) : Next.noreply(children);
  }

  override async terminate(_reason: unknown, { service, locks }: Children): Promise<void> {
    const { self } = this;
    if (self.whereis(STOPPING) === undefined) self.register(STOPPING);
    if (self.whereis(CLUSTER) !== undefined) await drainLocks(innerOf(self).scheduler);
    // These calls fail if their process has already exited.
    await leave(self).catch(() => undefined);
    for (const child of [locks, service]) await GenServer.stop(child, Exit.shutdown, { self }).catch(() => undefined);
    await untilUnlocked(self);
  }
}
