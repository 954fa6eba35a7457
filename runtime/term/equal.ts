/**
 * Term equality, as defined by Erlang's `=:=`. For example, `1` equals `1n` but not `float(1)`, a string equals its
 * UTF-8 bytes, and a `Down` equals the tuple with the same elements. The order of entries in a Map or Set is ignored.
 */
import { isAtom } from './atom.ts';
import { isPlain, kindOf } from './kind.ts';
import { termKey } from './map-keys.ts';
import { isStruct } from './opaque.ts';
import { isPid, samePid } from './pid.ts';
import { isRef, sameRef } from './ref.ts';
import { Tuple } from './tuple.ts';

/** Compares sendable terms. An unsendable value equals only itself, and cycles are not detected. */
export function equalTerms(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a === 'object' && a !== null && typeof b === 'object' && b !== null) return equalObjects(a, b);
  if (isNumeric(a) && isNumeric(b)) return termKey(a) === termKey(b);
  // An object can equal a primitive: bytes can equal a string, and a Float can equal a number.
  if (typeof a === 'object' || typeof b === 'object') return mayMix(a) && mayMix(b) && termKey(a) === termKey(b);
  return false;
}

function isNumeric(value: unknown): boolean {
  return typeof value === 'number' || typeof value === 'bigint';
}

function mayMix(value: unknown): boolean {
  if (value === null || isAtom(value)) return false;
  return typeof value === 'string' || isNumeric(value) || typeof value === 'object';
}

function equalObjects(a: object, b: object): boolean {
  if (isAtom(a) || isAtom(b)) return false;
  if (isPid(a)) return isPid(b) && samePid(a, b);
  if (isRef(a)) return isRef(b) && sameRef(a, b);
  if (Array.isArray(a) && Array.isArray(b)) return a instanceof Tuple === b instanceof Tuple && equalItems(a, b);
  if (isPlain(a) && isPlain(b)) return equalFields(a, b);
  if (isStruct(a) && isStruct(b)) return equalFields(a, b);
  return kindOf(a) !== 'refused' && kindOf(b) !== 'refused' && termKey(a) === termKey(b);
}

function equalItems(a: readonly unknown[], b: readonly unknown[]): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (!equalTerms(a[i], b[i])) return false;
  return true;
}

function equalFields(a: object, b: object): boolean {
  const keys = Object.keys(a);
  if (keys.length !== Object.keys(b).length) return false;
  const left = a as Readonly<Record<string, unknown>>;
  const right = b as Readonly<Record<string, unknown>>;
  return keys.every((key) => Object.hasOwn(right, key) && equalTerms(left[key], right[key]));
}
