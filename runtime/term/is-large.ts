/** Whether a term is too large to be copied once more, at a cost that does not grow with it. */
import { kindOf } from './kind.ts';

const PART_BYTES = 8;
/** What each was found to exceed: the fields of an object cannot be had without all of them. */
const known: WeakMap<object, number> = new WeakMap();

/** A text is one part, as its copies share it; so is what is no term. What is there twice is gone through once. */
export function isLarge(term: unknown, partsMax: number): boolean {
  if (typeof term !== 'object' || term === null) return false;
  if ((known.get(term) ?? 0) >= partsMax) return true;
  const found = new Set([term]);
  let left = partsMax;
  for (const next of found) {
    if (ArrayBuffer.isView(next)) left -= next.byteLength / PART_BYTES;
    for (const part of partsOf(next)) {
      if (--left < 0) break;
      if (typeof part === 'object' && part !== null) found.add(part);
    }
    if (left >= 0) continue;
    known.set(term, partsMax);
    return true;
  }
  return false;
}

function partsOf(value: object): Iterable<unknown> {
  switch (kindOf(value)) {
    case 'tuple':
    case 'list':
    case 'set':
    case 'map':
      return value as Iterable<unknown>;
    case 'error':
      return [(value as Error).cause, Object.values(value)];
    case 'object':
    case 'struct':
    case 'improperList':
    case 'bitString':
      return Object.values(value);
    default:
      return [];
  }
}
