/** The keys that end with the same thing, each with the ballot that set its lifetime. Many lie outside of the heap. */
import { TermWriter } from '../../../runtime/internal.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { FieldReader, readBallot, writeBallot } from '../../storage/fields.ts';
import { Cursor } from '../../storage/keys/block.ts';
import { TextMap } from '../../storage/keys/text-map.ts';

/** Most processes have few keys, for which a TextMap is too large. */
const PLAIN_MAX = 16;
/** A TextMap that grows moves all of its slots at once. */
const PACKED_MAX = 90_000;

const packing: TermWriter = new TermWriter(64);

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

  /** One that is not there. */
  add(key: Key, life: Ballot): void {
    if (this.#plain.size < PLAIN_MAX) return void this.#plain.set(key, life);
    let map = this.#packed.find(({ size }) => size < PACKED_MAX);
    if (map === undefined) this.#packed.push((map = new TextMap()));
    packing.position = 0;
    writeBallot(packing, life);
    map.set(key, packing);
  }

  delete(key: Key): void {
    const at = this.#packed.findIndex((map) => map.delete(key));
    if (at < 0) this.#plain.delete(key);
    else if (this.#packed[at]?.size === 0) this.#packed.splice(at, 1);
  }

  /** Those that are there when the first is asked for; the oldest first, or roughly the newest. */
  *keys(isBackwards = false): Generator<Key> {
    const blocks = this.#packed.flatMap((map) => map.freeze());
    yield* [...this.#plain.keys()];
    for (const cursor = new Cursor(isBackwards ? blocks.reverse() : blocks); cursor.advance();)
      yield cursor.block.key(cursor.at);
  }

  /** Nothing may change meanwhile. */
  *[Symbol.iterator](): IterableIterator<[Key, Ballot]> {
    for (const key of this.keys()) yield [key, this.get(key) as Ballot];
  }
}

function readLife(bytes: Uint8Array, start: number, end: number): Ballot {
  return readBallot(FieldReader.again(bytes, start, end));
}
