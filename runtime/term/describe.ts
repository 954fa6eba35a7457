/**
 * Formats any value on one line in Erlang notation, such as `{ok, #{<<"a">> => [1, 2.0]}}`, for errors, logs and crash
 * reports. It never throws, truncates long or deeply nested values, and shows values that are not terms in angle
 * brackets.
 */
import { clip, stringOf } from '../errors.ts';
import { describeAtomName, type Atom } from './atom.ts';
import { kindOf, typedArrayName, type TypedArray } from './kind.ts';
import type { NodeLocal } from './node-local.ts';
import type { BitString, ExportFun, Float, ImproperList } from './opaque.ts';

const DEPTH_SHOWN_MAX = 12;
const ITEMS_SHOWN_MAX = 100;
const DECIMAL_MAX = 1n << 4096n;
const BITS_SHOWN_MAX = 65_536;

/** Returns at most `charactersMax` characters. Truncated output ends in `...`. */
export function describeTerm(value: unknown, charactersMax = 2000): string {
  return showSafely(() => describe(value, DEPTH_SHOWN_MAX), charactersMax);
}

/** The remaining output length. Traversal stops when it runs out, which bounds the work for a huge term from a peer. */
let charactersLeft = 0;

/** Calls `show` and truncates its result. If `show` throws, for example in a getter, it returns a placeholder. */
export function showSafely(show: () => string, charactersMax: number): string {
  const before = charactersLeft;
  charactersLeft = charactersMax;
  let text: string;
  try {
    text = show();
  } catch {
    text = '<a value that cannot be shown>';
  }
  charactersLeft = before;
  return text.length <= charactersMax ? text : `${text.slice(0, Math.max(0, charactersMax - 3))}...`;
}

/** Truncates a string to just over the remaining output length. Call it only inside `showSafely`. */
export function beginningOf(text: string): string {
  return clip(text, Math.max(0, charactersLeft) + 1);
}

/** Formats as many items as fit in the remaining output length. Call it only inside `showSafely`. */
export function showItems<T>(values: Iterable<T>, show: (value: T) => string): string {
  const shown: string[] = [];
  for (const value of values) {
    if (shown.length === ITEMS_SHOWN_MAX || charactersLeft < 0) return [...shown, '...'].join(', ');
    const before = charactersLeft;
    const text = show(value);
    shown.push(text);
    charactersLeft = before - text.length - 2;
  }
  return shown.join(', ');
}

const cachedNames: WeakMap<object, readonly string[]> = new WeakMap();

/**
 * Returns the first keys of an object, for `showItems`. `Object.keys` always lists all keys, so the result for a large
 * object is cached while it is still valid.
 */
export function firstNames(value: object): readonly string[] {
  const known = cachedNames.get(value);
  if (known?.every((name) => Object.hasOwn(value, name)) === true) return known;
  const names = Object.keys(value).slice(0, ITEMS_SHOWN_MAX + 1);
  if (names.length > ITEMS_SHOWN_MAX) cachedNames.set(value, names);
  return names;
}

function describe(value: unknown, left: number): string {
  switch (typeof value) {
    case 'string':
      return describeText(value);
    case 'number':
      return describeNumber(value);
    case 'bigint':
      return describeBigint(value);
    case 'function':
      return `<function ${value.name}>`;
    case 'symbol':
      return `<${String(value)}>`;
    case 'object':
      if (value === null) return 'nil';
      return left === 0 ? '...' : describeObject(value, left - 1);
    default:
      return String(value);
  }
}

function describeText(whole: string): string {
  const text = beginningOf(whole);
  const quoted = JSON.stringify(text);
  return /^[ -~]*$/.test(text) ? `<<${quoted}>>` : `<<${quoted}/utf8>>`;
}

function describeNumber(value: number): string {
  if (!Number.isFinite(value)) return `{'$js', ${Number.isNaN(value) ? 'nan' : value > 0 ? 'inf' : "'-inf'"}}`;
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? String(value) : describeFloat(value);
}

