/** The schedules of a shard and their lanes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SCHEDULES, ShardRecord } from '../../../kv/actors/storage/shard-record.ts';
import type { OwnedRows } from '../../../kv/shards/owned-rows.ts';

// Otherwise the dispatchers of timers and cleanups would ask for the permits of the messages in an acquired shard.
test('a lane has rows only in the schedules of messages and tasks', () => {
  const record = new ShardRecord({} as OwnedRows, 0, undefined);
  record.addLane(JSON.stringify(['!tenant', [1, 0], [2, 0]]));
  const counts = Object.entries(SCHEDULES).map(([name, schedule]) => [name, record.find(schedule, '!tenant')?.count]);
  assert.deepEqual(Object.fromEntries(counts.filter(([, count]) => count !== undefined)), { inbox: 1, tasks: 2 });
});
