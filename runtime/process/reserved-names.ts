/**
 * Names that the layers above register. A node whose name table is full still has room for them. Each thread knows the
 * names that its own code has reserved.
 */
const reserved: Set<string | RegExp> = new Set();

export function reserveNames(names: string | RegExp): void {
  reserved.add(names);
}

export function isReserved(name: string): boolean {
  return [...reserved].some((names) => (typeof names === 'string' ? names === name : names.test(name)));
}
