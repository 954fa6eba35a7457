/**
 * Gives up the bucket's seat when the bucket is stopped on this node: it is the last child of the bucket's supervisor,
 * so it is the first to be stopped, and the acceptor still votes while the others agree on going on without it.
 */
import type { Self } from '../../runtime/index.ts';
import { Next, type CallResult, type CastResult, type ChildSpec, type InitResult } from '../../supervisors/index.ts';
import { ClusterServer } from '../cluster/cluster-server.ts';
import { acceptorName } from '../cluster/messages/view.ts';
import { CLUSTER, STOPPING } from '../server/cast.ts';
import type { Shape } from '../server/shape.ts';
import { StoreServer } from '../server/store-server.ts';

/** With a quorum a seat is given up in a moment; without one there is no use in waiting. */
const LEAVE_MS = 2000;
/** For so long the cluster's process may be silent during a hand-over. */
const SILENT_MS = 15_000;

/**
 * Waits for what there is to be agreed, and to be taken over, before a bucket or (null) the node ends: as long as that
 * takes, while `isOfUse`. Rejects when the cluster's process ends or does not answer, as when its disk hangs.
 */
export async function leave(self: Self, bucket: string | null, isOfUse: () => boolean = () => true): Promise<void> {
  const server = self.whereis(CLUSTER);
  if (server === undefined) return;
  const call = { kind: 'request', request: { kind: 'leave', bucket }, timeoutMs: LEAVE_MS } as const;
  const id = ClusterServer.sendRequest(server, call, { self });
  while ((await ClusterServer.waitResponse(id, { self, timeoutMs: LEAVE_MS })) === undefined && isOfUse())
    await ClusterServer.call(server, { kind: 'status' }, { self, timeoutMs: SILENT_MS });
}

const nothing: Shape = () => false;

/** The state is the name of the bucket. */
class SeatServer extends StoreServer<string, never, never, string> {
  protected override readonly asks: Shape = nothing;
  protected override readonly tells: Shape = nothing;

  protected override begin(bucket: string): InitResult<string> {
    this.self.trapExit(true);
    return Next.ok(bucket);
  }

  protected override onCall(_request: never, _from: never, bucket: string): CallResult<string, never> {
    return Next.noreply(bucket);
  }

  protected override onCast(_message: never, bucket: string): CastResult<string> {
    return Next.noreply(bucket);
  }

  override async terminate(_reason: unknown, bucket: string): Promise<void> {
    const { self } = this;
    // A node that is shutting down has already waited, and without an acceptor there is nothing to hand over.
    const isOfUse = (): boolean =>
      self.whereis(STOPPING) === undefined && self.whereis(acceptorName(bucket)) !== undefined;
    // when the cluster's process has ended the bucket's boot is lost anyway, and comes back as a new one
    await leave(self, bucket, isOfUse).catch(() => undefined);
  }
}

export function seatSpec(bucket: string): ChildSpec {
  return { id: 'seat', start: (self) => SeatServer.startLink(bucket, { self }), shutdown: 'infinity' };
}
