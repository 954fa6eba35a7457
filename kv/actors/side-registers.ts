/** Operations on registers that are created once and deleted once (addresses.ts). They reject with a `StoreError`. */
import type { Page, RegisterKey, Registers } from '../backends/registers.ts';
import { sortKeyOf, type KeyRange, type SortKey } from '../order.ts';

const AT_ONCE = 256;
const FIRST_PAGE = 8;

/** Resolves to the version of the register. */
export async function create(registers: Registers, key: RegisterKey, bytes: string): Promise<number> {
  return (await registers.swap(key, 0, bytes)).current.version;
}

/** A known version saves a read. */
export async function remove(registers: Registers, key: RegisterKey, version?: number): Promise<void> {
  let current = version === undefined ? await registers.read(key) : { bytes: '', version };
  while (current.bytes !== null) ({ current } = await registers.swap(key, current.version, null));
}

/** Like `Promise.all` over `map`, with a bounded number of operations in flight. */
export async function inBatches<T, R>(items: readonly T[], run: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + AT_ONCE).map(run))));
  return results;
}

/** Returns the sort key at which the scan continues, or null for the next register. */
export type Visit = (register: Page['registers'][number]) => SortKey | null | Promise<SortKey | null>;

/**
 * Visits the registers of a range in order, without those that `visit` skips. Pages stay small while most of what they
 * contain is skipped. Resolves to the number of pages.
 */
export async function scan(registers: Registers, range: KeyRange, valueBytes: number, visit: Visit): Promise<number> {
  let pages = 0;
  for (let [rest, limit]: [KeyRange | null, number] = [range, FIRST_PAGE]; rest !== null; pages++) {
    const page: Page = await registers.page(rest, limit, { valueBytes });
    let [from, skipped] = ['', 0];
    for (const register of page.registers) {
      if (from !== '' && sortKeyOf(register.key) < from) skipped += 1;
      else from = (await visit(register)) ?? '';
    }
    rest = page.rest && from > page.rest.from ? { from, to: range.to } : page.rest;
    if (rest !== null && rest.from >= rest.to) rest = null;
    limit = 2 * skipped >= limit ? FIRST_PAGE : Math.min(AT_ONCE, 4 * limit);
  }
  return pages;
}
