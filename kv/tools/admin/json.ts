/**
 * Stored values as JSON, without loss, so that an operator can edit a state and write it back. A value that JSON lacks
 * is an object with one field whose name begins with `$`, such as `{ "$date": "2027-01-05T00:00:00.000Z" }`.
 */
import { isTuple } from '../../../runtime/index.ts';
import { bytesOf } from '../../backends/registers.ts';
import { decodeValue } from '../../key.ts';
import { adminError } from './error-messages.ts';

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;
const mapValues = (object: object, map: (value: unknown) => unknown): object =>
  Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value)]));

function tagOf(object: object): string | undefined {
  const [first, second] = Object.keys(object);
  return second === undefined && first !== undefined && Object.hasOwn(READERS, first) ? first : undefined;
}

export function toJson(value: unknown): unknown {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'number') {
    const isExact = Math.abs(value) <= Number.MAX_SAFE_INTEGER && !Object.is(value, -0);
    return isExact ? value : { $number: Object.is(value, -0) ? '-0' : String(value) };
  }
  if (value === undefined) return { $undefined: true };
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (value instanceof Date && !Number.isNaN(value.getTime())) return { $date: value.toISOString() };
  if (value instanceof Map) return { $map: Array.from(value, toJson) };
  if (value instanceof Set) return { $set: Array.from(value, toJson) };
  if (Array.isArray(value) && !isTuple(value)) return Array.from(value, toJson);
  if (isPlain(value) && tagOf(value) === undefined) return mapValues(value, toJson);
  return { $term: Buffer.from(bytesOf([value]), 'latin1').toString('base64') };
}

function valid<T>(value: T, isValid: boolean): T {
  if (!isValid) throw new RangeError('Invalid value');
  return value;
}

const DATE = /^(?<day>(?:\d{4}|[+-]\d{6})-\d\d-\d\d)(?:T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d))?$/;

/** `Date` would move a day that its month lacks into the next month. */
function readDate(text: string): Date {
  const day = DATE.exec(text)?.groups?.['day'] ?? '';
  return valid(new Date(text), new Date(day).toISOString().startsWith(day) && !Number.isNaN(Date.parse(text)));
}

const isText = (json: unknown, pattern: RegExp): boolean => typeof json === 'string' && pattern.test(json);
const isEntry = (json: unknown): boolean => Array.isArray(json) && json.length === 2;

/** The conversions of JavaScript make a value out of almost any input, so each reader checks its own. */
const READERS: Readonly<Record<string, (json: never) => unknown>> = {
  $undefined: (flag: unknown) => valid(undefined, flag === true),
  $number: (text: string) =>
    valid(
      Number(text),
      isText(text, /^(?:NaN|-?Infinity)$/) || (isText(text, /^-?\d/) && Number.isFinite(Number(text))),
    ),
  $bigint: (text: string) => valid(BigInt(text), isText(text, /^-?\d+$/) || Number.isSafeInteger(text)),
  $date: readDate,
  $map(entries: unknown[]) {
    const map = new Map(entries.map(fromJson) as [unknown, unknown][]);
    return valid(map, entries.every(isEntry) && map.size === entries.length);
  },
  $set: (items: unknown[]) => new Set(items.map(fromJson)),
  $term(text: string) {
    const wrapped = decodeValue(Buffer.from(text, 'base64').toString('latin1')) as [unknown];
    return valid(wrapped[0], Array.isArray(wrapped) && wrapped.length === 1);
  },
};

function fromJson(json: unknown): unknown {
  if (typeof json === 'number' && Math.abs(json) > Number.MAX_SAFE_INTEGER)
    throw adminError('json_number_too_large', {});
  if (Array.isArray(json)) return json.map(fromJson);
  if (!isPlain(json)) return json;
  const tag = tagOf(json);
  if (tag === undefined) return mapValues(json, fromJson);
  try {
    return READERS[tag]?.(json[tag] as never);
  } catch (error) {
    throw adminError('json_invalid', { why: `${JSON.stringify(json).slice(0, 100)} is not a valid ${tag}` }, error);
  }
}

/** @throws `badarg` */
export function parseJson(text: string): unknown {
  let json: unknown;
  try {
    json = JSON.parse(text.trim());
  } catch (error) {
    throw adminError('json_invalid', { why: (error as Error).message }, error);
  }
  return fromJson(json);
}

const LOOKS_LIKE_JSON = /^\s*(?:[[{"]|(?:-?(?:0|[1-9]\d*)(?:\.\d+)?|true|false|null)\s*$)/;

/** Reads a key or a value as it is typed. Text that does not look like JSON is a string. @throws `badarg` */
export function parseTyped(text: string): unknown {
  return LOOKS_LIKE_JSON.test(text) ? parseJson(text) : text;
}

/** The inverse of `parseTyped`. */
export function asTyped(value: unknown): string {
  const isBare = typeof value === 'string' && /^\P{C}+$/u.test(value) && !LOOKS_LIKE_JSON.test(value);
  return isBare ? value : JSON.stringify(toJson(value));
}
