/** Whether a term is too large to be copied once more, at a cost that does not grow with it. */
import { kindOf } from './kind.ts';

const PART_BYTES = 8;
/** Copies share a text, but it is written for another thread, and hashed as a key. */
const PART_CHARACTERS = 64;
/** What a buffer costs when it is empty, and an integer among others that are hashed alike. */
const DEAR_PARTS = 16;
/** What each was found to exceed: the fields of an object cannot be had without all of them. */
const known: WeakMap<object, number> = new WeakMap();

/** Infinity when they are more than `partsMax`. What is there twice is gone through once. */
export function countParts(term: unknown, partsMax: number): number {
  let count = weightOf(term, partsMax);
  if (typeof term !== 'object' || term === null) return count > partsMax ? Infinity : count;
  if ((known.get(term) ?? 0) >= partsMax) return Infinity;
  const found = new Set([term]);
  for (const next of found) {
    for (const part of partsOf(next)) {
      if ((count += weightOf(part, partsMax)) > partsMax) break;
      if (typeof part === 'object' && part !== null) found.add(part);
    }
    if (count <= partsMax) continue;
    known.set(term, partsMax);
    return Infinity;
  }
  return count;
}

export function isLarge(term: unknown, partsMax: number): boolean {
  return countParts(term, partsMax) === Infinity;
}

function weightOf(part: unknown, partsMax: number): number {
  if (typeof part === 'string') return 1 + part.length / PART_CHARACTERS;
  if (typeof part === 'bigint' && BigInt.asIntN(4 * PART_BYTES * partsMax, part) !== part) return Infinity;
  if (typeof part === 'bigint') return DEAR_PARTS + part.toString(16).length / PART_BYTES;
  if (part instanceof RegExp) return DEAR_PARTS + part.source.length;
  return ArrayBuffer.isView(part) ? DEAR_PARTS + part.byteLength / PART_BYTES : 1;
}

function partsOf(value: object): Iterable<unknown> {
  switch (kindOf(value)) {
    case 'tuple':
    case 'list':
    case 'set':
    case 'map':
      return value as Iterable<unknown>;
    case 'error': {
      const { name, message, stack, cause } = value as Error;
      return [name, message, stack, cause, Object.keys(value), Object.values(value)];
    }
    case 'object':
    case 'struct':
      return [Object.keys(value), Object.values(value)];
    case 'improperList':
    case 'bitString':
    case 'fun':
      return Object.values(value);
    default:
      return [];
  }
}
