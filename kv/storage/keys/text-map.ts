/**
 * A map from Latin-1 strings to bytes, stored outside the JavaScript heap. A million keys as ordinary strings cause
 * garbage collection pauses of about 250 ms. This map adds nothing to those pauses, and compacts one block at a time.
 *
 * It uses open addressing with linear probing (Knuth, The Art of Computer Programming, volume 3, section 6.4).
 */
import { realEnv } from '../../../runtime/internal.ts';
import { Block, type Frozen, type ReadValue, type Written } from './block.ts';

/** An address is a block number and a word index. A record that is larger than a block gets a block of its own. */
const WORD_BITS = 14;
const BLOCK_WORDS = 2 ** WORD_BITS;
const WORD_MASK = BLOCK_WORDS - 1;
const FIRST_WORDS = 128;
/**
 * A slot has two words. The first is an address plus one, `FREE` or `DELETED`. The second is the hash, so that a probe
 * can skip the slot without loading the record.
 */
const FREE = 0;
const DELETED = -1;
const SLOT_WORDS_MIN = 16;

/** The seed is random, so that a client cannot choose keys that collide. No result depends on it. */
const seed = Math.floor(realEnv.random() * 2 ** 32) | 0;

export class TextMap {
  #size = 0;
  readonly #blocks: (Block | undefined)[] = [];
  /** The number of the block that takes new records. */
  #open = -1;
  /** Block numbers that can be reused. */
  readonly #free: number[] = [];
  /** The numbers of the blocks that wait for compaction. */
  readonly #spent: number[] = [];
  #slots: Int32Array = new Int32Array(SLOT_WORDS_MIN);
  /** The number of slots that are not `FREE`. */
  #taken = 0;
  /** The number of snapshots so far. */
  #moment = 0;
  readonly #loadFactor: number;

  /** Maps that fill at the same rate should differ in `loadFactor`, so that they do not all grow at once. */
  constructor(loadFactor = 0.75) {
    this.#loadFactor = loadFactor;
  }

  get size(): number {
    return this.#size;
  }

