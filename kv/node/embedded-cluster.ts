/**
 * The cluster service under an application's supervisor. This process wraps the service, because a graceful shutdown
 * has steps before and after the service's exit: the handover of the vote, and the release of the data directory.
 */
import { Exit, isExit, type Pid } from '../../runtime/index.ts';
import { tuple2 } from '../../runtime/internal.ts';
import {
  GenServer,
  Next,
  StartError,
  type AnyCall,
  type CastResult,
  type InitResult,
} from '../../supervisors/index.ts';
import { ClusterServer, type ClusterArgs } from '../membership/cluster-server.ts';
import { CLUSTER } from '../server/cast.ts';
import { markInternal } from '../server/processes.ts';
import { leave, untilUnlocked } from './cluster-tree.ts';

/** The state is the pid of the service. */
export class EmbeddedCluster extends GenServer<Pid, AnyCall, never, unknown, ClusterArgs> {
  static readonly module: string = import.meta.url;

  override async init(args: ClusterArgs): Promise<InitResult<Pid>> {
    const { self } = this;
    self.trapExit(true);
    markInternal(self);
    try {
      return Next.ok(await ClusterServer.startLink(args, { self, name: CLUSTER.name }));
    } catch (error) {
      await untilUnlocked(self);
      if (!(error instanceof StartError)) throw error;
      return Next.fail(error.reason);
    }
  }

  /** The service has logged its own crash, so this process exits without a second report. */
  override handleInfo(message: unknown, service: Pid): CastResult<Pid> {
    return isExit(service)(message) ? Next.stop(tuple2(Exit.shutdown, message.reason), service) : Next.noreply(service);
  }

  override async terminate(_reason: unknown, service: Pid): Promise<void> {
    const { self } = this;
    // Both calls fail if the service has already exited.
    await leave(self).catch(() => undefined);
    await GenServer.stop(service, Exit.shutdown, { self }).catch(() => undefined);
    await untilUnlocked(self);
  }
}
