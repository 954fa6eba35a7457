/** Leaves the actors of journals.ts in every state that a crash can leave. check-journals.ts has the expectations. */
import type { Actors, SqlRunner } from '../../kv/index.ts';
import { until } from '../kit/wait.ts';
import { MINUTE_MS, VALUE, type Package } from './application.ts';
import { INTERRUPTED, reached } from './interruptions.ts';
import { LONG_KEY, ROW_COUNT, startJournals, type Journal, type Journals } from './journals.ts';

/** Calls `send` in a Postgres transaction of the application. The other modes pass no transaction. */
export type InTransaction = (send: (options: { transaction?: SqlRunner }) => Promise<void>) => Promise<void>;

function untilNoted(type: Actors<Journal>, key: string, item: string): Promise<void> {
  return until(async () => (await type.peek(key))?.items.includes(item) === true, `${item} at ${key}`);
}

/** The last rows, the edit and the last events are too few for a page, so they stay in the head. */
async function writeRowsAndEvents({ kv }: Package, { journals }: Journals): Promise<void> {
  const archive = journals.get(LONG_KEY);
  await archive.fill(0, ROW_COUNT - 3);
  await kv.set('cursor', (await journals.snapshot(LONG_KEY)).cursor);
  await archive.fill(ROW_COUNT - 3, ROW_COUNT);
  await archive.edit(10, 60);
  await journals.get('destroyed').fill(0, 2);
  await journals.get('destroyed').remove();
}

async function writeWaiting({ journals, inboxes }: Journals, inTransaction: InTransaction): Promise<void> {
  await inboxes.send('waiting').note(VALUE);
  for (const _ of [1, 2]) await inboxes.send('waiting', { idempotencyKey: 'twice' }).note('once');
  await inTransaction((options) => inboxes.send('waiting', options).note('in a transaction'));
  await journals.get('sender').forward(LONG_KEY, ['first', 'second']);
  // The hosted type moves its delayed messages from the mailbox into its rows.
  for (const type of [journals, inboxes])
    for (const minutes of [60, 5]) await type.send('delayed', { delayMs: minutes * MINUTE_MS }).note(minutes);
  await journals.send('delayed').note('at once');
  await untilNoted(journals, 'delayed', 'at once');
  await journals.send('keys', { idempotencyKey: 'message' }).note('message');
  await untilNoted(journals, 'keys', 'message');
  await journals.get('keys', { idempotencyKey: 'call' }).note('call');
}

async function writeFailures({ kv }: Package, { journals, fragile }: Journals): Promise<void> {
  await journals.get('failed').sendThree();
  await untilNoted(journals, 'failed', 'before');
  await fragile.send('parked').noteUnlessRecording('parked');
  await fragile.send('parked').note('behind');
  await fragile.send('tasks').work('parked');
  await until(async () => (await fragile.parked()).length === 2, 'the parked message and the parked task');
  await kv.set(
    'parked ids',
    (await fragile.parked()).map(({ key, id }) => [key, id]),
  );
  for (const name of ['finished', 'failed', 'running'] as const) {
    await journals.send('tasks').work(name);
    await until(async () => (await kv.get(['attempts', name])) !== null, `the task ${name}`);
  }
  // These calls commit what has happened before them.
  for (const key of ['failed', 'tasks']) await journals.get(key).note('call');
}

async function writeHalfSent({ journals }: Journals): Promise<void> {
  await journals.get('committer').forward('half-committed', ['first', 'second']);
  await journals.get('crasher').note('before');
  void journals.get('crasher').forward('half-uncommitted', ['never']);
  await journals.send('half-taken').note('taken');
  await until(
    () => reached.size === INTERRUPTED.length,
    () => `more interruptions than ${[...reached].join()}`,
  );
}

export async function writeJournals(quorate: Package, inTransaction: InTransaction): Promise<void> {
  const types = startJournals(quorate, true);
  await writeRowsAndEvents(quorate, types);
  await writeWaiting(types, inTransaction);
  await writeFailures(quorate, types);
  await writeHalfSent(types);
}
