/**
 * JavaScript values to the external term format. The mapping is a table in the documentation of terms; what
 * Erlang has no type for goes as `{'$js', Kind, ...}` (`js-forms.ts`).
 *
 * The walk keeps no path and no set of ancestors. When it meets something that cannot be sent, or gets deep, the value
 * is walked again by `assertSendable`, which finds the place, or a cycle.
 */
import { isAtom } from '../term/atom.ts';
import { isStruct } from '../term/opaque.ts';
import { isPid } from '../term/pid.ts';
import { isRef } from '../term/ref.ts';
import { assertSendable, DEPTH_BEFORE_CHECK, DEPTH_MAX, REFUSED, TOO_DEEP, unstable } from '../term/sendable.ts';
import { Tuple } from '../term/tuple.ts';
import { writeKind } from './js-forms.ts';
import { writeBigint, writeNumber } from './write-numbers.ts';
import { writeText } from './write-text.ts';
import {
  encodeAtom,
  ValueWriter,
  writeAtom,
  writeFields,
  writeList,
  writePid,
  writeRef,
  writeTuple,
} from './write-parts.ts';

const encodedTrue = encodeAtom('true');
const encodedFalse = encodeAtom('false');
const encodedUndefined = encodeAtom('undefined');
const encodedNil = encodeAtom('nil');

export class TermWriter extends ValueWriter {
  /**
   * Writes a term, without a version byte. `root` names the value in the error's path.
   *
   * @throws `not_sendable`; then `position` is where it was.
   */
  term(value: unknown, root = 'message'): void {
    const start = this.position;
    try {
      this.value(value, DEPTH_BEFORE_CHECK);
    } catch (error) {
      this.position = start;
      if (error !== REFUSED && error !== TOO_DEEP) throw error;
      assertSendable(value, root);
      this.#deepTerm(value, root, start);
    }
  }

  /** A deep value without cycles. */
  #deepTerm(value: unknown, root: string, start: number): void {
    try {
      this.value(value, DEPTH_MAX);
    } catch (error) {
      this.position = start;
      throw error === REFUSED || error === TOO_DEEP ? unstable(root) : error;
    }
  }

  /** @internal */
  override value(value: unknown, left: number): void {
    switch (typeof value) {
      case 'number':
        // adding a zero takes the sign from a zero
        return writeNumber(this, this.asKey ? value + 0 : value);
      case 'string':
        return writeText(this, value);
      case 'object':
        return value === null ? this.bytes(encodedNil) : writeObject(this, value, left);
      case 'undefined':
        return this.bytes(encodedUndefined);
      case 'boolean':
        return this.bytes(value ? encodedTrue : encodedFalse);
      case 'bigint':
        return writeBigint(this, value, this.canonical);
      default:
        throw REFUSED;
    }
  }
}

function writeObject(writer: TermWriter, value: object, left: number): void {
  if (isAtom(value)) return writeAtom(writer, value);
  if (Array.isArray(value)) {
    if (left === 0) throw TOO_DEEP;
    return value instanceof Tuple ? writeTuple(writer, value, left) : writeList(writer, value, left);
  }
  if (isPid(value)) return writePid(writer, value);
  if (isRef(value)) return writeRef(writer, value);
  if (Object.getPrototypeOf(value) === Object.prototype) return writeFields(writer, value, left, false);
  if (isStruct(value)) return writeFields(writer, value, left, true);
  writeKind(writer, value, left);
}
