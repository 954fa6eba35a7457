/**
 * Erlang terms that have no JavaScript equivalent but must survive a round trip: ports, funs, bitstrings, improper
 * lists, whole-number floats and maps with atom keys.
 */
import type { Atom } from './atom.ts';
import { setField } from './set-field.ts';

/** The identifier of an Erlang port, such as an open socket or file on a BEAM node. It can only be passed on. */
export class Port {
  /** The node name as an atom. */
  readonly nodeAtom: Atom;
  /** The number of the port on its node. */
  readonly id: bigint;
  /** The incarnation of the node that opened the port. */
  readonly creation: number;
  constructor(node: Atom, id: bigint, creation: number) {
    this.nodeAtom = node;
    this.id = id;
    this.creation = creation;
  }

  /** The name of the node that opened the port. */
  get node(): string {
    return this.nodeAtom.name;
  }

  /** Returns a string of the form `#Port<node.id>`. */
  toString(): string {
    return `#Port<${this.node}.${this.id}>`;
  }
}

/** An Erlang closure. It cannot be called from JavaScript, only passed on. */
export class Fun {
  /** The closure in the external term format, including its tag. */
  readonly bytes: Uint8Array;
  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** A reference to an exported Erlang function: `fun Module:Function/Arity`. It cannot be called from JavaScript. */
export class ExportFun {
  readonly module: Atom;
  /** The name of the function. */
  readonly fn: Atom;
  readonly arity: number;
  constructor(module: Atom, fn: Atom, arity: number) {
    this.module = module;
    this.fn = fn;
    this.arity = arity;
  }
}

/** An Erlang bitstring that is not a whole number of bytes. */
export class BitString {
  readonly bytes: Uint8Array;
  /** The number of bits that are used in the last byte, from 1 to 7. They are its highest bits. */
  readonly bits: number;
  constructor(bytes: Uint8Array, bits: number) {
    this.bytes = bytes;
    this.bits = bits;
  }
}

/** Returns a copy of the bytes with the unused bits set to zero, as on the BEAM. @internal */
export function significantBytes(value: BitString): Uint8Array {
  const bytes = new Uint8Array(value.bytes);
  const last = bytes.length - 1;
  bytes[last] = (bytes[last] as number) & (0xff << (8 - value.bits));
  return bytes;
}

/** An Erlang list whose tail is not a list: `[a, b | Tail]`. */
export class ImproperList {
  readonly elements: readonly unknown[];
  readonly tail: unknown;
  constructor(elements: readonly unknown[], tail: unknown) {
    this.elements = elements;
    this.tail = tail;
  }
}

/** A number that is sent as a float even if it is a whole number. Create one with `float`. */
export class Float {
  readonly value: number;
  constructor(value: number) {
    this.value = value;
  }
  /** Returns the number. */
  valueOf(): number {
    return this.value;
  }
}

/**
 * Marks a number so that an Erlang node receives it as a float: `float(1)` is `1.0`. Otherwise safe integers are sent
 * as Erlang integers.
 *
 * ```ts
 * send(worker, float(1));
 * ```
 */
export function float(value: number): Float {
  return new Float(value);
}

const structMark: unique symbol = Symbol('quorate.struct');

/** The prototype of objects that are maps with atom keys. */
class Struct {
  get [structMark](): true {
    return true;
  }
}

/**
 * Returns a shallow copy of `fields` that an Erlang node receives as a map with atom keys: `struct({ name: 'x' })` is
 * `#{name => <<"x">>}`. A plain object has binary keys instead. Do not use it with dynamic keys, because the BEAM never
 * frees atoms.
 *
 * ```ts
 * send(worker, struct({ name: 'anna' }));
 * ```
 */
export function struct<T extends object>(fields: T): T {
  const made = emptyStruct();
  // Without an own `__proto__` property, `Object.assign` would set the prototype.
  if (Object.hasOwn(Object(fields) as object, '__proto__')) setField(made, '__proto__', undefined);
  return Object.assign(made, fields);
}

/**
 * Returns whether the value was created by `struct`, or was received as a map with atom keys.
 *
 * ```ts
 * const wasStruct = isStruct(message);
 * ```
 */
export function isStruct(value: unknown): value is Record<string, unknown> {
  return value instanceof Struct;
}

/** Creates an empty struct for the decoder to fill. @internal */
export function emptyStruct(): Record<string, unknown> {
  return new Struct() as unknown as Record<string, unknown>;
}
