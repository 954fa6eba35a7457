/** Whether a term is too large to be copied once more, at a cost that does not grow with it. */
import { kindOf } from './kind.ts';

const PARTS_MAX = 10_000;
const PART_BYTES = 8;
/** The fields of an object cannot be had without all of them. */
const known: WeakSet<object> = new WeakSet();

/** Texts count as one part: their copies share them. So does what is no term; a cycle is large. */
export function isLarge(term: unknown): boolean {
  if (typeof term !== 'object' || term === null) return false;
  if (known.has(term)) return true;
  const open: object[] = [term];
  let left = PARTS_MAX;
  for (let next = open.pop(); next !== undefined && left >= 0; next = open.pop()) {
    if (ArrayBuffer.isView(next)) left -= next.byteLength / PART_BYTES;
    for (const part of partsOf(next)) {
      if (--left < 0) break;
      if (typeof part === 'object' && part !== null) open.push(part);
    }
  }
  if (left < 0) known.add(term);
  return left < 0;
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
