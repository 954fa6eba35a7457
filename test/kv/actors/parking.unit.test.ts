/** Messages that fail: their retries, their parking, and the wait for a deploy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actors, type ParkedMessage } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { recordLog, sleep } from '../coordination/singletons/kit.ts';
import { assertBackoff, itemsOf, Journal, keysUpTo, labels, onOneNode, runs, simulateActors, TYPE } from './kit.ts';

test('a message that throws is rolled back, and retried with backoff before the later ones', () =>
  onOneNode(Journal, { idleMs: 500 }, async (subjects, { log }) => {
    await subjects.send('a').noteAfterFailures('flaky', 3);
    await subjects.send('a').note('later');
    await sleep(7500);
    const attempts = runs.slice(0, 4);
    assertBackoff(attempts, [1000, 2000, 4000]);
    assert.deepEqual(await itemsOf(), ['flaky', 'later']);
    assert.equal(new Set(attempts.map(({ callId }) => callId)).size, 1);
    assert.ok(log.has('actor_message_failed', { detail: /flaky failed/ }));
  }));

test('a parked message blocks the later messages of its actor, but no call and no other key', () =>
  onOneNode(Journal, { attemptsMax: 2, retryMs: 10, concurrency: 1, idleMs: 500 }, async (subjects, { log }) => {
    await subjects.send('a').noteAfterFailures('broken', 99);
    await subjects.send('a').note('later');
    await sleep(11_000);
    await subjects.send('b').note('other key');
    await subjects.get('a').note('call');
    await sleep(100);
    assert.deepEqual([await itemsOf(), await itemsOf('b')], [['call'], ['other key']]);
    const [{ id, parkedAt, error, ...rest }] = (await subjects.parked()) as [ParkedMessage];
    const message = { key: 'a', method: 'noteAfterFailures', args: ['broken', 99], attempts: 2, isBlocking: true };
    assert.deepEqual([rest, String(error)], [message, 'RangeError: broken failed']);
    assert.ok(Math.abs(parkedAt.getTime() - (runs[1]?.atMs ?? 0)) < 10);
    assert.equal(log.all('actor_message_parked', { id, level: 'error', isBlocking: true }).length, 1);
  }));

for (const [action, items] of [
  ['retry', ['flaky', 'later']],
  ['discard', ['later']],
] as const)
  test(`after a restart, ${action} unblocks the actor, and applies once`, () =>
    simulateActors(Journal, { nodes: 1, actors: { attemptsMax: 2, retryMs: 10 } }, async ({ cluster, subjects }) => {
      const [n1] = cluster.nodes;
      await n1.run(() =>
        Promise.all([subjects.send('a').noteAfterFailures('flaky', 3), subjects.send('a').note('later')]),
      );
      await cluster.advance(1000);
      cluster.crash(n1);
      await cluster.restart(n1);
      await n1.run(async () => {
        const [parked] = (await subjects.parked('a')) as [ParkedMessage];
        assert.deepEqual([await subjects[action](parked), await subjects[action](parked)], [true, false]);
        await sleep(1500);
        assert.deepEqual([await itemsOf(), await subjects.parked()], [items, []]);
      });
    }));

test("with afterParking: 'continue', later messages pass the parked ones, which are all listed", () =>
  onOneNode(Journal, { attemptsMax: 1, afterParking: 'continue' }, async (subjects) => {
    const broken = keysUpTo(70);
    await Promise.all(broken.map((item) => subjects.send('a').noteAfterFailures(item, 1)));
    await subjects.send('b').noteAfterFailures('of b', 1);
    await subjects.send('a').note('later');
    await sleep(500);
    const parked = await subjects.parked();
    assert.deepEqual(
      parked.map(({ args: [item], isBlocking }) => [item, isBlocking]),
      [...broken, 'of b'].map((item) => [item, false]),
    );
    assert.deepEqual([await subjects.parked('b'), await subjects.parked('c')], [parked.slice(-1), []]);
    await subjects.retry(parked[5] as ParkedMessage);
    await sleep(100);
    assert.deepEqual([await itemsOf(), (await subjects.parked('a')).length], [['later', 'k5'], 69]);
  }));

test('whatever a method throws is parked, also an error that quorate uses itself', () => {
  const thrown = [
    undefined,
    () => undefined,
    new Error('x'.repeat(500_000)),
    { code: 'no_method' },
    { code: 'too_old' },
  ];
  class Throwing extends Journal {
    fail(): void {
      throw thrown[Number(this.key)];
    }
  }
  return onOneNode(Throwing, { attemptsMax: 1 }, async (subjects) => {
    for (const i of thrown.keys()) await subjects.send(String(i)).fail();
    await sleep(100);
    const parked = await subjects.parked();
    assert.equal(parked.length, thrown.length);
    assert.ok(parked.every(({ error }) => !(error instanceof Error) || error.message.length < 2000));
  });
});

test('retry and discard refuse what is not a message, and find nothing for an unknown id', () =>
  onOneNode(Journal, {}, async (subjects) => {
    for (const action of ['retry', 'discard'] as const) {
      for (const message of [undefined, 'id', { key: 'a' }, { id: 'id' }, { key: 1, id: 'id' }])
        await assert.rejects(subjects[action](message as never), { code: 'invalid_value' });
      for (const id of ['', 'unknown', '😀'.repeat(5000)])
        assert.equal(await subjects[action]({ key: 'a', id }), false);
    }
    await assert.rejects(subjects.parked(7 as never), { code: 'invalid_value' });
  }));

test('a message for a method that its host lacks waits for the deploy, and uses no attempt', () => {
  class Newer extends Journal {
    noteTwice(item: string): void {
      this.note(item + item);
    }
  }
  return simulate({ nodes: 1 }, async (cluster) => {
    const [[n1], log] = [cluster.nodes, recordLog(cluster)];
    const newer = await n1.run(() => (actors(TYPE, Journal, { attemptsMax: 1 }), actors(TYPE, Newer, { host: false })));
    await n1.run(() => Promise.all([newer.send('a').noteTwice('new'), newer.send('a').note('later')]));
    await cluster.advance(12_000);
    assert.deepEqual(await n1.run(() => Promise.all([newer.peek('a'), newer.parked()])), [undefined, []]);
    assert.equal(log.all('actor_message_waits').length, 1);
    await cluster.stop(n1);
    await cluster.restart(n1);
    await n1.run(() => actors(TYPE, Newer));
    await cluster.advance(6000);
    assert.deepEqual(await n1.run(() => newer.peek('a')), { items: ['newnew', 'later'] });
  });
});

test('a message for a state version that its host lacks waits for the deploy', () => {
  class Newer extends Journal {
    static readonly stateVersion = 2;
    static readonly migrations = { 2: (state: unknown): unknown => state };
  }
  return simulate({ nodes: 1 }, async (cluster) => {
    const [n1] = cluster.nodes;
    const deploy = async (Class: typeof Journal, item: string): Promise<void> => {
      await cluster.stop(n1);
      await cluster.restart(n1);
      await n1.run(() => actors(TYPE, Class, { attemptsMax: 1 }).send('a').note(item));
      await cluster.advance(6000);
    };
    runs.length = 0;
    await deploy(Newer, 'first');
    await deploy(Journal, 'second');
    assert.deepEqual(labels(), ['first']);
    await deploy(Newer, 'third');
    assert.deepEqual(labels(), ['first', 'second', 'third']);
  });
});

test('a message that hangs uses up its attempts, and has no effect when it ends after all', () =>
  onOneNode(Journal, { attemptsMax: 1, afterParking: 'continue' }, async (subjects) => {
    await subjects.send('a').noteSlowly('hangs', 300_001);
    await subjects.send('a').note('later');
    await sleep(310_000);
    const [{ error }] = (await subjects.parked()) as [ParkedMessage];
    assert.match(String(error), /did not finish within/);
    assert.deepEqual(await itemsOf(), ['later']);
  }));
