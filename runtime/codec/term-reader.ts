/**
 * The external term format to JavaScript values. A reader has a cursor and reads as many terms as its caller asks for.
 */
import { WireError } from '../errors.ts';
import { ByteReader } from './byte-reader.ts';
import { readAtom } from './read-atoms.ts';
import { readList, readStringList, readTuple } from './read-containers.ts';
import { readExportFun, readFun, readPid, readPort, readRef } from './read-identities.ts';
import { readMap } from './read-maps.ts';
import { readBigint, readFloat, readFloatText } from './read-numbers.ts';
import { readBinary, readBits } from './read-text.ts';
import * as Tag from './tags.ts';

/** What containers take, about, with few elements. */
const EMPTY_LIST_BYTES = 44;
const NUMBER_BYTES = 16;
const CONTAINER_BYTES = 128;

export class TermReader extends ByteReader {
  /** @throws `bad_frame` (WireError) when the bytes are not a term. */
  term(): unknown {
    try {
      return this.value(this.depthMax);
    } catch (error) {
      if (error instanceof WireError) throw error;
      // whatever is too much for the engine, as for its stack or its strings, costs the connection and not the thread
      throw new WireError(`a term is too large or too deep to read (${String(error)})`, this.position, {
        cause: error,
      });
    }
  }

  /** @internal */
  override value(left: number): unknown {
    const tag = this.u8();
    switch (tag) {
      case Tag.SMALL_INTEGER:
        return this.u8();
      case Tag.INTEGER:
        return this.i32();
      case Tag.SMALL_ATOM_UTF8:
      case Tag.ATOM_UTF8:
      case Tag.SMALL_ATOM_LATIN1:
      case Tag.ATOM_LATIN1:
        return readAtom(this, tag);
      case Tag.BINARY:
        return readBinary(this);
      case Tag.SMALL_TUPLE:
      case Tag.LARGE_TUPLE:
        if (left < 0) this.tooDeep();
        this.spend(CONTAINER_BYTES);
        return readTuple(this, tag, left - 1);
      case Tag.NIL:
        if (left <= 0) this.tooDeep();
        this.spend(EMPTY_LIST_BYTES);
        return [];
      case Tag.LIST:
        return readList(this, enter(this, left));
      case Tag.MAP:
        return readMap(this, enter(this, left), false);
      default:
        return readRare(this, tag, left);
    }
  }
}

function readRare(reader: TermReader, tag: number, left: number): unknown {
  reader.spend(tag === Tag.NEW_FLOAT || tag === Tag.SMALL_BIG ? NUMBER_BYTES : CONTAINER_BYTES);
  switch (tag) {
    case Tag.PID_V4:
    case Tag.PID:
      return readPid(reader, tag);
    case Tag.NEWER_REFERENCE:
    case Tag.NEW_REFERENCE:
    case Tag.REFERENCE:
      return readRef(reader, tag);
    case Tag.NEW_FLOAT:
      return readFloat(reader);
    case Tag.FLOAT_TEXT:
      return readFloatText(reader);
    case Tag.SMALL_BIG:
    case Tag.LARGE_BIG:
      return readBigint(reader, tag);
    case Tag.STRING:
      if (left <= 0) reader.tooDeep();
      return readStringList(reader);
    case Tag.BIT_BINARY:
      return readBits(reader);
    case Tag.NEW_PORT:
    case Tag.PORT:
    case Tag.V4_PORT:
      return readPort(reader, tag);
    case Tag.NEW_FUN:
      return readFun(reader, left);
    case Tag.EXPORT:
      return readExportFun(reader);
    default:
      reader.position--;
      return reader.fail(`tag ${tag} is not one of a term`);
  }
}

function enter(reader: TermReader, left: number): number {
  if (left <= 0) reader.tooDeep();
  reader.spend(CONTAINER_BYTES);
  return left - 1;
}