  get<T>(key: string, read: ReadValue<T>): T | undefined {
    const slot = this.#find(key, textHashOf(key));
    if (slot < 0) return undefined;
    const address = (this.#slots[slot] as number) - 1;
    return this.#blockAt(address).value(address & WORD_MASK, read);
  }

  has(key: string): boolean {
    return this.#find(key, textHashOf(key)) >= 0;
  }

  /** The keys that have this `textHashOf`. There is rarely more than one. */
  keysWithHash(hash: number): string[] {
    const keys: string[] = [];
    const slots = this.#slots;
    const mask = slots.length - 2;
    for (let slot = hash & mask; slots[slot] !== FREE; slot = (slot + 2) & mask) {
      const found = slots[slot] as number;
      if (slots[slot + 1] === hash && found !== DELETED)
        keys.push(this.#blockAt(found - 1).key((found - 1) & WORD_MASK));
    }
    return keys;
  }

  /** Stores a record. With `isMarked`, `freeze` can find the record without scanning all blocks. */
  set(key: string, value: Written, isMarked = false): void {
    const hash = textHashOf(key);
    const slot = this.#find(key, hash);
    const at = this.#blockWithSpace(Block.wordsFor(key.length, value.position)).add(hash, key, value, isMarked);
    const address = this.#open * BLOCK_WORDS + at;
    if (slot >= 0) {
      this.#end((this.#slots[slot] as number) - 1);
      this.#slots[slot] = address + 1;
    } else {
      if (2 * (this.#taken + 1) > this.#slots.length * this.#loadFactor) this.#grow();
      this.#take(hash, address);
      this.#size += 1;
    }
    if (this.#spent.length > 0) this.#compact();
  }

  delete(key: string): boolean {
    const slot = this.#find(key, textHashOf(key));
    if (slot < 0) return false;
    this.#end((this.#slots[slot] as number) - 1);
    this.#slots[slot] = DELETED;
    this.#size -= 1;
    this.#compact();
    return true;
  }

  /** Takes a snapshot. With `isMarked`, it includes only the blocks that have a marked record. */
  freeze(isMarked = false): Frozen[] {
    const moment = (this.#moment += 1);
    const frozen: Frozen[] = [];
    for (const block of this.#blocks)
      if (block !== undefined && (!isMarked || block.marked > 0)) frozen.push({ block, used: block.used, moment });
    return frozen;
  }

  /** The slot of a key, or -1. */
  #find(key: string, hash: number): number {
    const slots = this.#slots;
    const mask = slots.length - 2;
    for (let slot = hash & mask; ; slot = (slot + 2) & mask) {
      const found = slots[slot] as number;
      if (found === FREE) return -1;
      if (slots[slot + 1] !== hash || found === DELETED) continue;
      if (this.#blockAt(found - 1).hasKey((found - 1) & WORD_MASK, key)) return slot;
    }
  }

  #blockAt(address: number): Block {
    return this.#blocks[address >>> WORD_BITS] as Block;
  }

  #take(hash: number, address: number): void {
    const mask = this.#slots.length - 2;
    let slot = hash & mask;
    while (this.#slots[slot] !== FREE) slot = (slot + 2) & mask;
    this.#slots[slot] = address + 1;
    this.#slots[slot + 1] = hash;
    this.#taken += 1;
  }

  /** Rehashes into at least twice as many slots as there are keys. */
  #grow(): void {
    const before = this.#slots;
    let length = SLOT_WORDS_MIN;
    while (length < this.#size * 4) length *= 2;
    this.#slots = new Int32Array(length);
    this.#taken = 0;
    for (let slot = 0; slot < before.length; slot += 2) {
      const found = before[slot] as number;
      if (found !== FREE && found !== DELETED) this.#take(before[slot + 1] as number, found - 1);
    }
  }

  #blockWithSpace(words: number): Block {
    const open = this.#open < 0 ? undefined : this.#blocks[this.#open];
    if (open !== undefined && open.used + words <= open.length) return open;
    // A few keys that change constantly also fill blocks, and must not make them grow.
    const wanted = open === undefined ? FIRST_WORDS : open.length * (open.ended * 2 > open.used ? 1 : 2);
    const block = new Block(Math.max(words, Math.min(BLOCK_WORDS, wanted)));
    const closed = this.#open;
    this.#open = this.#free.pop() ?? this.#blocks.length;
    this.#blocks[this.#open] = block;
    if (open !== undefined) this.#scheduleIfSpent(closed);
    return block;
  }

  #end(address: number): void {
    this.#blockAt(address).end(address & WORD_MASK, this.#moment);
    this.#scheduleIfSpent(address >>> WORD_BITS);
  }

  /** Schedules a mostly deleted block for compaction. The open block qualifies only if it is oversized and empty. */
  #scheduleIfSpent(number: number): void {
    const { used, ended } = this.#blocks[number] as Block;
    if (number === this.#open && ended === used && used > BLOCK_WORDS) this.#open = -1;
    if (number !== this.#open && ended * 2 > used && !this.#spent.includes(number)) this.#spent.push(number);
  }

  /** Moves the live records of the scheduled blocks to the open block, and frees those blocks. */
  #compact(): void {
    for (let number = this.#spent.pop(); number !== undefined; number = this.#spent.pop()) {
      const block = this.#blocks[number] as Block;
      for (let at = 0; at < block.used; at = block.next(at))
        if (block.isLive(at)) this.#move(block, number * BLOCK_WORDS + at);
      this.#blocks[number] = undefined;
      this.#free.push(number);
    }
  }

  #move(from: Block, address: number): void {
    const at = address & WORD_MASK;
    const mask = this.#slots.length - 2;
    let slot = from.hash(at) & mask;
    while (this.#slots[slot] !== address + 1) slot = (slot + 2) & mask;
    const to = this.#blockWithSpace(from.next(at) - at).take(from, at);
    this.#slots[slot] = this.#open * BLOCK_WORDS + to + 1;
  }
}

let lastText: string | null = null;
let lastHash = 0;

/** Seeded FNV-1a, followed by the fmix32 step of murmur3 because the low bits select the slot. It has 30 bits. */
export function textHashOf(text: string): number {
  if (text === lastText) return lastHash;
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  lastText = text;
  return (lastHash = (hash ^ (hash >>> 16)) >>> 2);
}
