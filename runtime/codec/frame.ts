/**
 * Splits a byte stream into length-prefixed frames. The prefix has 2 bytes during the handshake and 4 bytes afterward.
 * After the handshake, an empty frame is a tick (a heartbeat).
 *
 * The caller pulls one frame at a time, so the framing can change in the middle of a chunk. A frame within one chunk is
 * returned as a view. A frame that spans chunks is copied to a buffer, which grows with the bytes that have arrived
 * rather than with the declared length.
 */
import { WireError } from '../errors.ts';

export interface Framing {
  readonly lengthBytes: 2 | 4;
  /** A longer frame is rejected as soon as its length prefix has been read. */
  readonly frameBytesMax: number;
}

const NOTHING = new Uint8Array(0);
const ASSEMBLY_BYTES_MIN = 4096;

export class FrameParser {
  #framing: Framing;
  #chunk: Uint8Array = NOTHING;
  #at = 0;
  /** The length prefix decoded so far, and the number of its bytes that have been read. */
  #length = 0;
  #lengthSeen = 0;
  #assembly: Uint8Array = NOTHING;
  #assembled = 0;
  #consumed = 0;

  constructor(framing: Framing) {
    this.#framing = framing;
  }

  /** Changes the framing for the following frames. Call it only between frames. */
  setFraming(framing: Framing): void {
    this.#framing = framing;
  }

  /** The number of bytes that have been pushed but not yet returned in a frame. */
  get bufferedBytes(): number {
    return this.#chunk.length - this.#at + this.#lengthSeen + this.#assembled;
  }

  /** Appends a chunk, which must not be modified afterward. Then call `next` until it returns null. */
  push(chunk: Uint8Array): void {
    const rest = this.#chunk.length - this.#at;
    this.#chunk = rest === 0 ? chunk : Buffer.concat([this.#chunk.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /**
   * Returns the next frame without its length prefix, or null if more bytes are needed.
   *
   * @throws `bad_frame` if the frame exceeds the limit. The parser cannot be used afterward.
   */
  next(): Uint8Array | null {
    if (!this.#readLength()) return null;
    const chunk = this.#chunk;
    const at = this.#at;
    const missing = this.#length - this.#assembled;
    if (chunk.length - at < missing) {
      this.#assemble(chunk.length - at);
      return null;
    }
    if (this.#assembled > 0) this.#assemble(missing);
    else this.#at += missing;
    const frame = this.#assembled > 0 ? this.#assembly.subarray(0, this.#length) : chunk.subarray(at, this.#at);
    this.#consumed += this.#framing.lengthBytes + this.#length;
    this.#length = 0;
    this.#lengthSeen = 0;
    this.#assembly = NOTHING;
    this.#assembled = 0;
    return frame;
  }

  #readLength(): boolean {
    const { lengthBytes, frameBytesMax } = this.#framing;
    if (this.#lengthSeen === lengthBytes) return true;
    while (this.#lengthSeen < lengthBytes) {
      if (this.#at === this.#chunk.length) return false;
      this.#length = this.#length * 256 + (this.#chunk[this.#at++] as number);
      this.#lengthSeen++;
    }
    if (this.#length > frameBytesMax) {
      throw new WireError(`a frame of ${this.#length} bytes is over the limit of ${frameBytesMax}`, this.#consumed);
    }
    return true;
  }

  /** Moves `count` bytes from the chunk to the assembly buffer. */
  #assemble(count: number): void {
    if (count === 0) return;
    const needed = this.#assembled + count;
    if (needed > this.#assembly.length) {
      const doubled = Math.max(needed, this.#assembly.length * 2, ASSEMBLY_BYTES_MIN);
      const grown = Buffer.allocUnsafeSlow(Math.min(doubled, this.#length));
      grown.set(this.#assembly.subarray(0, this.#assembled));
      this.#assembly = grown;
    }
    this.#assembly.set(this.#chunk.subarray(this.#at, this.#at + count), this.#assembled);
    this.#assembled = needed;
    this.#at += count;
  }
}
