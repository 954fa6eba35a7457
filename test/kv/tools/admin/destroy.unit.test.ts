/** An operator destroys only the actor that was shown. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { currentScheduler } from '../../../../kv/calls/scheduler.ts';
import { Actor, actors } from '../../../../kv/index.ts';
import { inspectActor } from '../../../../kv/tools/admin/actors.ts';
import { repairActor } from '../../../../kv/tools/admin/repairs.ts';
import { simulate } from '../../../../kv/tools/testing/index.ts';

class Diary extends Actor {
  state = {};
  pages = this.storage<number, string>('pages');

  write(page: number) {
    this.pages.set(page, 'text');
  }

  remind() {
    this.after('reminder', 3_600_000, 'write', 0);
  }
}

const diaries = actors('diary', Diary, { idleMs: 1000 });
const address = { type: 'diary', key: 'anna' };
const shown = async (): Promise<string> => (await inspectActor(currentScheduler(), address)).contentsEtag;
const destroy = (etag: string) => repairActor(currentScheduler(), address, { kind: 'destroy', etag, by: 'test' });

for (const pauseMs of [0, 10_000])
  test(`a new row or timer refuses the destruction of an actor that is ${pauseMs === 0 ? 'active' : 'asleep'}`, () =>
    simulate({ nodes: 1 }, async (cluster) => {
      const [node] = cluster.nodes;
      await node.run(() => diaries.get('anna').write(2));
      for (const change of [() => diaries.get('anna').write(1), () => diaries.get('anna').remind()]) {
        const etag = await node.run(shown);
        await node.run(change);
        await cluster.advance(pauseMs);
        assert.equal(await node.run(() => destroy(etag)), false);
      }
      assert.equal(await node.run(async () => destroy(await shown())), true);
    }));
