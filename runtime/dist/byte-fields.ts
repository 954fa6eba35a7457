/**
 * Reads and writes the fixed-size fields of EPMD and handshake messages. Lengths come from the peer and are untrusted.
 * Reading past the end does not throw. It sets `ok` to false, which the caller checks once at the end.
 */

export class ByteFields {
  ok = true;
  position = 0;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get left(): number {
    return this.#bytes.length - this.position;
  }

  u8(): number {
    return this.#take(1) ? (this.#bytes[this.position - 1] as number) : 0;
  }

  u16(): number {
    return this.u8() * 256 + this.u8();
  }

  u32(): number {
    return this.u16() * 65_536 + this.u16();
  }

  u64(): bigint {
    return (BigInt(this.u32()) << 32n) | BigInt(this.u32());
  }

  bytes(size: number): Uint8Array {
    if (!this.#take(size)) return new Uint8Array(0);
    return this.#bytes.subarray(this.position - size, this.position);
  }

  text(size: number): string {
    // TextDecoder would be wrong here: its "latin1" is Windows-1252, which differs from 0x80 to 0x9f.
    const { buffer, byteOffset, length } = this.bytes(size);
    return Buffer.from(buffer, byteOffset, length).toString('latin1');
  }

  rest(): Uint8Array {
    return this.bytes(this.left);
  }

  #take(size: number): boolean {
    if (this.left < size) this.ok = false;
    if (this.ok) this.position += size;
    return this.ok;
  }
}

/** `[value, bytes]` is encoded as an unsigned big-endian integer, and a string is encoded as Latin-1. */
export type BytePart = readonly [value: number | bigint, bytes: 1 | 2 | 4 | 8] | string | Uint8Array;

/** Encodes and concatenates the parts. */
export function joinBytes(...parts: readonly BytePart[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce<number>((size, part) => size + partSize(part), 0));
  let position = 0;
  for (const part of parts) {
    if (typeof part === 'string') for (let i = 0; i < part.length; i++) joined[position + i] = part.charCodeAt(i);
    else if (part instanceof Uint8Array) joined.set(part, position);
    else writeInteger(joined, position, BigInt(part[0]), part[1]);
    position += partSize(part);
  }
  return joined;
}

/** Adds the two-byte length prefix of an EPMD request. */
export function withLength16(bytes: Uint8Array): Uint8Array {
  return withLength(bytes, 2);
}

/** Adds a big-endian length prefix. */
export function withLength(bytes: Uint8Array, lengthBytes: 2 | 4): Uint8Array {
  return joinBytes([bytes.length, lengthBytes], bytes);
}

function partSize(part: BytePart): number {
  return typeof part === 'string' || part instanceof Uint8Array ? part.length : part[1];
}

function writeInteger(target: Uint8Array, position: number, value: bigint, size: number): void {
  for (let i = 0; i < size; i++) target[position + i] = Number((value >> BigInt(8 * (size - 1 - i))) & 0xffn);
}
