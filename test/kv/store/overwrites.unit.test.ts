/** Concurrent sets of one key share a write, and each still behaves as if it ran alone. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { Overwrites } from '../../../kv/bucket/operations/overwrites.ts';
import { ABSENT, ENDED, type OperationRequest, type Settle, type Settled } from '../../../kv/bucket/requests.ts';
import { kv, PaxosKV, startQuorate, type Quorate } from '../../../kv/index.ts';
import { encodeKey, unwrapChecked } from '../../../kv/key.ts';
import { inspectKey } from '../../../kv/tools/admin/keys.ts';
import { realEnv } from '../../../runtime/internal.ts';
import { assertWatchMissesNoSet } from '../kit/combined-watch.ts';

for (const threads of [0, 1])
  describe(`combined sets (threads: ${threads})`, () => {
    let quorate: Quorate;
    before(async () => (quorate = await startQuorate({ dataDir: null, logger: false, threads })).ready());
    after(() => quorate.stop());

    it('return their own values, and leave the last one', async () => {
      assert.deepEqual(await Promise.all([1, 2, 3, 4].map((n) => kv.set('last', n))), [1, 2, 3, 4]);
      assert.equal(await kv.get('last'), 4);
    });

    it('are not overtaken by a later write', async () => {
      const { signal } = new AbortController();
      const later = [
        () => kv.delete('order'),
        () => kv.set('order', 9, { signal }),
        () => kv.set('order', 8, { timeoutMs: 5000 }),
      ];
      for (const [i, expected] of [null, 9, 8].entries()) {
        await Promise.all([kv.set('order', 1), kv.set('order', 2), kv.set('order', 3), later[i]?.()]);
        assert.equal(await kv.get('order'), expected);
      }
    });

    it('keep the TTL of an earlier one', async () => {
      const until = Date.now() + 600_000;
      await Promise.all([kv.set('ttl', 1), kv.set('ttl', 2, { until }), kv.set('ttl', 3)]);
      const stored = await inspectKey('PaxosKV', unwrapChecked('test', encodeKey('ttl')), 5000);
      assert.deepEqual([stored?.value, Object.keys(stored?.lifetimes ?? {})], [3, ['until']]);
    });

    it('all fail on a write-once key', async () => {
      await PaxosKV.put('fixed', 0);
      await Promise.all([1, 2, 3].map((n) => assert.rejects(kv.set('fixed', n), { code: 'write_once' })));
    });

    it('show a watch each value or a gap', () => assertWatchMissesNoSet('watched'));
  });

it('only sets with nearly the same deadline share a write', async () => {
  const sent: [OperationRequest, Settle][] = [];
  const overwrites = new Overwrites({ ...realEnv, now: () => 500 }, (...args) => void sent.push(args));
  const write = { kind: 'write', key: 'k', lifetime: 'kept', expected: 'any', guard: null, timeoutMs: 1000 } as const;
  for (const atMs of [0, 95, 100, 400]) overwrites.run({ ...write, value: `at ${atMs}` }, atMs, () => undefined);
  sent[0]?.[1]({ kind: 'no_quorum' });
  await new Promise(setImmediate);
  assert.deepEqual(
    sent.slice(1).map(([request]) => request),
    [
      { ...write, value: 'at 100', timeoutMs: 600, isCombined: true },
      { ...write, value: 'at 400', timeoutMs: 900, isCombined: false },
    ],
  );
});

it('a set that has waited while its bucket stopped is reported as stopped, and not as a missing bucket', () => {
  const [sent, outcomes]: [Settle[], Settled[]] = [[], []];
  const overwrites = new Overwrites({ ...realEnv, endOfTurn: (fn) => fn() }, (_, settle) => void sent.push(settle));
  const write = { kind: 'write', key: 'k', lifetime: 'kept', expected: 'any', guard: null, timeoutMs: 1000 } as const;
  for (const value of ['first', 'second']) overwrites.run({ ...write, value }, 0, (one) => void outcomes.push(one));
  sent[0]?.(ENDED);
  sent[1]?.(ABSENT);
  assert.deepEqual(outcomes, [ENDED, ENDED]);
});
