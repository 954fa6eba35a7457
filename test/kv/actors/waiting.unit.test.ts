/** Messages that wait for a long time keep their order and their idempotency keys, and an operator can see them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HEADS } from '../../../kv/actors/storage/row-keys.ts';
import { actors, type ParkedMessage } from '../../../kv/index.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, itemsOf, Journal, onOneNode, simulateActors, TYPE } from './kit.ts';

const KEYED = { idempotencyKey: 'webhook' };

test('a duplicate that waits behind a parked message for longer than the retention does not run', () =>
  onOneNode(Journal, { attemptsMax: 1, retentionMs: 10_000, idleMs: 500 }, async (subjects) => {
    await subjects.send('a', KEYED).note('paid');
    await subjects.send('a').noteAfterFailures('broken', 1);
    await sleep(1000);
    await subjects.send('a', KEYED).note('paid');
    await sleep(30_000);
    await subjects.retry((await subjects.parked())[0] as ParkedMessage);
    await sleep(1000);
    assert.deepEqual(await itemsOf(), ['paid', 'broken']);
    await subjects.send('a', KEYED).note('paid');
    await sleep(1000);
    assert.deepEqual(await itemsOf(), ['paid', 'broken', 'paid']);
  }));

test('a parked message does not run again if a duplicate succeeded longer ago than the retention', () =>
  onOneNode(Journal, { attemptsMax: 1, retentionMs: 10_000, afterParking: 'continue' }, async (subjects) => {
    for (let i = 0; i < 2; i++) await subjects.send('a', KEYED).noteAfterFailures('paid', 1);
    await sleep(30_000);
    assert.equal(await subjects.retry((await subjects.parked())[0] as ParkedMessage), true);
    await sleep(1000);
    assert.deepEqual([await itemsOf(), await subjects.parked()], [['paid'], []]);
  }));

test('delayed messages that became due during a retry run in the order of their due times', () =>
  onOneNode(Journal, {}, async (subjects) => {
    await subjects.send('a', { delayMs: 2000 }).note('late');
    await subjects.send('a').noteAfterFailures('flaky', 2);
    await sleep(100);
    await subjects.send('a', { delayMs: 400 }).note('early');
    await sleep(5000);
    assert.deepEqual(await itemsOf(), ['flaky', 'early', 'late']);
  }));

test('a message for a method that is never deployed is reported as blocking, and can be discarded', () => {
  class Former extends Journal {
    removed(): void {}
  }
  return simulateActors(Journal, { nodes: 1 }, async ({ cluster, subjects }) => {
    const [n1] = cluster.nodes;
    const blocked = async () =>
      (await n1.quorate.metrics()).actors.flatMap(({ type, blockedActors }) => (type === TYPE ? [blockedActors] : []));
    await n1.run(() => actors(TYPE, Former, { host: false }).send('a').removed());
    await n1.run(() => subjects.send('a').note('later'));
    await cluster.advance(80_000);
    const [parked] = (await n1.run(() => subjects.parked())) as [ParkedMessage];
    const { code } = parked.error as { code: string };
    assert.deepEqual([parked.method, parked.isBlocking, code, await blocked()], ['removed', true, 'no_method', [1]]);
    assert.equal(await n1.run(() => subjects.discard(parked)), true);
    await cluster.advance(20_000);
    assert.deepEqual([await n1.run(() => itemsOf()), await blocked()], [['later'], [0]]);
    assert.deepEqual(await n1.run(countByLetter), { [HEADS]: 1 });
  });
});
