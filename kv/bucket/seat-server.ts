/**
 * Gives up the bucket's seat when the bucket is stopped on this node: it is the last child of the bucket's supervisor,
 * so it is the first to be stopped, and the acceptors still vote while the others agree on going on without them.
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

interface Seat {
  readonly bucket: string;
  readonly partitions: number;
}

const nothing: Shape = () => false;

class SeatServer extends StoreServer<Seat, never, never, Seat> {
  protected override readonly asks: Shape = nothing;
  protected override readonly tells: Shape = nothing;

  protected override begin(seat: Seat): InitResult<Seat> {
    this.self.trapExit(true);
    return Next.ok(seat);
  }

  protected override onCall(_request: never, _from: never, seat: Seat): CallResult<Seat, never> {
    return Next.noreply(seat);
  }

  protected override onCast(_message: never, seat: Seat): CastResult<Seat> {
    return Next.noreply(seat);
  }

  override async terminate(_reason: unknown, { bucket, partitions }: Seat): Promise<void> {
    const { self } = this;
    const acceptors = Array.from({ length: partitions }, (_, partition) => acceptorName(bucket, partition));
    const isWhole = (): boolean => acceptors.every((name) => self.whereis(name) !== undefined);
    // on its way to a restart: for a seat that is given up the others would merge, and answer nothing meanwhile
    if (partitions > 1 && !isWhole()) return;
    // a node that stops has waited already
    const isOfUse = (): boolean => self.whereis(STOPPING) === undefined && isWhole();
    // when the cluster's process has ended the bucket's boot is lost anyway, and comes back as a new one
    await leave(self, bucket, isOfUse).catch(() => undefined);
  }
}

export function seatSpec(seat: Seat): ChildSpec {
  return { id: 'seat', start: (self) => SeatServer.startLink(seat, { self }), shutdown: 'infinity' };
}
