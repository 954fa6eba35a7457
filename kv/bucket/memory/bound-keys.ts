/** The keys that end with the same thing, each with the ballot that set its lifetime. Many lie outside of the heap. */
import { TermWriter } from '../../../runtime/codec/term-writer.ts';
import type { Ballot, Key } from '../../paxos/messages.ts';
import { readAll, readBallot, writeBallot } from '../fields.ts';
import { TextMap } from './text-map.ts';

/** Most processes have few keys, for which a TextMap is too large. */
const PLAIN_MAX = 16;
/** A TextMap that grows moves all of its slots at once. */
const PACKED_MAX = 90_000;

const packing: TermWriter = new TermWriter(64);

export class BoundKeys {
  readonly #plain: Map<Key, Ballot> = new Map();
  readonly #packed: TextMap[] = [];

  get isEmpty(): boolean {
    return this.#plain.size === 0 && this.#packed.length === 0;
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
    if (this.#plain.delete(key)) return;
    const at = this.#packed.findIndex((map) => map.delete(key));
    if (this.#packed[at]?.size === 0) this.#packed.splice(at, 1);
  }

  /** Nothing may change meanwhile. */
  *[Symbol.iterator](): IterableIterator<[Key, Ballot]> {
    yield* this.#plain;
    for (const map of this.#packed)
      for (const [key, life] of map) yield [key, readAll(Buffer.from(life, 'latin1'), readBallot)];
  }
}
