/**
 * Maps: an object when all keys are text, a struct when all are atoms, else a Map. Properties are created, never
 * assigned through a setter. A key that comes twice is an error, as it is to the BEAM.
 */
import { isAtom } from '../term/atom.ts';
import { hasEqualKeys, KEY_DEPTH_MAX, needsMark } from '../term/map-keys.ts';
import { emptyStruct, Float } from '../term/opaque.ts';
import { setField } from '../term/set-field.ts';
import { readKeyBinary } from './read-text.ts';
import * as Tag from './tags.ts';
import { KEY_COST, type ByteReader } from './byte-reader.ts';

/** Of each byte of a key inside of a key: it is gone through once more for each map around it. */
const INNER_KEY_COST = 256;
/** Of each byte of a map inside of a key, values too: to compare such keys each map in them is sorted and copied. */
const INNER_MAP_COST = 8;
/** To compare a key of many parts takes so many times what it takes to read it. */
const LARGE_KEY_TIMES = 16;
const LARGE_KEY_BYTES = 256;

/** `asMap`: a Map whatever its keys are. */
export function readMap(reader: ByteReader, left: number, asMap: boolean): object {
  const { position } = reader;
  const size = reader.count(2);
  reader.spend(KEY_COST * size);
  const map = readPairs(reader, size, left, asMap);
  if (reader.isInKey && size > 1) reader.spend(INNER_MAP_COST * (reader.position - position));
  return map;
}

function readPairs(reader: ByteReader, size: number, left: number, asMap: boolean): object {
  if (size === 0) return asMap ? new Map() : {};
  const tag = reader.bytes[reader.position];
  if (!asMap && tag === Tag.BINARY) return readObject(reader, size, left);
  if (!asMap && isAtomTag(tag)) return readStruct(reader, size, left);
  const entries = readEntries(reader, size, left, new MapBuilder(reader));
  return asMap ? entries : plainIfAlike(entries);
}

/** Keys may be text or atoms whatever their tags say, as is text that is not well-formed Unicode. */
function plainIfAlike(entries: ReadonlyMap<unknown, unknown>): object {
  if (!needsMark(entries)) return entries;
  const [first] = entries.keys();
  const made = typeof first === 'string' ? {} : emptyStruct();
  for (const [key, value] of entries) setField(made, fieldName(key), value);
  return made;
}

function isAtomTag(tag: number | undefined): boolean {
  return (
    tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1
  );
}

/**
 * Floats inside of a key that is a container stay floats, so that `{1}` and `{1.0}` stay two keys. Such keys are
 * compared with each other, hence a limit of their own on depth.
 */
function readKey(reader: ByteReader, left: number): unknown {
  const tag = reader.bytes[reader.position];
  if (tag === Tag.BINARY && reader.position < reader.end) {
    reader.position++;
    return readKeyBinary(reader);
  }
  if (tag === Tag.NEW_FLOAT || tag === Tag.FLOAT_TEXT || isAtomTag(tag)) return reader.value(left);
  const { keepFloats, isInKey, position, memoryLeft } = reader;
  reader.keepFloats = true;
  reader.isInKey = true;
  const key = reader.value(Math.min(left, KEY_DEPTH_MAX));
  reader.keepFloats = keepFloats;
  reader.isInKey = isInKey;
  const bytes = reader.position - position;
  if (isInKey) {
    if (typeof key === 'object') reader.spend(INNER_KEY_COST * bytes);
  } else if (!reader.isOwnNode && bytes > LARGE_KEY_BYTES) {
    // no more than its bytes can weigh: the keys inside of it have paid for being compared
    reader.spend(LARGE_KEY_TIMES * Math.min(memoryLeft - reader.memoryLeft, INNER_KEY_COST * bytes));
  }
  return key;
}

/** The first key is a binary: an object, unless a key turns up that is no text. */
function readObject(reader: ByteReader, size: number, left: number): object {
  const made: Record<string, unknown> = {};
  const order: string[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (typeof key !== 'string') return continueAsMap(reader, size, left, made, order, key, tag);
    if (Object.hasOwn(made, key)) reader.fail('a map has a key twice');
    order.push(key);
    setField(made, key, reader.value(left));
  }
  return made;
}

