/** Tests when a node refuses to be the source of a state transfer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { firstConfig } from '../../../kv/membership/config.ts';
import { TransferServer, type Expectation } from '../../../kv/membership/transfer-server.ts';
import { createHardState } from '../../../kv/storage/hard-state.ts';
import type { Replica } from '../../../kv/storage/replica.ts';
import { Storage } from '../../../kv/storage/storage.ts';
import type { Pid, Self } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';

test('a source serves only after its tables have adopted the epoch, and only as the member that was expected', async () => {
  const me = { name: 'n1@127.0.0.1', id: 'one' };
  const config = firstConfig('cluster', 1, [me], 'memory');
  const storage = await Storage.create({ me, env: realEnv, files: null, onError: () => undefined });
  const saved = { ...createHardState(me.id, me.name, 'memory'), config, syncedEpoch: 1 };
  const server = new TransferServer({} as Self, { storage, saved } as Replica);
  const ask = (differing: Partial<Expectation> = {}): unknown =>
    server.answer({} as Pid, { id: me.id, epoch: 1, syncedEpoch: 1, ...differing }, { kind: 'tables', track: false });

  assert.equal(ask(), null);
  storage.adopt(config, 1);
  storage.tableOf('jobs');
  assert.deepEqual(ask(), ['jobs']);
  for (const differing of [{ id: 'other' }, { epoch: 2 }, { syncedEpoch: 2 }]) assert.equal(ask(differing), null);
  await storage.close();
  assert.equal(ask(), null);
});
