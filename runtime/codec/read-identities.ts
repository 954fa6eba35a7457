/** Pids, references, ports and funs, in all forms that peers of any age use. */
import { ExportFun, Fun, Port } from '../term/opaque.ts';
import { isPid, Pid } from '../term/pid.ts';
import { Ref, REF_WORDS_MAX } from '../term/ref.ts';
import { readName } from './read-atoms.ts';
import { copyBytes } from './read-text.ts';
import * as Tag from './tags.ts';
import type { ByteReader } from './byte-reader.ts';

export function readPid(reader: ByteReader, tag: number): Pid {
  const node = readName(reader);
  const id = reader.u32();
  const serial = reader.u32();
  const pid = new Pid(node, id, serial, tag === Tag.PID ? reader.u8() : reader.u32());
  return reader.pid === undefined ? pid : reader.pid(pid);
}

export function readRef(reader: ByteReader, tag: number): Ref {
  if (tag === Tag.REFERENCE) {
    const node = readName(reader);
    const word = reader.u32();
    return new Ref(node, reader.u8(), [word]);
  }
  const size = reader.u16();
  if (size < 1 || size > REF_WORDS_MAX) reader.fail(`a reference has ${size} words, not 1 to ${REF_WORDS_MAX}`);
  const node = readName(reader);
  const creation = tag === Tag.NEW_REFERENCE ? reader.u8() : reader.u32();
  if (size === 3) return new Ref(node, creation, reader.u32(), reader.u32(), reader.u32());
  const words: number[] = [];
  for (let i = 0; i < size; i++) words.push(reader.u32());
  return new Ref(node, creation, words);
}

export function readPort(reader: ByteReader, tag: number): Port {
  const node = readName(reader);
  const high = tag === Tag.V4_PORT ? reader.u32() : 0;
  const id = (BigInt(high) << 32n) | BigInt(reader.u32());
  return new Port(node, id, tag === Tag.PORT ? reader.u8() : reader.u32());
}

export function readExportFun(reader: ByteReader): ExportFun {
  const module = readName(reader, true);
  const fn = readName(reader, true);
  const arity = readInteger(reader, 'arity');
  if (arity < 0 || arity > 255) return reader.fail('the arity of a fun is not 0 to 255');
  return new ExportFun(module, fn, arity);
}

/** Levels of what a closure has captured. */
const FUN_DEPTH_MAX = 256;

/**
 * A closure: kept as bytes, but looked through first, since a malformed one that we handed on would cost the
 * connection to whoever gets it. Size (of all, itself included), arity, 16 bytes of identity, index, number of free
 * variables, then terms: module, old index, old identity, pid, the variables.
 *
 * Who writes it cannot know what is in it. So what was read once is read wherever it is put: its levels are counted for
 * themselves, and from another thread it is not looked through again.
 */
export function readFun(reader: ByteReader, left: number): Fun {
  const start = reader.position - 1;
  const size = reader.u32();
  const end = start + 1 + size;
  if (end > reader.end || (size < 29 && !reader.isOwnNode)) reader.fail(`a fun of ${size} bytes does not fit`);
  if (reader.isOwnNode) reader.position = end;
  else if (reader.isInFun) lookThrough(reader, end, left > 0 ? left - 1 : reader.tooDeep());
  else {
    reader.isInFun = true;
    try {
      lookThrough(reader, end, FUN_DEPTH_MAX);
    } finally {
      reader.isInFun = false;
    }
  }
  reader.spend(size); // once more for each fun around it
  return new Fun(copyBytes(reader.bytes, start, end - start));
}

function lookThrough(reader: ByteReader, end: number, left: number): void {
  reader.position += 1 + 16 + 4;
  const variables = reader.u32();
  readName(reader, true);
  readInteger(reader, 'index');
  readInteger(reader, 'identity');
  if (!isPid(reader.value(0))) reader.fail('the process of a fun is not a pid');
  for (let i = 0; i < variables && reader.position < end; i++) reader.value(left);
  if (reader.position !== end) reader.fail('a fun is not as long as it says');
}

/** By its tag: a float may look the same here, and does not to who gets the fun next. */
function readInteger(reader: ByteReader, what: string): number {
  const tag = reader.u8();
  if (tag === Tag.SMALL_INTEGER) return reader.u8();
  return tag === Tag.INTEGER ? reader.i32() : reader.fail(`the ${what} of a fun is not an integer`);
}
