/** Frees the shards of the hosts that have left without doing so (PROTOCOL.md, 11.6). */
import type { Members } from '../../coordination/placement/members.ts';
import { ShardOwner, type ShardHost } from '../../shards/shard-owner.ts';
import { Outbox } from '../messages/outbox.ts';
import { RecordStore } from '../storage/record-store.ts';

/** Rejects with a `StoreError`. */
export async function recoverLogs(host: ShardHost, members: Members): Promise<void> {
  for (let log = 0; log < host.map.current.logs.length; log++) {
    const holder = host.map.current.logs[log];
    if (holder == null || members.has(holder.host) || (await members.isAlive(holder.host))) continue;
    const owner = await ShardOwner.takeOver(host, holder);
    if (owner === null) continue;
    await new Outbox(host.at, owner).recover();
    const shards = await new RecordStore(owner.rows, owner.env).loadShards(owner.shards);
    await owner.leave(new Map(shards.map(({ number, version }) => [number, version])), true);
  }
}
