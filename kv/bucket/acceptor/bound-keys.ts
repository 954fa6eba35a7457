/**
 * The keys that are bound to the same process, node, time or key, each with the ballot that identifies its lifetime.
 * Large sets are stored outside the JavaScript heap.
 */
import { TermWriter } from '../../../runtime/internal.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { FieldReader, readBallot, writeBallot } from '../../storage/fields.ts';
import { Cursor } from '../../storage/keys/block.ts';
import { TextMap } from '../../storage/keys/text-map.ts';

/** Up to this many keys are kept in an ordinary Map. Most processes own few keys, and a TextMap would waste memory. */
const PLAIN_MAX = 16;
/** The most keys in one TextMap. Growing a TextMap moves all of its slots at once, which blocks the event loop. */
const PACKED_MAX = 90_000;

const packWriter: TermWriter = new TermWriter(64);

export class BoundKeys {
  readonly #plain: Map<Key, Ballot> = new Map();
  readonly #packed: TextMap[] = [];

  get size(): number {
    return this.#packed.reduce((sum, { size }) => sum + size, this.#plain.size);
  }

  get isEmpty(): boolean {
    return this.#plain.size === 0 && this.#packed.length === 0;
  }

  get(key: Key): Ballot | undefined {
    for (const map of this.#packed) {
      const life = map.get(key, readLife);
      if (life !== undefined) return life;
    }
    return this.#plain.get(key);
  }

  /** The key must not be in the set yet. */
  add(key: Key, life: Ballot): void {
    if (this.#plain.size < PLAIN_MAX) return void this.#plain.set(key, life);
    let map = this.#packed.find(({ size }) => size < PACKED_MAX);
    if (map === undefined) this.#packed.push((map = new TextMap()));
    packWriter.position = 0;
    writeBallot(packWriter, life);
    map.set(key, packWriter);
  }

  delete(key: Key): void {
    const at = this.#packed.findIndex((map) => map.delete(key));
    if (at < 0) this.#plain.delete(key);
    else if (this.#packed[at]?.size === 0) this.#packed.splice(at, 1);
  }

  /**
   * Iterates over a snapshot that is taken at the first `next()`. The oldest keys come first, or with `isBackwards`
   * roughly the newest.
   */
  *keys(isBackwards = false): Generator<Key> {
    const blocks = this.#packed.flatMap((map) => map.freeze());
    yield* [...this.#plain.keys()];
    for (const cursor = new Cursor(isBackwards ? blocks.reverse() : blocks); cursor.advance();)
      yield cursor.block.key(cursor.at);
  }

  /** The set must not be modified during the iteration. */
  *[Symbol.iterator](): IterableIterator<[Key, Ballot]> {
    for (const key of this.keys()) yield [key, this.get(key) as Ballot];
  }
}

function readLife(bytes: Uint8Array, start: number, end: number): Ballot {
  return readBallot(FieldReader.trusted(bytes, start, end));
}
