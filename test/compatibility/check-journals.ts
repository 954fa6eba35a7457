/** Checks what write-journals.ts has stored. It uses only the public API, so it holds for any way to store actors. */
import assert from 'node:assert/strict';
import * as quorate from '../../kv/index.ts';
import { until } from '../kit/wait.ts';
import { MINUTE_MS, RECORDED_AT, VALUE } from './application.ts';
import { LONG_KEY, ROW_COUNT, rowOf, startJournals, type Journal, type Journals } from './journals.ts';

const { kv } = quorate;
const NUMBERS = Array.from({ length: ROW_COUNT }, (_, number) => number);

type Type = quorate.Actors<Journal>;
type Expected = readonly (readonly [type: Type, key: string, items: readonly unknown[]])[];

/** `peek` activates no actor, so the stored messages must arrive by themselves. */
async function assertItems(expected: Expected): Promise<void> {
  for (const [type, key, items] of expected) {
    const read = async (): Promise<unknown[]> => (await type.peek(key))?.items ?? [];
    await until(async () => (await read()).length >= items.length, `the messages of ${type.type} ${key}`);
    assert.deepEqual({ key, items: await read() }, { key, items });
  }
}

/** Sends each actor a new message, which makes it read its mailbox. Only that message may add an item. */
async function assertNoMoreItems(expected: Expected): Promise<void> {
  await Promise.all(expected.map(([type, key]) => type.send(key).note('new')));
  await assertItems(expected.map(([type, key, items]) => [type, key, [...items, 'new']]));
}

/** Each attempt of a task has stored its `callId`, which must not change. */
async function assertAttempts(counts: Readonly<Record<string, number>>): Promise<void> {
  for (const [name, count] of Object.entries(counts)) {
    const read = async (): Promise<string[]> => (await kv.get<string[]>(['attempts', name])) ?? [];
    await until(async () => (await read()).length >= count, `the task ${name}`);
    const callIds = await read();
    assert.deepEqual([name, callIds.length, new Set(callIds).size], [name, count, 1]);
  }
}

async function assertEvents(journals: Type, after: string | undefined, numbers: readonly number[]): Promise<void> {
  const [{ cursor: last }, events] = [await journals.snapshot(LONG_KEY), [] as unknown[]];
  for await (const { cursor, event } of journals.events(LONG_KEY, { after })) {
    events.push(event);
    if (cursor === last) break;
  }
  assert.deepEqual(
    events,
    numbers.map((number) => ({ number })),
  );
}

async function assertRowsAndEvents({ journals }: Journals, numbers: readonly number[]): Promise<void> {
  const rows = numbers.filter((key) => key !== 60).map((key) => ({ key, value: key === 10 ? 'changed' : rowOf(key) }));
  assert.deepEqual(await journals.get(LONG_KEY).listRows(), rows);
  await assertEvents(journals, undefined, numbers);
  await assertEvents(journals, (await kv.get<string>('cursor')) ?? '', numbers.slice(ROW_COUNT - 3));
  assert.deepEqual([await journals.peek('destroyed'), await journals.get('destroyed').listRows()], [undefined, []]);
}

async function assertKeysAreUsed({ journals }: Journals): Promise<void> {
  assert.equal(await journals.get('keys', { idempotencyKey: 'call' }).note('call'), 2);
  await assert.rejects(journals.get('keys', { idempotencyKey: 'call' }).note('other'), { code: 'key_reused' });
  await journals.send('keys', { idempotencyKey: 'message' }).note('message');
}

async function assertParked({ fragile }: Journals): Promise<void> {
  const parked = (await fragile.parked()).toSorted((a, b) => a.key.localeCompare(b.key));
  assert.deepEqual(
    parked.map(({ key, method, args, attempts, isBlocking }) => [key, method, args, attempts, isBlocking]),
    [
      ['parked', 'noteUnlessRecording', ['parked'], 1, true],
      ['tasks', 'work', ['parked'], 1, false],
    ],
  );
  const ids = new Map(await kv.get<[string, string][]>('parked ids'));
  for (const { key, id, error, parkedAt } of parked) {
    assert.deepEqual([id, String(error)], [ids.get(key), 'RangeError: parked has failed']);
    assert.ok(Math.abs(parkedAt.getTime() - RECORDED_AT) < 5 * MINUTE_MS);
  }
}

/** The actors whose recorded messages have all run ten minutes after the recording. */
function settled({ journals, inboxes }: Journals): Expected {
  return [
    [inboxes, 'waiting', [VALUE, 'once', 'in a transaction']],
    [inboxes, LONG_KEY, ['first', 'second']],
    [inboxes, 'half-committed', ['first', 'second']],
    [inboxes, 'half-uncommitted', []],
    [journals, 'half-taken', ['taken']],
    [journals, 'keys', ['message', 'call']],
    [journals, 'committer', ['sent to half-committed']],
    [journals, 'crasher', ['before']],
  ];
}

/** It must run ten minutes after the recording. */
export async function assertJournalsOpen(): Promise<void> {
  const types = startJournals(quorate);
  const { journals, fragile, inboxes } = types;
  await assertParked(types);
  await assertRowsAndEvents(types, NUMBERS);
  await assertItems([...settled(types), [journals, 'delayed', ['at once', 5]], [inboxes, 'delayed', [5]]]);
  await assertAttempts({ finished: 1, running: 2, failed: 1, parked: 1 });
  await assertKeysAreUsed(types);
  // This wakes the interrupted senders too. A message that they repeat shows up now or after the next start.
  await assertNoMoreItems(settled(types));
  assert.equal(await journals.get('failed').note('early'), 3);
  assert.equal(await fragile.get('parked').note('early'), 1);
  await journals.get(LONG_KEY).fill(ROW_COUNT, ROW_COUNT + 1);
}

/** It must run two hours after the recording, on the store that `assertJournalsOpen` has left. */
export async function assertJournalsContinue(): Promise<void> {
  const types = startJournals(quorate);
  const { journals, fragile, inboxes } = types;
  await assertParked(types);
  for (const message of await fragile.parked()) assert.equal(await fragile.retry(message), true);
  const expected: Expected = [
    ...settled(types).map(([type, key, items]) => [type, key, [...items, 'new']] as const),
    [journals, 'delayed', ['at once', 5, 60]],
    [inboxes, 'delayed', [5, 60]],
    [journals, 'failed', ['before', 'call', 'early', 'failed', 'behind']],
    [fragile, 'parked', ['early', 'parked', 'behind']],
  ];
  await assertItems(expected);
  await assertKeysAreUsed(types);
  await assertNoMoreItems(expected);
  await assertAttempts({ finished: 1, running: 2, failed: 2, parked: 2 });
  await assertRowsAndEvents(types, [...NUMBERS, ROW_COUNT]);
  assert.deepEqual([await journals.parked(), await fragile.parked(), await inboxes.parked()], [[], [], []]);
}
