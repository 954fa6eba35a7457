/** The registers of one space and type, addressed by keys of bytes, and listed in the order of those keys. */
import { canonicalKey } from '../../runtime/internal.ts';
import {
  listRegisters,
  nameInKey,
  prefixOf,
  selectorOf,
  type ListedRegister,
  type Page,
  type RegisterKey,
  type Registers,
} from '../backends/registers.ts';
import { ORDERED_BYTES_MAX, rangeOfPrefix, sortPrefixOf, type KeyRange, type SortKey } from '../order.ts';
import { inOrder, isInRange, type Query, type Row, type RowPage } from './pages.ts';

/** All operations reject with a `StoreError`. */
export class Table {
  readonly registers: Registers;
  readonly #prefix: RegisterKey;
  readonly #sortPrefix: SortKey;

  constructor(registers: Registers, space: string, type: string) {
    this.registers = registers;
    this.#prefix = prefixOf(space, type);
    this.#sortPrefix = sortPrefixOf(selectorOf(space, type));
  }

  registerOf(key: string): RegisterKey {
    return this.#prefix + canonicalKey(key);
  }

  /** The page is empty only if the range is. */
  async page(query: Query): Promise<RowPage<ListedRegister>> {
    const { range, limit, isReverse = false, valueBytes = Infinity } = query;
    const end = this.#sortKeyOf(range.to);
    const whole = { from: this.#sortKeyOf(range.from), to: isCut(end) ? rangeOfPrefix(end).to : end };
    const rows: Row<ListedRegister>[] = [];
    const add = (register: ListedRegister): string => {
      const key = nameInKey(register.key) as string;
      if (isInRange(key, range)) rows.push([key, register]);
      return key;
    };
    let rest: KeyRange | null = range.from < range.to ? whole : null;
    while (rest !== null && rest.from < rest.to && rows.length === 0) {
      const page: Page = await this.registers.page(rest, limit, { valueBytes, isReverse });
      const last = this.#sortKeyOf(page.registers.map(add).at(-1) ?? '');
      if ((rest = page.rest) === null || !isCut(last)) continue;
      // A backend orders keys only by their first bytes, so a page must not end among keys that share those.
      const { from, to } = rangeOfPrefix(last);
      const tied = isReverse ? { from, to: rest.to } : { from: rest.from, to };
      for await (const register of listRegisters(this.registers, tied, { valueBytes })) add(register);
      rest = isReverse ? { from: rest.from, to: from } : { from: to, to: rest.to };
    }
    inOrder(rows, query);
    return { rows, last: rest === null ? null : (rows.at(-1)?.[0] ?? null) };
  }

  #sortKeyOf(key: string): SortKey {
    const own = sortPrefixOf({ kind: 'prefix', prefix: canonicalKey(key) });
    return (this.#sortPrefix + own).slice(0, ORDERED_BYTES_MAX);
  }
}

function isCut(sortKey: SortKey): boolean {
  return sortKey.length === ORDERED_BYTES_MAX;
}
