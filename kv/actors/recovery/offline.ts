/** Changes actors without a host of their type, as a repair and a migration do. It needs no class. */
import type { Self } from '../../../runtime/index.ts';
import { runProcess, type Scheduler } from '../../../runtime/internal.ts';
import { SHARED } from '../../coordination/lock-server/queue.ts';
import { acquire } from '../../coordination/locks/acquire.ts';
import { ShardOwner, type ShardHost } from '../../shards/shard-owner.ts';
import { routerAt } from '../routing/router.ts';
import { RecordStore } from '../storage/record-store.ts';
import type { ShardRecord } from '../storage/shard-record.ts';
import { recoverLogs } from './recovery.ts';

/**
 * Acquires those of the shards that are free or whose owners have left, calls `use` with them, and frees them when its
 * changes are durable. Rejects with a `StoreError`.
 */
export function withShards<T>(
  at: Scheduler,
  type: string,
  numbers: readonly number[],
  use: (store: RecordStore, shards: ReadonlyMap<number, ShardRecord>) => Promise<T>,
): Promise<T> {
  const run = async (self: Self, fail: (error: unknown) => void): Promise<T> => {
    const { map, members } = routerAt(at, type);
    const host: ShardHost = { at, type, pid: self.pid, map, signal: self.signal, fail };
    // As a member, it keeps hosts from taking its log.
    await acquire(at, {
      operation: 'actors',
      kind: 'actors',
      name: type,
      owner: self,
      permits: SHARED,
      data: 0,
      onLost: fail,
    });
    await Promise.all([map.read(), members.read()]);
    await recoverLogs(host, members);
    const owner = await ShardOwner.join(host);
    await owner.acquire(numbers);
    const store = new RecordStore(owner.rows, at.env);
    const shards = await store.loadShards(owner.shards);
    const result = await use(store, new Map(shards.map((shard) => [shard.number, shard])));
    await owner.rows.whenDurable();
    await owner.leave(new Map(shards.map(({ number, version }) => [number, version])), false);
    return result;
  };
  return runProcess(at, (self) => new Promise<T>((resolve, reject) => void run(self, reject).then(resolve, reject)));
}
