/**
 * Names that mean something to the layers above: no start by another node gets them, and a node that has as many names
 * as it may still has room for them. Each thread knows those that its own code has reserved.
 */
const reserved: Set<string | RegExp> = new Set();

export function reserveNames(names: string | RegExp): void {
  reserved.add(names);
}

export function isReserved(name: string): boolean {
  return [...reserved].some((names) => (typeof names === 'string' ? names === name : names.test(name)));
}