/** The first key is an atom: a struct, unless a key turns up that is none. */
function readStruct(reader: ByteReader, size: number, left: number): object {
  const made = emptyStruct();
  const order: unknown[] = [];
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    if (!isAtomTag(tag)) return plainIfAlike(continueAsMap(reader, size, left, made, order, key, tag));
    const name = fieldName(key);
    if (Object.hasOwn(made, name)) reader.fail('a map has a key twice');
    order.push(key);
    setField(made, name, reader.value(left));
  }
  return made;
}

/** The property that stands for a key which is a string or an atom. */
function fieldName(key: unknown): string {
  if (isAtom(key)) return key.name;
  return key === null ? 'nil' : String(key);
}

/** What was read so far, in the order in which it came, and `key`, whose value comes next; then the others. */
function continueAsMap(
  reader: ByteReader,
  size: number,
  left: number,
  made: Readonly<Record<string, unknown>>,
  order: readonly unknown[],
  key: unknown,
  keyTag: number | undefined,
): Map<unknown, unknown> {
  const builder = new MapBuilder(reader);
  for (const known of order) builder.add(known, 0, made[fieldName(known)]);
  builder.add(key, keyTag, reader.value(left));
  return readEntries(reader, size - order.length - 1, left, builder);
}

function readEntries(reader: ByteReader, size: number, left: number, builder: MapBuilder): Map<unknown, unknown> {
  for (let i = 0; i < size; i++) {
    const tag = reader.bytes[reader.position];
    const key = readKey(reader, left);
    builder.add(key, tag, reader.value(left));
  }
  return builder.finish();
}

/** `1` and `1.0` are two keys to the BEAM and one number here: when both are there, the float is kept as Float. */
class MapBuilder {
  readonly #reader: ByteReader;
  readonly #entries = new Map<unknown, unknown>();
  #wholeFloats: Set<number> | null = null;
  #hasObjects = false;
  /** One of them may be the integer that a whole float would be taken for. */
  #hasBigints = false;

  constructor(reader: ByteReader) {
    this.#reader = reader;
  }

  add(key: unknown, tag: number | undefined, value: unknown): void {
    if ((typeof key === 'object' && key !== null) || typeof key === 'bigint') this.#hasObjects = true;
    if (typeof key === 'bigint' && Number.isSafeInteger(Number(key))) this.#hasBigints = true;
    if (typeof key === 'number' && Number.isInteger(key)) {
      this.#addWhole(key, tag === Tag.NEW_FLOAT || tag === Tag.FLOAT_TEXT, value);
    } else {
      if (this.#entries.has(key)) this.#reader.fail('a map has a key twice');
      this.#entries.set(key, value);
    }
  }

  finish(): Map<unknown, unknown> {
    if (!this.#hasObjects) return this.#entries;
    if (this.#hasBigints)
      for (const key of this.#wholeFloats ?? []) if (Number.isSafeInteger(key)) this.#markFloat(key);
    if (hasEqualKeys(this.#entries)) this.#reader.fail('a map has a key twice');
    return this.#entries;
  }

  #addWhole(key: number, isFloat: boolean, value: unknown): void {
    const entries = this.#entries;
    if (Object.is(key, -0)) {
      this.#hasObjects = true;
      entries.set(new Float(-0), value);
    } else if (!entries.has(key)) {
      if (isFloat) (this.#wholeFloats ??= new Set()).add(key);
      entries.set(key, value);
    } else if (isFloat) {
      this.#hasObjects = true;
      entries.set(new Float(key), value);
    } else {
      if (this.#wholeFloats?.delete(key) !== true) this.#reader.fail('a map has a key twice');
      this.#hasObjects = true;
      this.#markFloat(key);
      entries.set(key, value);
    }
  }

  #markFloat(key: number): void {
    this.#entries.set(new Float(key), this.#entries.get(key)).delete(key);
  }
}
