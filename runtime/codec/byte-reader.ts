/**
 * A cursor over encoded terms. It never reads past `end`.
 *
 * The input is untrusted. Every length is checked against the remaining bytes before anything is allocated, and
 * nesting, memory and new atoms are limited. The only error thrown is `WireError`.
 */
import { WireError } from '../errors.ts';
import type { AtomValue } from '../term/atom.ts';
import { KEY_DEPTH_MAX } from '../term/map-keys.ts';
import type { Pid } from '../term/pid.ts';
import { DEPTH_MAX } from '../term/sendable.ts';
import { AtomBudget } from './atom-budget.ts';

export interface DecodeOptions {
  /** The maximum nesting depth. Default 1100, which is also the encoder's limit. */
  readonly depthMax?: number;
  /** The budget that new atoms count against. By default, each reader has its own budget of 1,000,000. */
  readonly atoms?: AtomBudget;
  /** Decodes whole-number floats as `Float` objects, so that they are encoded as floats again. Default false. */
  readonly keepFloats?: boolean;
  /** Whether the bytes come from a thread of this node. Only then is a `NodeLocal` decoded as such. Default false. */
  readonly isOwnNode?: boolean;
  /**
   * Set if the term will only be encoded again. Its new atoms are not interned, and its regular expressions are not
   * compiled: they keep their source and flags but match nothing. @internal
   */
  readonly skims?: boolean;
  /** Replaces each decoded pid, for example with the canonical object of a local process. */
  readonly pid?: (pid: Pid) => Pid;
}

const MEMORY_MAX = 512 * 1024 * 1024;
/** The memory budget charged for each element of a list or tuple. */
export const ELEMENT_COST = 16;
/**
 * The memory budget charged for each key of a map or set. It also covers time, because V8's hash tables are slow beyond
 * two million entries.
 */
export const KEY_COST = 256;
const PATTERN_CHARACTERS_MAX = 4096;

export abstract class ByteReader {
  /** @internal */
  readonly bytes: Uint8Array;
  position: number;
  /** The end of the input. It can be set to read one part of a larger buffer. */
  end: number;
  /** @internal */
  readonly depthMax: number;
  /** The budget that new atoms count against. */
  atoms: AtomBudget;
  /** Also set temporarily inside a map key, because keys may differ only in being floats. @internal */
  keepFloats: boolean;
  /** Whether the next term was encoded by this node. */
  isOwnNode = false;
  /**
   * The remaining memory budget in bytes, which excludes the input itself, and the remaining budget for regular
   * expressions in characters. @internal
   */
  memoryLeft = 0;
  patternsLeft = 0;
  /** @internal */
  readonly skims: boolean;
  /** The atoms decoded in `skims` mode, so that equal names still decode to the same object. @internal */
  skimmed: Map<string, AtomValue> | null = null;
  /** @internal */
  isInFun = false;
  /** @internal */
  isInKey = false;
  /** @internal */
  readonly pid: ((pid: Pid) => Pid) | undefined;

  constructor(bytes: Uint8Array, start = 0, end: number = bytes.length, options?: DecodeOptions) {
    this.bytes = bytes;
    this.position = start;
    this.end = Math.min(end, bytes.length);
    this.depthMax = options?.depthMax ?? DEPTH_MAX;
    this.atoms = options?.atoms ?? new AtomBudget();
    this.keepFloats = options?.keepFloats ?? false;
    this.trust(options?.isOwnNode ?? false);
    this.skims = options?.skims ?? false;
    this.pid = options?.pid;
  }

  /** Decodes the next value, with at most `left` levels of nested containers. @internal */
  abstract value(left: number): unknown;

  /**
   * Declares whether the next term was encoded by this node, and resets the budgets. Terms from other nodes get a
   * memory budget because decoding amplifies them: an empty list has 1 byte on the wire and 44 in memory.
   */
  trust(isOwnNode: boolean): void {
    this.isOwnNode = isOwnNode;
    this.isInKey = false;
    this.memoryLeft = isOwnNode ? Infinity : MEMORY_MAX;
    this.patternsLeft = isOwnNode ? Infinity : PATTERN_CHARACTERS_MAX;
  }

  /** Fails unless `count` more bytes are available. @internal */
  need(count: number): void {
    if (count > this.end - this.position) {
      this.fail(`the term needs ${count} more bytes, but only ${Math.max(0, this.end - this.position)} remain`);
    }
  }

  /** @internal */
  u8(): number {
    this.need(1);
    return this.bytes[this.position++] as number;
  }

  /** @internal */
  u16(): number {
    this.need(2);
    const { bytes, position } = this;
    this.position = position + 2;
    return ((bytes[position] as number) << 8) | (bytes[position + 1] as number);
  }

  /** @internal */
  u32(): number {
    return this.i32() >>> 0;
  }

  /** @internal */
  i32(): number {
    this.need(4);
    const { bytes, position } = this;
    this.position = position + 4;
    return (
      ((bytes[position] as number) << 24) |
      ((bytes[position + 1] as number) << 16) |
      ((bytes[position + 2] as number) << 8) |
      (bytes[position + 3] as number)
    );
  }

  /** Reads an element count, and checks that the input has at least `bytesEach` bytes for each element. @internal */
  count(bytesEach: number): number {
    const count = this.u32();
    if (count > (this.end - this.position) / bytesEach) {
      this.fail(`the term declares ${count} elements, but only ${this.end - this.position} bytes remain`);
    }
    return count;
  }

  /** Reads a byte count, and checks that the input has that many bytes. @internal */
  size(): number {
    const size = this.u32();
    this.need(size);
    return size;
  }

  /** Charges the memory budget for an estimated allocation, or for bytes that will be traversed again. @internal */
  spend(bytes: number): void {
    this.memoryLeft -= bytes;
    if (this.memoryLeft < 0) this.fail('the term would take too much memory or time to decode');
  }

  /** @internal */
  tooDeep(): never {
    if (this.isInFun) this.fail('too many nested levels in a fun');
    this.fail(`the term has more than ${this.depthMax} nested levels, or more than ${KEY_DEPTH_MAX} in a map key`);
  }

  /** @internal */
  fail(what: string): never {
    throw new WireError(what, this.position);
  }
}
