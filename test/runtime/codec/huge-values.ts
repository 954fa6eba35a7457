/** Values that are small in memory, or outside of the heap, but whose copy or encoding would fill a small heap. */

function doubled(times: number, pair: (half: unknown) => unknown): unknown {
  let value: unknown = 1;
  for (let i = 0; i < times; i++) value = pair(value);
  return value;
}

export function sparse(): unknown[] {
  const seats: unknown[] = [];
  seats[100_000_000] = 'anna';
  return seats;
}

const repeated = (count: number, item: unknown): unknown[] => Array.from({ length: count }, () => item);

export const HUGE_VALUES: Readonly<Record<string, () => unknown>> = {
  'a sparse array': sparse,
  'a shallow graph': () => doubled(9, (part) => repeated(20, part)),
  'a deep graph': () => doubled(200, (half) => ({ left: half, right: half })),
  'a graph of maps': () => doubled(28, (half) => new Map(Object.entries({ left: half, right: half }))),
  'a graph in a map key': () => new Map([[doubled(30, (half) => [half, half]), 1]]).set([], 2),
  'a concatenated string': () => 'x'.repeat(500_000_000),
  'a repeated string': () => repeated(10_000, 'x'.repeat(1_000_000)),
  'a repeated property name': () => repeated(10_000, { ['x'.repeat(1_000_000)]: 1 }),
  'a repeated buffer': () => repeated(10_000, Buffer.alloc(1_000_000)),
  'repeated dates': () => repeated(3000, repeated(3000, new Date(0))),
  'a bigint': () => 1n << 400_000_000n,
  'deep nesting': () => doubled(100_000, (inner) => [inner]),
};
