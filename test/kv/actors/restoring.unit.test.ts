/** What hosts do while an operator restores the store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ListedRegister } from '../../../kv/backends/registers.ts';
import { currentScheduler } from '../../../kv/calls/scheduler.ts';
import { registersAt } from '../../../kv/coordination/registers.ts';
import { RESTORE_MARKER } from '../../../kv/restore-marker.ts';
import { LOGS } from '../../../kv/shards/log-format.ts';
import { MAPS } from '../../../kv/shards/shard-map.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { Counter, labels, onOneNode, simulateActors } from './kit.ts';
import { registersIn } from './registers.ts';

class Alarm extends Counter {
  addLater(amount: number): void {
    this.after('add', 1000, 'add', amount);
  }
}

test('no call, message or timer runs while a restore is incomplete, and all see the restored actor afterward', async () => {
  let backup: ListedRegister[] = [];
  await onOneNode(Alarm, {}, async (subjects) => {
    await subjects.get('a').add(1);
    await subjects.get('a').addLater(10);
    await subjects.send('a', { delayMs: 1000 }).add(100);
    backup = (await Promise.all([MAPS, ROWS, LOGS].map(registersIn))).flat();
  });
  await simulateActors(Alarm, { nodes: 1, seed: 2, storage: 'memory' }, ({ cluster, subjects }) =>
    cluster.nodes[0].run(async () => {
      const registers = registersAt(currentScheduler());
      await registers.swap(RESTORE_MARKER, 0, 'checksum');
      const added = subjects.get('a').add(1000);
      for (const { key, bytes } of backup) {
        await sleep(1000);
        assert.equal((await registers.swap(key, 0, bytes)).isWritten, true);
      }
      await sleep(6000);
      assert.deepEqual(labels(), []);
      await registers.change(RESTORE_MARKER, () => null);
      assert.ok((await added) > 1000);
      await sleep(3000);
      assert.deepEqual(await subjects.peek('a'), { count: 1111 });
    }),
  );
});
