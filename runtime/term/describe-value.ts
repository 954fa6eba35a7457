/**
 * Formats any value on one line in JavaScript notation, such as `{ a: [1, "two"] }`, for errors and logs. Values
 * without a JavaScript notation use `describeTerm`. It never throws, and it truncates long or deeply nested values.
 */
import { isAtom } from './atom.ts';
import { beginningOf, describeTerm, firstNames, showItems, showSafely } from './describe.ts';
import { kindOf } from './kind.ts';

const DEPTH_SHOWN_MAX = 12;
const CHARACTERS_MAX = 2000;

/** Returns at most `charactersMax` characters. Truncated output ends in `...`. */
export function describeValue(value: unknown, charactersMax: number = CHARACTERS_MAX): string {
  return showSafely(() => describe(value, DEPTH_SHOWN_MAX), charactersMax);
}

/** A safe `String` for untrusted terms. `String` itself throws for `{ toString: 1 }` and has no length limit. */
export function textOf(term: unknown): string {
  const isText = isAtom(term) || (typeof term === 'string' && term.length <= CHARACTERS_MAX);
  return isText ? String(term) : describeValue(term, 200);
}

function describe(value: unknown, left: number): string {
  if (typeof value === 'string') return JSON.stringify(beginningOf(value));
  if (typeof value === 'number') return Object.is(value, -0) ? '-0' : String(value);
  if (value === null) return 'null';
  if (typeof value !== 'object') return describeTerm(value);
  if (left === 0) return '...';
  switch (kindOf(value)) {
    case 'tuple':
      return `tuple(${items(value as readonly unknown[], left - 1)})`;
    case 'list':
      return `[${items(value as readonly unknown[], left - 1)}]`;
    case 'object':
    case 'struct':
      return fields(value as Readonly<Record<string, unknown>>, left - 1);
    case 'map':
      return `Map { ${showItems(value as ReadonlyMap<unknown, unknown>, ([key, item]) => `${describe(key, left - 1)} => ${describe(item, left - 1)}`)} }`;
    case 'set':
      return `Set { ${showItems(value as ReadonlySet<unknown>, (item) => describe(item, left - 1))} }`;
    case 'date':
      return `Date ${String((value as Date).getTime())}`;
    default:
      return describeTerm(value);
  }
}

function items(list: readonly unknown[], left: number): string {
  return showItems(list, (item) => describe(item, left));
}

function fields(value: Readonly<Record<string, unknown>>, left: number): string {
  const names = firstNames(value);
  if (names.length === 0) return '{}';
  const quoted = (name: string): string => (/^[\w$]+$/.test(name) ? name : JSON.stringify(name));
  const show = (name: string): string => `${quoted(beginningOf(name))}: ${describe(value[name], left)}`;
  return `{ ${showItems(names, show)} }`;
}
