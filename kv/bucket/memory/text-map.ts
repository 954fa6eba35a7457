/**
 * A Map from text to text whose characters lie outside of JavaScript's heap. The garbage collector has nothing to copy
 * and nothing to walk through, however many there are: a million keys as strings of their own stand in everybody's way
 * for a quarter of a second now and then. It never moves more than a block at a time either.
 *
 * Texts have one byte a character. Open addressing with linear probing (Knuth, The Art of Computer Programming,
 * volume 3, section 6.4).
 */
import type { ByteWriter } from '../../../runtime/codec/byte-writer.ts';
import { readLatin1, writeLatin1 } from '../../../runtime/codec/latin1.ts';
import { realEnv } from '../../../runtime/env.ts';

/** The bytes of a text, as a writer has them. */
export type Written = Pick<ByteWriter, 'buffer' | 'position'>;

/** Records, each at a multiple of four bytes. */
interface Block {
  readonly words: Uint32Array;
  readonly bytes: Buffer;
  /** So many words are in use, and so many of them by records that are over. */
  used: number;
  over: number;
  /** Who may write into it; null: nobody, since several have it. */
  owner: TextMap | null;
}

/** Before the bytes of a record, four bytes each: its hash, the length of its key, the length of its value. */
const HEAD_WORDS = 3;
/** In place of the length of a value: the record is over. */
const OVER = 0xffffffff;
/** A place is the number of a block and a word in it. A record that is longer than a block has one of its own. */
const WORD_BITS = 14;
const BLOCK_WORDS = 2 ** WORD_BITS;
const WORD_MASK = BLOCK_WORDS - 1;
const FIRST_WORDS = 128;
/**
 * A slot is two words: a place plus one, or one of these (nothing was ever there; something was); and the hash, so that
 * who passes it need not fetch the record from memory.
 */
const FREE = 0;
const LEFT = 0xffffffff;
const SLOT_WORDS_MIN = 16;
/** Shorter texts are faster copied and compared here than by a call. */
const BY_HAND_MAX = 64;

/** Not to be guessed, so that nobody can choose keys that all want the same slot. Nothing else depends on it. */
const seed = Math.floor(realEnv.random() * 2 ** 32);

export class TextMap {
  #size = 0;
  readonly #blocks: (Block | undefined)[] = [];
  /** Of the block that new records go into. */
  #open = -1;
  /** Of blocks that are gone. */
  readonly #free: number[] = [];
  /** Of blocks that are to go. */
  readonly #spent: number[] = [];
  #slots: Uint32Array = new Uint32Array(SLOT_WORDS_MIN);
  /** How many slots are not free. */
  #taken = 0;
  readonly #fullness: number;

  /** `fullness`: how full the slots may get. Maps that fill alike need not all grow in the same moment. */
  constructor(fullness = 0.75) {
    this.#fullness = fullness;
  }

  get size(): number {
    return this.#size;
  }

  has(key: string): boolean {
    return this.#find(key, hashOf(key)) >= 0;
  }

