/** The everyday calls, for tests that count what each one costs. Each call uses the keys of those before it. */
import { kv, once, PaxosKV, withLock } from '../../../kv/index.ts';

const EVERYDAY_CALLS: Readonly<Record<string, (i: number) => Promise<unknown>>> = {
  'put of a new key': (i) => PaxosKV.put(`put ${i}`, i),
  'set of a new key': (i) => kv.set(`key ${i}`, i),
  'set of an existing key': (i) => kv.set(`key ${i}`, -i),
  'update of an existing key': (i) => kv.update<number>(`key ${i}`, (n) => (n ?? 0) + 1),
  get: (i) => kv.get(`key ${i}`),
  delete: (i) => kv.delete(`key ${i}`),
  'lock on a new key': (i) => withLock(`lock ${i}`, () => i),
  'once on a new key': (i) => once(`once ${i}`, () => i),
  '64 sets of one key': (i) => Promise.all(Array.from({ length: 64 }, (_, n) => kv.set(`hot ${i}`, n))),
};

/** What a test has counted so far, by kind. */
export type Counts = Record<string, number>;

const TIMES = 40;

export function count(counts: Counts, kind: string): void {
  counts[kind] = (counts[kind] ?? 0) + 1;
}

/**
 * Makes each call several times, one after another, and returns the mean counts. They are rounded, because lease
 * renewals and polls add a few.
 */
export async function measureCalls(read: () => Counts): Promise<Record<string, Counts>> {
  await withLock('the first lock creates the lease', () => undefined);
  const measured: [string, Counts][] = [];
  for (const [name, call] of Object.entries(EVERYDAY_CALLS)) {
    const before = { ...read() };
    for (let i = 1; i <= TIMES; i++) await call(i);
    const means = Object.entries(read()).map(([kind, n]) => [kind, Math.round((n - (before[kind] ?? 0)) / TIMES)]);
    measured.push([name, Object.fromEntries(means.filter(([, mean]) => mean !== 0))]);
  }
  return Object.fromEntries(measured);
}
