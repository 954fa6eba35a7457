/** Turns the rows of a reply into a page of registers. */
import { rangeAfter } from '../../order.ts';
import { sortKeyOfRegister } from '../register-order.ts';
import type { ListedRegister, Page } from '../registers.ts';
import type { PageRequest, Row } from './exchange.ts';

/** The page ends before the first row whose value was left out. */
export function pageOfRows(rows: readonly Row[], { range, limit, isReverse }: PageRequest): Page {
  const registers = rows.filter(({ bytes }) => bytes !== undefined) as ListedRegister[];
  const last = registers.length === rows.length && rows.length < limit ? undefined : registers.at(-1);
  return { registers, rest: last === undefined ? null : rangeAfter(range, sortKeyOfRegister(last.key), isReverse) };
}
