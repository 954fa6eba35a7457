/**
 * Pairs of a text and bytes, one after the other in blocks outside of JavaScript's heap. A record is written once; only
 * a note in its head says later when it ended. So whoever knows how full the blocks were at some moment has what was
 * there then, without a copy.
 */
import { readLatin1, writeLatin1, type ByteWriter } from '../../../runtime/internal.ts';

/** Bytes, as a writer has them. */
export type Written = Pick<ByteWriter, 'buffer' | 'position'>;

/** Makes something of a value, whose bytes it must not keep. */
export type ReadValue<T> = (bytes: Uint8Array, start: number, end: number) => T;

/** Before the bytes of a record, four bytes each: its hash, the lengths of its key and its value, and its end. */
const HEAD_WORDS = 4;
const KEY_AT = 1;
const VALUE_AT = 2;
const END_AT = 3;
const NEVER = 0xffffffff;
/** With the length of the key. */
const MARK = 2 ** 30;
/** Shorter texts are faster copied and compared here than by a call. */
const BY_HAND_MAX = 64;

/** Records are named by the word at which they begin. */
export class Block {
  readonly bytes: Uint8Array;
  readonly #words: Uint32Array;
  /** So many words are in use, and so many of them by records that have ended. */
  used = 0;
  ended = 0;
  /** How many of the records that have not ended are marked. */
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
    if (position > BY_HAND_MAX) bytes.set(buffer.subarray(0, position), start);
    else for (let i = 0; i < position; i++) bytes[start + i] = buffer[i] as number;
    return this.#added(at);
  }

  /** A record of another block. */
  take(from: Block, at: number): number {
    const { used } = this;
    for (let i = from.next(at) - at - 1; i >= 0; i--) this.#words[used + i] = from.#words[at + i] as number;
    return this.#added(used);
  }

  /** It is there at that moment, and at no later one. */
  end(at: number, moment: number): void {
    this.#words[at + END_AT] = moment;
    this.ended += this.next(at) - at;
    if (this.isMarked(at)) this.marked -= 1;
  }

  /** Had it not ended by that moment, or by now? */
  isThere(at: number, moment: number = NEVER): boolean {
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
    if (key.length > BY_HAND_MAX) return this.key(at) === key;
    for (let i = 0; i < key.length; i++) if (this.bytes[start + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  #added(at: number): number {
    this.used = this.next(at);
    if (this.isMarked(at)) this.marked += 1;
    return at;
  }
}

/** A block as it was at a moment. */
export interface Frozen {
  readonly block: Block;
  readonly used: number;
  readonly moment: number;
}

/** Goes through the records that were there, one after the other. */
export class Cursor {
  /** Where it stands, once `advance` has said true. */
  block!: Block;
  at = -1;
  readonly #all: readonly Frozen[];
  #number = 0;

  constructor(all: readonly Frozen[]) {
    this.#all = all;
  }

  /** False: there is no further one. */
  advance(): boolean {
    for (; this.#number < this.#all.length; this.#number++, this.at = -1) {
      const { block, used, moment } = this.#all[this.#number] as Frozen;
      this.block = block;
      do this.at = this.at < 0 ? 0 : block.next(this.at);
      while (this.at < used && !block.isThere(this.at, moment));
      if (this.at < used) return true;
    }
    return false;
  }
}
