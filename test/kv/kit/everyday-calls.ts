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
 * Makes each call several times, one after another, and returns the median counts. Lease renewals, polls and
 * sweeps add to those of a few calls.
 */
export async function measureCalls(read: () => Counts): Promise<Record<string, Counts>> {
  await withLock('the first lock creates the lease', () => undefined);
  const measured: [string, Counts][] = [];
  for (const [name, call] of Object.entries(EVERYDAY_CALLS)) {
    const totals = [{ ...read() }];
    for (let i = 1; i <= TIMES; i++) totals.push(await call(i).then(() => ({ ...read() })));
    const medianOf = (kind: string): number =>
      totals
        .slice(1)
        .map((total, i) => (total[kind] ?? 0) - (totals[i]?.[kind] ?? 0))
        .sort((a, b) => a - b)[TIMES / 2] as number;
    const medians = Object.keys(read()).map((kind) => [kind, medianOf(kind)] as const);
    measured.push([name, Object.fromEntries(medians.filter(([, median]) => median !== 0))]);
  }
  return Object.fromEntries(measured);
}
