/**
 * The application that every deployment test runs unchanged. Only its environment differs. It has a job that runs every
 * second, a counter under a lock and a singleton, and appends what it does to the file `TESTS_JOURNAL`.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { cron, kv, Paxtor, startQuorate, withLock, type StoreError } from '../../kv/index.ts';
import { GenServer, Next, type Call, type CallResult, type InitResult } from '../../supervisors/index.ts';
import type { JournalEntry } from './journal.ts';

const PAUSE_MS = 50;

function record(entry: Pick<JournalEntry, 'kind' | 'value'>): void {
  const line: JournalEntry = { ...entry, osPid: process.pid, atMs: Date.now() };
  appendFileSync(process.env['TESTS_JOURNAL'] ?? '', `${JSON.stringify(line)}\n`);
}

class Host extends GenServer<null, Call<'osPid', number>> {
  override init(): InitResult<null> {
    return Next.ok(null);
  }

  override handleCall(): CallResult<null, number> {
    return Next.reply(process.pid, null);
  }
}

/** Two holders at once would read the same count, and a lost write would make a later holder repeat one. */
function increment(): Promise<void> {
  return withLock('counter', async (lock) => {
    await lock.fence('count');
    const value = ((await kv.get<number>('count')) ?? 0) + 1;
    await kv.set('count', value, { holding: lock });
    record({ kind: 'increment', value });
  });
}

async function repeat(work: () => Promise<void>): Promise<void> {
  for (; !quorate.node.isStopping; await delay(PAUSE_MS))
    await work().catch((error: Error & Partial<StoreError>) =>
      record({ kind: 'error', value: error.code ?? error.message }),
    );
}

const quorate = await startQuorate();
cron('job', '* * * * * *', ({ plannedAt }) => record({ kind: 'tick', value: plannedAt.getTime() }), {
  overlap: 'queue',
});
await quorate.ready();
record({ kind: 'ready', value: quorate.node.name });
process.send?.('ready');

const host = Paxtor.name('host', Host);
void repeat(increment);
void repeat(async () => record({ kind: 'answer', value: await Host.call(host, 'osPid') }));
