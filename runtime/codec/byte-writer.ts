/**
 * A growing buffer with a cursor. A caller either uses the helper methods, or calls `reserve` and then stores bytes at
 * `position` itself.
 *
 * `take` returns the written bytes and continues after them. A connection can therefore pass the bytes to its socket
 * without copying them or waiting until they are sent.
 */

const SIZE_MIN = 256;

/** Thrown when a writer would have to grow beyond its `bytesMax`. */
export const TOO_LARGE: Error = new RangeError('too large');

export class ByteWriter {
  buffer: Uint8Array;
  position = 0;
  bytesMax: number = Infinity;
  readonly #size: number;

  constructor(size = 4096) {
    this.#size = Math.max(size, SIZE_MIN);
    this.buffer = Buffer.allocUnsafeSlow(this.#size);
  }

  /**
   * Ensures space for `count` more bytes at `position`. It may replace `buffer`, so read that field again afterward.
   */
  reserve(count: number): void {
    if (this.position + count > this.buffer.length) this.#grow(this.position + count);
  }

  /** Throws `TOO_LARGE` if `count` more bytes would exceed `bytesMax`, without allocating them. */
  assertRoom(count: number): void {
    if (this.position + count > this.bytesMax) throw TOO_LARGE;
  }

  u8(value: number): void {
    this.reserve(1);
    this.buffer[this.position++] = value;
  }

  u16(value: number): void {
    this.reserve(2);
    const { buffer, position } = this;
    buffer[position] = value >>> 8;
    buffer[position + 1] = value;
    this.position = position + 2;
  }

  u32(value: number): void {
    this.reserve(4);
    this.putU32(this.position, value);
    this.position += 4;
  }

  /** Overwrites four bytes at `position`, for example with a length that was not known earlier. */
  putU32(position: number, value: number): void {
    const { buffer } = this;
    buffer[position] = value >>> 24;
    buffer[position + 1] = value >>> 16;
    buffer[position + 2] = value >>> 8;
    buffer[position + 3] = value;
  }

  bytes(source: Uint8Array): void {
    const { length } = source;
    this.reserve(length);
    if (length > 32) {
      this.buffer.set(source, this.position);
      this.position += length;
      return;
    }
    // A loop is faster than `set` for a few bytes.
    const { buffer } = this;
    let at = this.position;
    for (let i = 0; i < length; i++) buffer[at++] = source[i] as number;
    this.position = at;
  }

  /** Returns the bytes written since the last `take`. The caller owns them, and later writes do not change them. */
  take(): Uint8Array {
    const taken = this.buffer.subarray(0, this.position);
    const left = this.buffer.length - this.position;
    this.buffer = left >= SIZE_MIN ? this.buffer.subarray(this.position) : Buffer.allocUnsafeSlow(this.#size);
    this.position = 0;
    return taken;
  }

  /** Returns a copy of the written bytes. */
  copy(start = 0): Uint8Array {
    return Uint8Array.prototype.slice.call(this.buffer, start, this.position);
  }

  #grow(needed: number): void {
    if (needed > this.bytesMax) throw TOO_LARGE;
    const grown = Buffer.allocUnsafeSlow(Math.max(needed, this.buffer.length * 2, this.#size));
    grown.set(this.buffer.subarray(0, this.position));
    this.buffer = grown;
  }
}
