/** Concurrent changes of one key share a write, and each still behaves as if it ran alone. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { kv, startQuorate, type Quorate } from '../../../kv/index.ts';
import { encodeKey, unwrapChecked } from '../../../kv/key.ts';
import { inspectKey } from '../../../kv/tools/admin/keys.ts';
import { assertWatchMissesNothing, WATCHED } from '../kit/combined-watch.ts';

const increment = (count: number | null) => (count ?? 0) + 1;

for (const threads of [0, 1])
  describe(`combined changes (threads: ${threads})`, () => {
    let quorate: Quorate;
    before(async () => (quorate = await startQuorate({ dataDir: null, logger: false, threads })).ready());
    after(() => quorate.stop());

    it('each get their own result, and one that throws affects no other', async () => {
      const failing = (count: number | null): number => assert.fail(`saw ${count}`);
      const results = await Promise.allSettled([
        kv.update('count', increment),
        kv.update('count', increment),
        kv.update('count', failing),
        kv.compareAndSet('count', 2, 10),
        kv.compareAndSet('count', 2, 20),
        kv.update('count', increment),
      ]);
      const outcomes = results.map((one) => (one.status === 'fulfilled' ? one.value : (one.reason as Error).message));
      assert.deepEqual(outcomes, [1, 2, 'saw 2', true, false, 11]);
      assert.equal(await kv.get('count'), 11);
    });

    it('take a few writes instead of one each', async () => {
      await kv.set('many', 0);
      const events = kv.watch({ key: 'many' });
      await events.next();
      await Promise.all(Array.from({ length: 200 }, () => kv.update('many', increment)));
      let writes = 0;
      for await (const event of events) {
        if (event.kind === 'value') writes += 1;
        if (event.kind === 'value' && event.value === 200) break;
      }
      assert.ok(writes < 10, `${writes} writes`);
    });

    for (const [name, changes] of WATCHED)
      it(`show a watch each value or a gap: ${name}`, () => assertWatchMissesNothing(name, changes));

    it('do not pass a TTL on to a key that is deleted and created again', async () => {
      await kv.set('session', 1, { ttlMs: 600_000 });
      const changes = [increment, () => null, increment, () => null, increment];
      assert.deepEqual(await Promise.all(changes.map((fn) => kv.update<number>('session', fn))), [2, null, 1, null, 1]);
      const stored = await inspectKey('PaxosKV', unwrapChecked('test', encodeKey('session')), 5000);
      assert.deepEqual([stored?.value, stored?.lifetimes], [1, {}]);
    });
  });
