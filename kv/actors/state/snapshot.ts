/** The state and the rows of an actor at one moment, as a read-only method sees them. */
import { decodeValue, encodeValue } from '../../key.ts';
import type { RowSource } from '../../shards/pages.ts';

export class Snapshot {
  readonly rows: RowSource;
  readonly signal: AbortSignal;
  readonly #encoded: string;
  /** A private copy, which is made when the method first asks for the state. */
  #copy: { value: unknown; readonly before: string | null } | null = null;

  constructor(encoded: string, rows: RowSource, signal: AbortSignal) {
    this.#encoded = encoded;
    this.rows = rows;
    this.signal = signal;
  }

  get value(): unknown {
    return this.#open().value;
  }

  set value(value: unknown) {
    this.#open().value = value;
  }

  get isChanged(): boolean {
    return this.#copy !== null && tryEncode(this.#copy.value) !== this.#copy.before;
  }

  #open(): { value: unknown } {
    if (this.#copy !== null) return this.#copy;
    const value = decodeValue(this.#encoded);
    this.#copy = { value, before: tryEncode(value) };
    return this.#copy;
  }
}

export function tryEncode(state: unknown): string | null {
  const encoded = encodeValue(state);
  return encoded.ok ? encoded.value : null;
}
