/**
 * A Map from texts to bytes that lies outside of JavaScript's heap. The garbage collector has nothing to copy and
 * nothing to walk through, however many there are: a million keys as strings of their own stand in everybody's way for
 * a quarter of a second now and then. It never moves more than a block at a time either.
 *
 * Texts have one byte a character. Open addressing with linear probing (Knuth, The Art of Computer Programming,
 * volume 3, section 6.4).
 */
import { realEnv } from '../../../runtime/index.ts';
import { Block, type Frozen, type ReadValue, type Written } from './block.ts';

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
const LEFT = -1;
const SLOT_WORDS_MIN = 16;

/** Not to be guessed, so that nobody can choose keys that all want the same slot. Nothing else depends on it. */
const seed = Math.floor(realEnv.random() * 2 ** 32) | 0;

export class TextMap {
  #size = 0;
  readonly #blocks: (Block | undefined)[] = [];
  /** Of the block that new records go into. */
  #open = -1;
  /** Of blocks that are gone. */
  readonly #free: number[] = [];
  /** Of blocks that are to go. */
  readonly #spent: number[] = [];
  #slots: Int32Array = new Int32Array(SLOT_WORDS_MIN);
  /** How many slots are not free. */
  #taken = 0;
  /** How often it was frozen. */
  #moment = 0;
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

  get<T>(key: string, read: ReadValue<T>): T | undefined {
    const slot = this.#find(key, hashOf(key));
    if (slot < 0) return undefined;
    const place = (this.#slots[slot] as number) - 1;
    return this.#blockAt(place).value(place & WORD_MASK, read);
  }

  /** Those that are marked are found without a look at all others. */
  set(key: string, value: Written, isMarked = false): void {
    const hash = hashOf(key);
    const slot = this.#find(key, hash);
    const at = this.#withRoom(Block.wordsFor(key.length, value.position)).add(hash, key, value, isMarked);
    const place = this.#open * BLOCK_WORDS + at;
    if (slot >= 0) {
      this.#end((this.#slots[slot] as number) - 1);
      this.#slots[slot] = place + 1;
    } else {
      if (2 * (this.#taken + 1) > this.#slots.length * this.#fullness) this.#grow();
      this.#take(hash, place);
      this.#size += 1;
    }
    if (this.#spent.length > 0) this.#clear();
  }

  delete(key: string): boolean {
    const slot = this.#find(key, hashOf(key));
    if (slot < 0) return false;
    this.#end((this.#slots[slot] as number) - 1);
    this.#slots[slot] = LEFT;
    this.#size -= 1;
    this.#clear();
    return true;
  }

  /** What is there now, whatever changes later; `isMarked`: only the blocks that have such a record. */
  freeze(isMarked = false): Frozen[] {
    const moment = (this.#moment += 1);
    const frozen: Frozen[] = [];
    for (const block of this.#blocks)
      if (block !== undefined && (!isMarked || block.marked > 0)) frozen.push({ block, used: block.used, moment });
    return frozen;
  }

  /** The slot of a text, or -1. */
  #find(key: string, hash: number): number {
    const slots = this.#slots;
    const mask = slots.length - 2;
    for (let slot = hash & mask; ; slot = (slot + 2) & mask) {
      const found = slots[slot] as number;
      if (found === FREE) return -1;
      if (slots[slot + 1] !== hash || found === LEFT) continue;
      if (this.#blockAt(found - 1).hasKey((found - 1) & WORD_MASK, key)) return slot;
    }
  }

  #blockAt(place: number): Block {
    return this.#blocks[place >>> WORD_BITS] as Block;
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
    this.#slots = new Int32Array(length);
    this.#taken = 0;
    for (let slot = 0; slot < before.length; slot += 2) {
      const found = before[slot] as number;
      if (found !== FREE && found !== LEFT) this.#take(before[slot + 1] as number, found - 1);
    }
  }

  #withRoom(words: number): Block {
    const open = this.#open < 0 ? undefined : this.#blocks[this.#open];
    if (open !== undefined && open.used + words <= open.length) return open;
    // a map whose few keys change all the time fills block after block too
    const wanted = open === undefined ? FIRST_WORDS : open.length * (open.ended * 2 > open.used ? 1 : 2);
    const block = new Block(Math.max(words, Math.min(BLOCK_WORDS, wanted)));
    const closed = this.#open;
    this.#open = this.#free.pop() ?? this.#blocks.length;
    this.#blocks[this.#open] = block;
    if (open !== undefined) this.#look(closed);
    return block;
  }

  #end(place: number): void {
    this.#blockAt(place).end(place & WORD_MASK, this.#moment);
    this.#look(place >>> WORD_BITS);
  }

  /** A block whose records have mostly ended goes; the open one only when it is long, and has nothing else. */
  #look(number: number): void {
    const { used, ended } = this.#blocks[number] as Block;
    if (number === this.#open && ended === used && used > BLOCK_WORDS) this.#open = -1;
    if (number !== this.#open && ended * 2 > used && !this.#spent.includes(number)) this.#spent.push(number);
  }

  /** What is left in blocks that are to go moves to the open one. */
  #clear(): void {
    for (let number = this.#spent.pop(); number !== undefined; number = this.#spent.pop()) {
      const block = this.#blocks[number] as Block;
      for (let at = 0; at < block.used; at = block.next(at))
        if (block.isThere(at)) this.#move(block, number * BLOCK_WORDS + at);
      this.#blocks[number] = undefined;
      this.#free.push(number);
    }
  }

  #move(from: Block, place: number): void {
    const at = place & WORD_MASK;
    const mask = this.#slots.length - 2;
    let slot = from.hash(at) & mask;
    while (this.#slots[slot] !== place + 1) slot = (slot + 2) & mask;
    const to = this.#withRoom(from.next(at) - at).take(from, at);
    this.#slots[slot] = this.#open * BLOCK_WORDS + to + 1;
  }
}

let lastText: string | null = null;
let lastHash = 0;

/** FNV-1a from a start of its own, and mixed at the end (murmur3's fmix32), since the low bits choose the slot. */
function hashOf(text: string): number {
  if (text === lastText) return lastHash;
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  lastText = text;
  return (lastHash = (hash ^ (hash >>> 16)) >>> 2);
}
