/** Messages, rows, idempotency keys and events that are done leave no register behind. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HEADS, SHARDS, STORAGE } from '../../../kv/actors/storage/row-keys.ts';
import { nameInKey } from '../../../kv/backends/registers.ts';
import type { ParkedMessage } from '../../../kv/index.ts';
import { MAILBOXES } from '../../../kv/shards/mailboxes.ts';
import { ROWS } from '../../../kv/shards/stored-rows.ts';
import { sleep } from '../coordination/singletons/kit.ts';
import { countByLetter, itemsOf, Journal, keysUpTo, onOneNode, simulateActors } from './kit.ts';
import { APPLIED_MS, registersIn } from './registers.ts';
import { Table } from './table.ts';

/** Waits until the log is empty. Resolves to the first letter of each stored row, except those of the shards. */
async function storedRows(): Promise<string[]> {
  await sleep(APPLIED_MS);
  assert.deepEqual(await registersIn(MAILBOXES), []);
  const letters = (await registersIn(ROWS)).map(({ key }) => (nameInKey(key) as string).charAt(0));
  return letters.filter((letter) => letter !== SHARDS);
}

test('messages that were sent, forwarded, delayed, retried and discarded leave nothing', () => {
  class Mailing extends Journal {
    mail(): void {}
  }
  const options = { idleMs: 500, attemptsMax: 2, retryMs: 10, readOnly: ['mail'] } as const;
  return onOneNode(Mailing, options, async (subjects) => {
    await subjects.send('a').noteAfterFailures('broken', 2);
    await subjects.send('sender').forward('a', keysUpTo(20));
    await Promise.all(keysUpTo(300).map((item) => subjects.send('a', { delayMs: 1000 }).note(item)));
    await subjects.send('a').noteAfterFailures('flaky', 1);
    await subjects.send('a').mail();
    assert.ok((await storedRows()).length > 320);
    await subjects.discard((await subjects.parked())[0] as ParkedMessage);
    assert.deepEqual([await storedRows(), (await itemsOf()).length], [[HEADS], 321]);
  });
});

test('expired idempotency keys and events leave nothing, not even the actor if it has no state', () =>
  onOneNode(Table, { idleMs: 500, retentionMs: 15_000 }, async (subjects) => {
    await Promise.all(keysUpTo(20).map((idempotencyKey) => subjects.send('a', { idempotencyKey }).publish([1])));
    assert.ok((await storedRows()).length > 22);
    await sleep(6000);
    assert.deepEqual(await storedRows(), []);
  }));

test('deleted and destroyed rows leave nothing', () =>
  onOneNode(Table, { idleMs: 500 }, async (subjects) => {
    await Promise.all([subjects.send('a').fill(0, 20), subjects.send('b').fill(0, 510)]);
    assert.equal((await storedRows()).length, 532);
    await Promise.all([subjects.send('a').clear(1, 20), subjects.send('b').remove()]);
    assert.deepEqual(await storedRows(), [HEADS, STORAGE]);
  }));

test('the rows of an actor are deleted although its host crashed right after destroy', () =>
  simulateActors(Table, { nodes: 1 }, async ({ cluster, on }) => {
    const [n1] = cluster.nodes;
    await on(n1).fill(0, 20);
    await on(n1).remove();
    cluster.crash(n1);
    await cluster.restart(n1);
    assert.equal((await n1.run(countByLetter))[STORAGE], 20);
    await cluster.advance(APPLIED_MS);
    assert.ok(!(await n1.run(storedRows)).includes(STORAGE));
  }));
