/** Atoms, by a cache over their raw bytes: the same few names make up nearly all traffic. */
import { atom, Atom, ATOM_CHARACTERS_MAX, isKnownAtom, type AtomValue } from '../term/atom.ts';
import { ByteCache, CACHED_BYTES_MAX, slotOf } from './byte-cache.ts';
import { readLatin1 } from './latin1.ts';
import * as Tag from './tags.ts';
import type { ByteReader } from './byte-reader.ts';

const CODE_NAMES: ReadonlyMap<AtomValue, Atom> = new Map(
  [true, false, undefined, null].map((value) => [value, new Atom(value === null ? 'nil' : String(value))]),
);

const cache = new ByteCache<AtomValue>();
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The atom whose tag was read. */
export function readAtom(reader: ByteReader, tag: number): AtomValue {
  const length = tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 ? reader.u8() : reader.u16();
  reader.need(length);
  const start = reader.position;
  if (tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1) {
    return intern(reader, readLatin1(reader.bytes, start, start + length), length);
  }
  if (length > CACHED_BYTES_MAX) return intern(reader, nameText(reader, start, length), length);
  const slot = slotOf(reader.bytes, start, length);
  const known = cache.find(slot, reader.bytes, start, length);
  if (known !== undefined) {
    reader.position = start + length;
    return known.value;
  }
  const value = intern(reader, nameText(reader, start, length), length);
  if (!reader.skims) cache.keep(slot, reader.bytes, start, length, value);
  return value;
}

function nameText(reader: ByteReader, start: number, length: number): string {
  try {
    return utf8.decode(reader.bytes.subarray(start, start + length));
  } catch {
    return reader.fail('the name of an atom is not UTF-8');
  }
}

function intern(reader: ByteReader, name: string, length: number): AtomValue {
  if (name.length > ATOM_CHARACTERS_MAX && [...name].length > ATOM_CHARACTERS_MAX) {
    reader.fail(`an atom has more than ${ATOM_CHARACTERS_MAX} characters`);
  }
  const made = reader.skims ? { value: skim(reader, name) } : reader.atoms.intern(name);
  if (made === null) return reader.fail(`more than ${reader.atoms.atomsMax} new atoms`);
  reader.position += length;
  return made.value;
}

/** An interned atom stays until the turn is over, and one turn may check the keys of a whole message. */
function skim(reader: ByteReader, name: string): AtomValue {
  const skimmed = (reader.skimmed ??= new Map<string, AtomValue>());
  if (!skimmed.has(name)) skimmed.set(name, isKnownAtom(name) ? atom(name) : new Atom(name));
  return skimmed.get(name);
}

/**
 * An atom that is not one of the four JavaScript values. `isOfCode`: a module or a function may be called so too, as is
 * `erl_syntax:nil/0`; that name is only handed on. @internal
 */
export function readName(reader: ByteReader, isOfCode = false): Atom {
  const at = reader.position;
  const tag = reader.u8();
  const isAtomTag =
    tag === Tag.SMALL_ATOM_UTF8 || tag === Tag.ATOM_UTF8 || tag === Tag.SMALL_ATOM_LATIN1 || tag === Tag.ATOM_LATIN1;
  const value = isAtomTag ? readAtom(reader, tag) : null;
  if (typeof value === 'object' && value !== null) return value;
  if (isAtomTag && isOfCode) return CODE_NAMES.get(value) as Atom;
  reader.position = at;
  return reader.fail('a name is not an atom that can be one');
}
