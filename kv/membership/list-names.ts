/** Formats lists of node names and counts for messages. */

export function listNames(names: readonly string[]): string {
  if (names.length === 0) return 'no node';
  if (names.length === 1) return names[0] as string;
  return `${names.slice(0, -1).join(', ')} and ${names.at(-1) ?? ''}`;
}

/** A count with the singular or plural word, such as "1 is" or "2 are". */
export function counted(count: number, one: string, many: string): string {
  return `${count} ${count === 1 ? one : many}`;
}
