/**
 * Tuples and lists. Arrays are grown and not made at the announced length: nested lists that each claim all the
 * bytes that are left would otherwise multiply what they cost.
 */
import { isAtom, nameAtom } from '../term/atom.ts';
import { NodeLocal } from '../term/node-local.ts';
import { ImproperList } from '../term/opaque.ts';
import { Tuple } from '../term/tuple.ts';
import { buildJsValue, NOT_A_FORM } from './read-js.ts';
import { readMap } from './read-maps.ts';
import * as Tag from './tags.ts';
import { ELEMENT_COST, type ByteReader } from './byte-reader.ts';

/** What a short one takes. */
const STRING_LIST_BYTES = 160;

const jsAtom = nameAtom('$js');
const mapAtom = nameAtom('map');
const tupleAtom = nameAtom('tuple');
const localAtom = nameAtom('local');
const setAtom = nameAtom('set');
const regexpAtom = nameAtom('regexp');
const dateAtom = nameAtom('date');

/** `left` is -1 where one level too many begins: only a form that is no container may stand there. */
export function readTuple(reader: ByteReader, tag: number, left: number): unknown {
  const size = tupleSize(reader, tag);
  const first = size === 0 ? undefined : reader.value(left);
  if (first === jsAtom && size > 1) return readJs(reader, size, left);
  if (left < (first === jsAtom ? 1 : 0)) reader.tooDeep();
  return size === 0 ? new Tuple() : readElements(reader, first, size, left);
}

function tupleSize(reader: ByteReader, tag: number): number {
  const size = tag === Tag.SMALL_TUPLE ? reader.u8() : reader.count(1);
  reader.need(size);
  reader.spend(ELEMENT_COST * size);
  return size;
}

function readElements(reader: ByteReader, first: unknown, size: number, left: number): Tuple {
  const elements = new Tuple();
  elements[0] = first;
  for (let i = 1; i < size; i++) elements[i] = reader.value(left);
  return elements;
}

/**
 * A tuple that begins with `$js`. What is none of our forms stays the tuple that it is; sent on, it goes in another
 * one: two levels are counted for it at once.
 */
function readJs(reader: ByteReader, size: number, left: number): unknown {
  const deeper = Math.max(left - 1, -1);
  const kind = reader.value(deeper);
  const next = reader.bytes[reader.position];
  if (size === 3 && left > 0 && reader.position < reader.end) {
    if (kind === mapAtom && next === Tag.MAP) {
      reader.position++;
      return readMap(reader, left - 1, true);
    }
    if (kind === tupleAtom && (next === Tag.SMALL_TUPLE || next === Tag.LARGE_TUPLE)) {
      reader.position++;
      const inner = tupleSize(reader, next);
      return inner === 0 ? new Tuple() : readElements(reader, reader.value(left - 1), inner, left - 1);
    }
  }
  const elements = new Tuple();
  elements[0] = jsAtom;
  elements[1] = kind;
  // The list of a set is the second level itself.
  const isSet = kind === setAtom && size === 3 && (next === Tag.LIST || next === Tag.NIL || next === Tag.STRING);
  // A date is no level, and an invalid one has the form of NaN in it.
  const hasPair = kind === dateAtom && next === Tag.SMALL_TUPLE && reader.bytes[reader.position + 1] === 2;
  // Nor is a regular expression, whose source may have the form of a text that is not well-formed.
  const hasTriple = kind === regexpAtom && next === Tag.SMALL_TUPLE && reader.bytes[reader.position + 1] === 3;
  const inner = isSet ? left : deeper;
  const ofFirst = (hasPair && size === 3) || (hasTriple && size === 4) ? Math.max(deeper, 0) : inner;
  let lastTag = next;
  for (let i = 2; i < size; i++) {
    lastTag = reader.bytes[reader.position];
    elements[i] = reader.value(i === 2 ? ofFirst : inner);
  }
  if (kind === localAtom && size === 3) return reader.isOwnNode ? new NodeLocal(elements[2]) : elements[2];
  const value = isAtom(kind) ? buildJsValue(reader, kind.name, elements, lastTag) : NOT_A_FORM;
  if (isSet && value === NOT_A_FORM) reader.fail('the list of a set is improper');
  if (left < 1 && (value === NOT_A_FORM || value instanceof Set || value instanceof Error)) reader.tooDeep();
  return value === NOT_A_FORM ? elements : value;
}

/** Of each element of a tail that came in another form: it is copied once more for each list around it. */
const TAIL_COST = 32;
const IMPROPER_BYTES = 80;

/** A list whose tail is a list goes on in it, without nesting: a chain of a million cells is one array. */
export function readList(reader: ByteReader, left: number): unknown {
  const elements: unknown[] = [];
  for (;;) {
    const length = reader.count(1);
    reader.spend(ELEMENT_COST * length);
    for (let i = 0; i < length; i++) elements.push(reader.value(left));
    const tag = reader.u8();
    if (tag === Tag.NIL) return elements;
    if (tag === Tag.LIST) continue;
    reader.position--;
    const tail = reader.value(left);
    if (Array.isArray(tail) && !(tail instanceof Tuple)) {
      reader.spend(TAIL_COST * tail.length);
      for (const item of tail) elements.push(item);
      return elements;
    }
    reader.spend(IMPROPER_BYTES);
    if (!(tail instanceof ImproperList)) return elements.length === 0 ? tail : new ImproperList(elements, tail);
    reader.spend(TAIL_COST * tail.elements.length);
    return new ImproperList(elements.concat(tail.elements), tail.tail);
  }
}

/** A list of bytes in its short form. It is counted as the long one, in which it is sent on. */
export function readStringList(reader: ByteReader): number[] {
  const length = reader.u16();
  reader.need(length);
  reader.spend(STRING_LIST_BYTES + ELEMENT_COST * length);
  const elements: number[] = [];
  for (let i = 0; i < length; i++) elements.push(reader.bytes[reader.position++] as number);
  return elements;
}
