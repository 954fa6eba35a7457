/**
 * The bytes of terms, and a cursor; bytes behind `end` are never looked at. Input is hostile: every length is compared
 * with the bytes that are left before anything is allocated, nesting is limited, atoms are counted, and the only error
 * is WireError.
 */
import { WireError } from '../errors.ts';
import type { AtomValue } from '../term/atom.ts';
import { KEY_DEPTH_MAX } from '../term/map-keys.ts';
import type { Pid } from '../term/pid.ts';
import { DEPTH_MAX } from '../term/sendable.ts';
import { AtomBudget } from './atom-budget.ts';

export interface DecodeOptions {
  /** Deepest nesting; default 1100, which is what the encoder sends. */
  readonly depthMax?: number;
  /** Who pays for atoms that are new; default: 1,000,000 for this reader alone, whatever others have read. */
  readonly atoms?: AtomBudget;
  /** Floats as `Float` objects when they are whole, so that they go back as floats. Default false. */
  readonly keepFloats?: boolean;
  /** The bytes come from a thread of this node: only then a `NodeLocal` arrives as one. Default false. */
  readonly isOwnNode?: boolean;
  /**
   * @internal The term is only encoded again: its regular expressions have a source and flags, and match nothing, and
   * its new atoms are not interned.
   */
  readonly skims?: boolean;
  /** Replaces each decoded pid, for example by the one object of a process of this thread. */
  readonly pid?: (pid: Pid) => Pid;
}

const MEMORY_MAX = 512 * 1024 * 1024;
/** Of each element of a list or tuple. */
export const ELEMENT_COST = 16;
/** Of each key of a map or set, for its time too: the engine's tables are slow beyond two million. */
export const KEY_COST = 256;
const PATTERN_CHARACTERS_MAX = 4096;

export abstract class ByteReader {
  /** @internal */
  readonly bytes: Uint8Array;
  position: number;
  /** Where the input ends; may be set for a part of a larger one. */
  end: number;
  /** @internal */
  readonly depthMax: number;
  /** Who pays for new atoms from here on. */
  atoms: AtomBudget;
  /** @internal set for a while when a map has keys that only differ as floats */
  keepFloats: boolean;
  /** Whether what comes next was written by this node. */
  isOwnNode = false;
  /**
   * @internal memory that may still be taken, besides what the bytes take, and characters of regular expressions that
   * may still come
   */
  memoryLeft = 0;
  patternsLeft = 0;
  /** @internal */
  readonly skims: boolean;
  /** @internal the atoms that were skimmed: within one term a name is still one object */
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

  /** The next value, with at most `left` levels of containers. @internal */
  abstract value(left: number): unknown;

  /**
   * Was what comes next written by this node? Else it may cost only so much, about: an empty list is one byte, and 44
   * in memory.
   */
  trust(isOwnNode: boolean): void {
    this.isOwnNode = isOwnNode;
    this.isInKey = false;
    this.memoryLeft = isOwnNode ? Infinity : MEMORY_MAX;
    this.patternsLeft = isOwnNode ? Infinity : PATTERN_CHARACTERS_MAX;
  }

  /** @internal makes sure that `count` more bytes are there */
  need(count: number): void {
    if (count > this.end - this.position) {
      this.fail(`a term needs ${count} more bytes, there are ${Math.max(0, this.end - this.position)}`);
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

  /** @internal a count of elements, each of which takes at least `bytesEach` bytes */
  count(bytesEach: number): number {
    const count = this.u32();
    if (count > (this.end - this.position) / bytesEach) {
      this.fail(`${count} elements are announced, ${this.end - this.position} bytes are left`);
    }
    return count;
  }

  /** @internal a count of bytes that are there */
  size(): number {
    const size = this.u32();
    this.need(size);
    return size;
  }

  /** @internal about so much memory is going to be taken, or gone through again */
  spend(bytes: number): void {
    this.memoryLeft -= bytes;
    if (this.memoryLeft < 0)
      this.fail('a term would take much more memory or time than it has bytes, and more than one may');
  }

  /** @internal */
  tooDeep(): never {
    if (this.isInFun) this.fail('too many nested levels in a fun');
    this.fail(`more than ${this.depthMax} nested levels, or ${KEY_DEPTH_MAX} in the key of a map`);
  }

  /** @internal */
  fail(what: string): never {
    throw new WireError(what, this.position);
  }
}
