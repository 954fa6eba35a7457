/**
 * The event log of a simulation. Each event is added to a digest, and optionally printed. Two runs have different
 * digests if they differ in one event, its time or one delivered byte.
 */

export class Journal {
  events = 0;
  readonly #print: ((line: string) => void) | null;
  readonly #digest: Digest = new Digest();

  constructor(print: ((line: string) => void) | null) {
    this.#print = print;
  }

  get digest(): string {
    return this.#digest.toString();
  }

  /** Records an event on the machine with this index, or on all machines for -1. */
  note(atMs: number, who: number, what: string, detail = '', bytes?: Uint8Array): void {
    this.events += 1;
    const digest = this.#digest;
    digest.addNumber(atMs);
    digest.addNumber(who);
    digest.addText(what);
    digest.addText(detail);
    if (bytes !== undefined) digest.addBytes(bytes);
    if (this.#print === null) return;
    const place = who < 0 ? '--' : `n${who + 1}`;
    const size = bytes === undefined ? '' : `${bytes.length} (${this.digest.slice(0, 8)})`;
    this.#print([atMs.toFixed(3).padStart(10), place, what, size, detail].filter((part) => part !== '').join(' '));
  }
}

/** A running hash of a run's events. It is cheap enough to be computed in every run. */
export class Digest {
  #low = 0x811c9dc5;
  #high = 0x1b873593;
  /** The number of values that were added. */
  count = 0;

  addNumber(value: number): void {
    this.count += 1;
    this.#low = Math.imul(this.#low ^ value, 0x01000193);
    this.#high = Math.imul((this.#high << 13) | (this.#high >>> 19), 5) ^ Math.floor(value * 1024) ^ this.#low;
  }

  addText(text: string): void {
    for (let i = 0; i < text.length; i++) this.#low = Math.imul(this.#low ^ text.charCodeAt(i), 0x01000193);
    this.addNumber(text.length);
  }

  addBytes(bytes: Uint8Array): void {
    let low = this.#low;
    for (let i = 0; i < bytes.length; i++) low = Math.imul(low ^ (bytes[i] as number), 0x01000193);
    this.#low = low;
    this.addNumber(bytes.length);
  }

  toString(): string {
    return [this.#high, this.#low].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  }
}
