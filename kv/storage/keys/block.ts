/**
 * An append-only block of key-value records outside the JavaScript heap. A record never changes, except that its header
 * notes the moment at which it was deleted. So a moment and the used length of each block form a snapshot, without a
 * copy.
 */
import { readLatin1, writeLatin1, type ByteWriter } from '../../../runtime/internal.ts';

/** The first `position` bytes of `buffer`. */
export type Written = Pick<ByteWriter, 'buffer' | 'position'>;

/** Decodes a value. It must not keep a reference to the bytes. */
export type ReadValue<T> = (bytes: Uint8Array, start: number, end: number) => T;

/** The header of a record has four 32-bit words: hash, key length, value length and moment of deletion. */
const HEAD_WORDS = 4;
const KEY_AT = 1;
const VALUE_AT = 2;
const END_AT = 3;
const NEVER = 0xffffffff;
/** This flag is stored in the same word as the key length. */
const MARK = 2 ** 30;
/** Up to this length, a loop copies and compares faster than a native call. */
const LOOP_BYTES_MAX = 64;

/** A record is addressed by the index of its first word. */
export class Block {
  readonly bytes: Uint8Array;
  readonly #words: Uint32Array;
  /** The number of words in use, and the number of those that belong to deleted records. */
  used = 0;
  ended = 0;
  /** The number of live records that are marked. */
  marked = 0;

  constructor(words: number) {
    this.#words = new Uint32Array(words);
    this.bytes = new Uint8Array(this.#words.buffer);
  }

  static wordsFor(keyBytes: number, valueBytes: number): number {
    return HEAD_WORDS + ((keyBytes + valueBytes + 3) >>> 2);
  }

  get length(): number {
    return this.#words.length;
  }

  add(hash: number, key: string, { buffer, position }: Written, isMarked: boolean): number {
    const { bytes, used: at } = this;
    const words = this.#words;
    words[at] = hash;
    words[at + KEY_AT] = isMarked ? key.length + MARK : key.length;
    words[at + VALUE_AT] = position;
    words[at + END_AT] = NEVER;
    writeLatin1(bytes, this.keyStart(at), key);
    const start = this.keyStart(at) + key.length;
    if (position > LOOP_BYTES_MAX) bytes.set(buffer.subarray(0, position), start);
    else for (let i = 0; i < position; i++) bytes[start + i] = buffer[i] as number;
    return this.#added(at);
  }

  /** Appends a copy of a record of another block. */
  take(from: Block, at: number): number {
    const { used } = this;
    for (let i = from.next(at) - at - 1; i >= 0; i--) this.#words[used + i] = from.#words[at + i] as number;
    return this.#added(used);
  }

  /** Deletes a record. It stays visible in snapshots up to and including that moment. */
  end(at: number, moment: number): void {
    this.#words[at + END_AT] = moment;
    this.ended += this.next(at) - at;
    if (this.isMarked(at)) this.marked -= 1;
  }

  /** Whether the record was live at that moment, or is live now. */
  isLive(at: number, moment: number = NEVER): boolean {
    return (this.#words[at + END_AT] as number) >= moment;
  }

  isMarked(at: number): boolean {
    return (this.#words[at + KEY_AT] as number) >= MARK;
  }

  next(at: number): number {
    return (this.valueEnd(at) + 3) >>> 2;
  }

  hash(at: number): number {
    return this.#words[at] as number;
  }

  keyStart(at: number): number {
    return (at + HEAD_WORDS) * 4;
  }

  valueStart(at: number): number {
    return this.keyStart(at) + ((this.#words[at + KEY_AT] as number) & (MARK - 1));
  }

  valueEnd(at: number): number {
    return this.valueStart(at) + (this.#words[at + VALUE_AT] as number);
  }

  key(at: number): string {
    return readLatin1(this.bytes, this.keyStart(at), this.valueStart(at));
  }

  value<T>(at: number, read: ReadValue<T>): T {
    return read(this.bytes, this.valueStart(at), this.valueEnd(at));
  }

  hasKey(at: number, key: string): boolean {
    const start = this.keyStart(at);
    if (this.valueStart(at) - start !== key.length) return false;
    if (key.length > LOOP_BYTES_MAX) return this.key(at) === key;
    for (let i = 0; i < key.length; i++) if (this.bytes[start + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  #added(at: number): number {
    this.used = this.next(at);
    if (this.isMarked(at)) this.marked += 1;
    return at;
  }
}

/** A snapshot of a block. */
export interface Frozen {
  readonly block: Block;
  readonly used: number;
  readonly moment: number;
}

/** Iterates over the records of a snapshot without allocating. */
export class Cursor {
  /** The current record, after `advance` has returned true. */
  block!: Block;
  at = -1;
  readonly #all: readonly Frozen[];
  #number = 0;

  constructor(all: readonly Frozen[]) {
    this.#all = all;
  }

  /** Returns false at the end. */
  advance(): boolean {
    for (; this.#number < this.#all.length; this.#number++, this.at = -1) {
      const { block, used, moment } = this.#all[this.#number] as Frozen;
      this.block = block;
      do this.at = this.at < 0 ? 0 : block.next(this.at);
      while (this.at < used && !block.isLive(this.at, moment));
      if (this.at < used) return true;
    }
    return false;
  }
}