/** Large integers are shown in hexadecimal, because conversion to decimal takes quadratic time. */
function describeBigint(value: bigint): string {
  if (BigInt.asIntN(BITS_SHOWN_MAX, value) !== value) return `<an integer of ${BITS_SHOWN_MAX} bits or more>`;
  const isLarge = value > DECIMAL_MAX || value < -DECIMAL_MAX;
  return isLarge ? `${value < 0n ? '-' : ''}16#${(value < 0n ? -value : value).toString(16)}` : String(value);
}

/** Erlang's float syntax always has a decimal point. */
function describeFloat(value: number): string {
  if (!Number.isFinite(value)) return describeNumber(value);
  const [mantissa = '', exponent] = (Object.is(value, -0) ? '-0' : String(value)).split('e');
  const pointed = mantissa.includes('.') ? mantissa : `${mantissa}.0`;
  return exponent === undefined ? pointed : `${pointed}e${exponent}`;
}

function describeObject(value: object, left: number): string {
  const kind = kindOf(value);
  switch (kind) {
    case 'atom':
      return describeAtomName((value as Atom).name);
    case 'tuple':
      return `{${describeItems(value as readonly unknown[], left)}}`;
    case 'list':
      return `[${describeItems(value as readonly unknown[], left)}]`;
    case 'improperList':
      return `[${describeItems((value as ImproperList).elements, left)} | ${describe((value as ImproperList).tail, left)}]`;
    case 'object':
    case 'struct': {
      const nameOf = kind === 'object' ? describeText : describeAtomName;
      const fields = value as Readonly<Record<string, unknown>>;
      return `#{${showItems(firstNames(fields), (key) => `${nameOf(key)} => ${describe(fields[key], left)}`)}}`;
    }
    case 'map':
      return `#{${showItems(value as Map<unknown, unknown>, (pair) => pair.map((one) => describe(one, left)).join(' => '))}}`;
    case 'set':
      return `{'$js', set, [${describeItems(value as Set<unknown>, left)}]}`;
    case 'bytes':
      return `<<${describeItems(value as Uint8Array, left)}>>`;
    default:
      return describeRare(value, left);
  }
}

function describeRare(value: object, left: number): string {
  switch (kindOf(value)) {
    case 'date':
      return `{'$js', date, ${describeNumber((value as Date).getTime())}}`;
    case 'error':
      return describeError(value as Error);
    case 'regexp':
      return `<regexp ${String(value)}>`;
    case 'typedArray':
      return `<${typedArrayName(value as TypedArray)} of ${(value as TypedArray).length}>`;
    case 'float':
      return describeFloat((value as Float).value);
    case 'bitString':
      return describeBits(value as BitString, left);
    case 'exportFun':
      return describeExport(value as ExportFun);
    case 'fun':
      return '#Fun<>';
    case 'nodeLocal':
      return describe((value as NodeLocal).value, left);
    case 'pid':
    case 'ref':
    case 'port':
      return String(value);
    default:
      return describeInstance(value);
  }
}

function describeItems(items: Iterable<unknown>, left: number): string {
  return showItems(items, (item) => describe(item, left));
}

function describeError({ name, message }: Error): string {
  return `<${beginningOf(stringOf(name))}: ${beginningOf(stringOf(message)).replace(/\s+/g, ' ')}>`;
}

/** The partial last byte is shown as `Value:Bits`. */
function describeBits(value: BitString, left: number): string {
  const whole = value.bytes.subarray(0, -1);
  const last = (value.bytes.at(-1) ?? 0) >>> (8 - value.bits);
  const before = whole.length === 0 ? '' : `${describeItems(whole, left)}, `;
  return `<<${before}${last}:${value.bits}>>`;
}

function describeExport(fun: ExportFun): string {
  return `fun ${describeAtomName(fun.module.name)}:${describeAtomName(fun.fn.name)}/${fun.arity}`;
}

function describeInstance(value: object): string {
  const { constructor } = value as { constructor?: unknown };
  return typeof constructor === 'function' && constructor.name !== '' ? `<${constructor.name}>` : '<object>';
}
