/** Measures how writers are affected when one of three servers is killed. */
import { setTimeout as pause } from 'node:timers/promises';
import type { BenchCase, Samples, Size } from '../case.ts';
import { DEFAULTS } from '../load/cluster.ts';
import { otherStores, startOurStore, type ReplicatedStore, type Store } from '../load/stores.ts';

const WRITERS = 16;
const BEFORE_MS = 2000;
const AFTER_MS = 8000;
/** A writer abandons a write after this long and continues with the next key. */
const WRITE_TIMEOUT_MS = 1000;

async function driveKill(size: Size, start: () => Promise<ReplicatedStore>): Promise<Samples> {
  const store = await start();
  const written: string[] = [];
  let [next, errors, silenceMs, lastMs] = [0, 0, 0, 0];
  let [isKilled, isOver] = [false, false];
  const write = async (): Promise<void> => {
    while (!isOver) {
      const key = `key ${next++}`;
      try {
        await withTimeout(store.put(key, key));
        written.push(key);
        const nowMs = performance.now();
        if (isKilled) silenceMs = Math.max(silenceMs, nowMs - lastMs);
        lastMs = nowMs;
      } catch {
        errors += 1;
        await pause(1); // Avoids a busy loop while writes are rejected.
      }
    }
  };
  const writers = Array.from({ length: WRITERS }, write);
  await pause(size.of(BEFORE_MS, 200));
  await store.kill();
  isKilled = true;
  await pause(size.of(AFTER_MS, 200));
  isOver = true;
  await Promise.all(writers);
  silenceMs = Math.max(silenceMs, performance.now() - lastMs);
  let lost = 0;
  for (let i = 0; i < written.length; i += WRITERS) {
    const keys = written.slice(i, i + WRITERS);
    const found = await Promise.all(keys.map((key) => getWithRetries(store, key)));
    lost += found.filter((value, j) => value !== keys[j]).length;
  }
  await store.stop();
  return { silence: [silenceMs * 1000], errors: [errors], lost: [lost] };
}

/** Retries the read, because the store may not have a new leader yet. */
async function getWithRetries(store: Store, key: string): Promise<unknown> {
  const deadline = performance.now() + 20 * WRITE_TIMEOUT_MS;
  for (;;) {
    try {
      return await store.get(key);
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await pause(WRITE_TIMEOUT_MS / 20);
    }
  }
}

async function withTimeout(answer: Promise<void>): Promise<void> {
  const timer = new AbortController();
  const late = pause(WRITE_TIMEOUT_MS, undefined, { signal: timer.signal }).then(() => {
    throw new Error('the write timed out');
  });
  try {
    await Promise.race([answer, late]);
  } finally {
    timer.abort();
    late.catch(() => undefined);
  }
}

export const killedCase: BenchCase = {
  name: 'kv/killed',
  about:
    'one of three servers is killed (the leader, if there is one) under 16 writers: the longest gap between replies, ' +
    'failed writes, and lost acknowledged writes',
  figures: { silence: 'us', errors: 'count', lost: 'count' },
  variants: [
    { name: 'quorate', run: (size) => driveKill(size, () => startOurStore(DEFAULTS)) },
    ...otherStores(driveKill),
  ],
  ratios: [{ figure: 'silence', of: 'quorate', to: 'etcd' }],
};