  get(key: string): string | undefined {
    const slot = this.#find(key, hashOf(key));
    if (slot < 0) return undefined;
    const place = (this.#slots[slot] as number) - 1;
    return valueAt(this.#blockAt(place), place & WORD_MASK);
  }

  set(key: string, value: Written): void {
    const hash = hashOf(key);
    const slot = this.#find(key, hash);
    if (slot >= 0 && this.#overwrite((this.#slots[slot] as number) - 1, key, value)) return;
    if (slot >= 0) this.#remove(slot);
    if (2 * (this.#taken + 1) > this.#slots.length * this.#fullness) this.#grow();
    this.#take(hash, this.#add(key, value, hash));
    this.#size += 1;
    this.#clear();
  }

  delete(key: string): boolean {
    const slot = this.#find(key, hashOf(key));
    if (slot < 0) return false;
    this.#remove(slot);
    this.#clear();
    return true;
  }

  /** The two share what neither changes. */
  copy(): TextMap {
    const copy = new TextMap(this.#fullness);
    for (const block of this.#blocks) {
      if (block !== undefined) block.owner = null;
      copy.#blocks.push(block);
    }
    copy.#free.push(...this.#free);
    copy.#size = this.#size;
    copy.#slots = this.#slots.slice();
    copy.#taken = this.#taken;
    return copy;
  }

  /** What changes meanwhile may be missing, there as it was, or there twice. */
  *[Symbol.iterator](): IterableIterator<[string, string]> {
    for (const block of [...this.#blocks]) {
      if (block === undefined) continue;
      for (let at = 0; at < block.used; at += wordsAt(block, at))
        if (!isOver(block, at)) yield [keyAt(block, at), valueAt(block, at)];
    }
  }

  /** The slot of a text, or -1. */
  #find(key: string, hash: number): number {
    const slots = this.#slots;
    const mask = slots.length - 2;
    for (let slot = hash & mask; ; slot = (slot + 2) & mask) {
      const found = slots[slot] as number;
      if (found === FREE) return -1;
      if (slots[slot + 1] !== hash || found === LEFT) continue;
      if (isKey(this.#blockAt(found - 1), (found - 1) & WORD_MASK, key)) return slot;
    }
  }

  #blockAt(place: number): Block {
    return this.#blocks[place >>> WORD_BITS] as Block;
  }

  /** One that may be written into. */
  #own(number: number): Block {
    const block = this.#blocks[number] as Block;
    if (block.owner === this) return block;
    const words = block.words.slice();
    const own: Block = { ...block, words, bytes: Buffer.from(words.buffer), owner: this };
    this.#blocks[number] = own;
    return own;
  }

  /** When it takes as much room as what was there. */
  #overwrite(place: number, key: string, value: Written): boolean {
    const at = place & WORD_MASK;
    if (this.#blockAt(place).words[at + 2] !== value.position) return false;
    write(this.#own(place >>> WORD_BITS), (at + HEAD_WORDS) * 4 + key.length, value);
    return true;
  }

  #take(hash: number, place: number): void {
    const mask = this.#slots.length - 2;
    let slot = hash & mask;
    while (this.#slots[slot] !== FREE) slot = (slot + 2) & mask;
    this.#slots[slot] = place + 1;
    this.#slots[slot + 1] = hash;
    this.#taken += 1;
  }

  /** Slots for what is there, and as much again. */
  #grow(): void {
    const before = this.#slots;
    let length = SLOT_WORDS_MIN;
    while (length < this.#size * 4) length *= 2;
    this.#slots = new Uint32Array(length);
    this.#taken = 0;
    for (let slot = 0; slot < before.length; slot += 2) {
      const found = before[slot] as number;
      if (found !== FREE && found !== LEFT) this.#take(before[slot + 1] as number, found - 1);
    }
  }

  #add(key: string, value: Written, hash: number): number {
    const block = this.#withRoom(HEAD_WORDS + Math.ceil((key.length + value.position) / 4));
    const at = block.used;
    block.words[at] = hash;
    block.words[at + 1] = key.length;
    block.words[at + 2] = value.position;
    const start = (at + HEAD_WORDS) * 4;
    writeLatin1(block.bytes, start, key);
    write(block, start + key.length, value);
    block.used += wordsAt(block, at);
    return this.#open * BLOCK_WORDS + at;
  }

  #withRoom(words: number): Block {
    const open = this.#blocks[this.#open];
    if (open !== undefined && open.used + words <= open.words.length) return this.#own(this.#open);
    const length = Math.max(words, Math.min(BLOCK_WORDS, 2 * (open?.words.length ?? FIRST_WORDS / 2)));
    const memory = new Uint32Array(length);
    const block: Block = { words: memory, bytes: Buffer.from(memory.buffer), used: 0, over: 0, owner: this };
    const closed = this.#open;
    this.#open = this.#free.pop() ?? this.#blocks.length;
    this.#blocks[this.#open] = block;
    this.#look(closed);
    return block;
  }

  #remove(slot: number): void {
    const place = (this.#slots[slot] as number) - 1;
    const block = this.#own(place >>> WORD_BITS);
    const at = place & WORD_MASK;
    const words = wordsAt(block, at);
    block.over += words;
    block.words[at + 1] = words;
    block.words[at + 2] = OVER;
    this.#slots[slot] = LEFT;
    this.#size -= 1;
    this.#look(place >>> WORD_BITS);
  }

  /** A block that is mostly over goes, unless it is the open one. */
  #look(number: number): void {
    const block = this.#blocks[number];
    if (block === undefined || number === this.#open || block.over * 2 <= block.used) return;
    if (!this.#spent.includes(number)) this.#spent.push(number);
  }

  /** What is left in blocks that are to go moves to the open one. */
  #clear(): void {
    for (let number = this.#spent.pop(); number !== undefined; number = this.#spent.pop()) {
      const block = this.#blocks[number] as Block;
      for (let at = 0, words = 0; at < block.used; at += words) {
        words = wordsAt(block, at);
        if (!isOver(block, at)) this.#move(block, number * BLOCK_WORDS + at, words);
      }
      this.#blocks[number] = undefined;
      this.#free.push(number);
    }
  }

  #move(from: Block, place: number, words: number): void {
    const at = place & WORD_MASK;
    const mask = this.#slots.length - 2;
    let slot = (from.words[at] as number) & mask;
    while (this.#slots[slot] !== place + 1) slot = (slot + 2) & mask;
    const to = this.#withRoom(words);
    for (let i = 0; i < words; i++) to.words[to.used + i] = from.words[at + i] as number;
    this.#slots[slot] = this.#open * BLOCK_WORDS + to.used + 1;
    to.used += words;
  }
}

function isOver({ words }: Block, at: number): boolean {
  return words[at + 2] === OVER;
}

/** How long the record there is. */
function wordsAt({ words }: Block, at: number): number {
  const [first, second] = [words[at + 1] as number, words[at + 2] as number];
  return second === OVER ? first : HEAD_WORDS + Math.ceil((first + second) / 4);
}

function keyAt({ words, bytes }: Block, at: number): string {
  const start = (at + HEAD_WORDS) * 4;
  return readLatin1(bytes, start, start + (words[at + 1] as number));
}

function valueAt({ words, bytes }: Block, at: number): string {
  const start = (at + HEAD_WORDS) * 4 + (words[at + 1] as number);
  return readLatin1(bytes, start, start + (words[at + 2] as number));
}

function isKey(block: Block, at: number, key: string): boolean {
  const { length } = key;
  if (block.words[at + 1] !== length) return false;
  if (length > BY_HAND_MAX) return keyAt(block, at) === key;
  const start = (at + HEAD_WORDS) * 4;
  for (let i = 0; i < length; i++) if (block.bytes[start + i] !== key.charCodeAt(i)) return false;
  return true;
}

function write({ bytes }: Block, start: number, { buffer, position }: Written): void {
  if (position > BY_HAND_MAX) bytes.set(buffer.subarray(0, position), start);
  else for (let i = 0; i < position; i++) bytes[start + i] = buffer[i] as number;
}

/** FNV-1a from a start of its own, and mixed at the end (murmur3's fmix32), since the low bits choose the slot. */
function hashOf(text: string): number {
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 2;
}
