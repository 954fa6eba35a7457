/**
 * An instance that records a history of `kv` operations and locks until it is killed: `kv-program.js FILE [KEY ...]`.
 * With keys, it reads them and exits. The environment selects the mode. It prints its progress for the test to wait on.
 */
import { basename } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { kv, startQuorate, withLock, type Hold } from '../../kv/index.ts';
import { failure } from './clients.ts';
import { HistoryWriter, now, type Action, type Completion, type Result } from './history.ts';
import { kindOf } from './registers.ts';

/** The keys change, because each operation without an answer doubles the search for the rest of its key's history. */
const WINDOW_NS = 4e9;
const KEYS = 3;
const CLIENTS = 3;
const PAUSE_MS = 10;
/** The lock can be unavailable for this long after a kill, and after a crash of the server. */
const LEASE_MS = 2000;

const [path = '', ...keysToRead] = process.argv.slice(2);
const history = new HistoryWriter(path);
let operations = 0;

/** Resolves to null if the operation failed. */
async function record(key: string, action: Action, operate: (id: string) => Promise<Result>): Promise<Result | null> {
  const id = `${basename(path)}.${++operations}`;
  history.call(id, key, action);
  const end = await operate(id).then((result): Completion => ({ result }), failure);
  history.end(id, end);
  return 'result' in end ? end.result : null;
}

function read(key: string): Promise<Result | null> {
  return kindOf(key) === 'list'
    ? record(key, { kind: 'readList' }, async () => ({ list: (await kv.get<string[]>(key)) ?? [] }))
    : record(key, { kind: 'get' }, async () => ({ value: await kv.get<string>(key) }));
}

const CHANGES: readonly ((key: string, window: number) => Promise<Result | null>)[] = [
  (key) => record(key, { kind: 'set' }, async (id) => ({ applied: (await kv.set(key, id)) === id })),
  (key) => record(key, { kind: 'delete' }, async () => ({ applied: await kv.delete(key) })),
  (key) =>
    record(key, { kind: 'replace' }, async (id) => {
      let value: string | null = null;
      await kv.update<string>(key, (present) => ((value = present), id));
      return { value };
    }),
  async (key) => {
    const seen = await read(key);
    if (seen === null || !('value' in seen)) return null;
    const action = { kind: 'compareAndSet', expected: seen.value } as const;
    return record(key, action, async (id) => ({ applied: await kv.compareAndSet(key, seen.value, id) }));
  },
  (_key, window) =>
    record(`l${window}`, { kind: 'append' }, async (id) => ({
      list: await kv.update<string[]>(`l${window}`, (list) => [...(list ?? []), id]),
    })),
];

const below = (limit: number): number => Math.floor(Math.random() * limit);

async function useKey(): Promise<void> {
  const window = Math.floor(now() / WINDOW_NS);
  const key = `v${below(KEYS)}-${window}`;
  const operate = CHANGES[below(CHANGES.length + 1)] ?? read;
  if ((await operate(key, window)) !== null) console.log('used a key');
}

/**
 * The check lies between the recorded call and its end, so a holder that was paused beyond its lease claims nothing.
 */
function confirm(key: string, kind: 'enter' | 'leave', lock: Hold): void {
  const id = `${basename(path)}.${++operations}`;
  history.call(id, key, { kind, token: lock.token });
  const isHeld = !lock.signal.aborted && lock.remainingMs() > 0;
  history.end(id, isHeld ? { result: { applied: true } } : { failed: 'not-applied', code: 'lock_lost' });
}

async function useLock(): Promise<void> {
  await withLock('mutex', async (lock) => {
    confirm('mutex', 'enter', lock);
    await delay(below(2 * PAUSE_MS));
    confirm('mutex', 'leave', lock);
  }).then(() => console.log('used the lock'), failure);
}

async function repeat(work: () => Promise<void>): Promise<never> {
  for (; ; await delay(below(2 * PAUSE_MS))) await work();
}

const quorate = await startQuorate({ leaseMs: LEASE_MS });
await quorate.ready();
if (keysToRead.length === 0) await Promise.all([useLock, ...Array.from({ length: CLIENTS }, () => useKey)].map(repeat));
for (const key of keysToRead) if ((await read(key)) === null) throw new Error(`cannot read ${key}`);
await quorate.stop();
