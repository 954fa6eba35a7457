/** Checks what library-program.ts has stored, through the public API. It also runs in virtual time. */
import assert from 'node:assert/strict';
import * as quorate from '../../kv/index.ts';
import { until } from '../kit/wait.ts';
import { RECORDED_AT } from './application.ts';
import { KEY_COUNT, RECEIVERS, shelfClass, titleOf, type Library, type Size } from './library.ts';

async function assertDeep({ shelves }: Library, size: Size): Promise<void> {
  let next = 0;
  for (let rows, after; (rows = await shelves.get('deep').list(after)).length > 0; after = rows.at(-1)?.key)
    for (const row of rows) {
      if (next === 7) next += 1;
      assert.deepEqual(row, { key: titleOf(next), value: next++ });
    }
  assert.equal(next, size.rows, 'the rows');
  next = 0;
  for await (const { event } of shelves.events('deep')) {
    assert.equal(event, next);
    if ((next += 10) >= size.rows) break;
  }
}

/** The new messages are sent first, and must still run last. */
export async function assertLibraryWhole(library: Library, size: Size): Promise<void> {
  const { shelves, returns } = library;
  const last = size.messages / RECEIVERS.length - 1;
  const expected = [
    ...RECEIVERS.map((key) => [returns, key, [last, 'new']] as const),
    [shelves, 'undeployed', ['added', 'behind', 'new']] as const,
  ];
  await Promise.all(expected.map(([type, key]) => type.send(key).note('new')));
  let count = 0;
  for await (const { key, state } of shelves.scan({ prefix: 'small ' })) {
    assert.deepEqual(state.items, [Number(key.slice('small '.length))]);
    count += 1;
  }
  assert.equal(count, size.actors, 'the actors');
  await assertDeep(library, size);
  for (const [type, key, items] of expected) {
    await until(async () => (await type.peek(key))?.items.includes('new') === true, `the messages of ${key}`);
    assert.deepEqual({ key, messages: (await type.peek(key))?.items }, { key, messages: items });
  }
  assert.deepEqual(await shelves.parked(), []);
}

export async function assertKeysOfFormat1(): Promise<void> {
  const cards = quorate.actors('card', shelfClass(quorate));
  const repeat = (i: number): Promise<void> =>
    cards.get('keys', { idempotencyKey: `key ${i}`, firstSentAt: RECORDED_AT }).count(i);
  await repeat(KEY_COUNT - 100);
  await assert.rejects(repeat(0), { code: 'too_old' });
  assert.deepEqual(await cards.peek('keys'), { items: [KEY_COUNT - 1] });
}
