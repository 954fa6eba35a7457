/**
 * Splits large messages into fragments and reassembles them. A fragmented message has this layout:
 *
 * ```
 * 131, 69, Sequence:64, Count:64, 0, Control, first part of the payload
 * 131, 70, Sequence:64, Count-1:64, next part   ... down to 1
 * ```
 *
 * The fragments of one sequence arrive in order, but other frames may come between them. The 0 is the number of atom
 * cache references, which quorate never negotiates.
 */
import { WireError } from '../errors.ts';
import { ByteWriter } from './byte-writer.ts';
import * as Tag from './tags.ts';

export const FRAGMENT_FIRST = 69;
export const FRAGMENT_NEXT = 70;
/** The fragment size that OTP uses. */
export const FRAGMENT_BYTES: number = 64 * 1024;

const FIRST_HEADER_BYTES = 19;
const NEXT_HEADER_BYTES = 18;

/** One frame without its length prefix. It consists of `head` followed by `part`. */
export interface Fragment {
  readonly head: Uint8Array;
  /** A view of the payload. */
  readonly part: Uint8Array;
}

/**
 * Splits a signal into fragments. `payload` is an encoded term without a version byte. `sequence` must be unique within
 * the connection.
 */
export function splitFragments(
  control: Uint8Array,
  payload: Uint8Array,
  sequence: bigint,
  fragmentBytes: number = FRAGMENT_BYTES,
): Fragment[] {
  const count = Math.max(1, Math.ceil(payload.length / fragmentBytes));
  const fragments: Fragment[] = [];
  for (let i = 0; i < count; i++) {
    const head = fragmentHead(i === 0 ? FRAGMENT_FIRST : FRAGMENT_NEXT, sequence, count - i);
    if (i === 0) {
      head.u8(0);
      head.bytes(control);
    }
    fragments.push({ head: head.take(), part: payload.subarray(i * fragmentBytes, (i + 1) * fragmentBytes) });
  }
  return fragments;
}

function fragmentHead(tag: number, sequence: bigint, count: number): ByteWriter {
  const head = new ByteWriter(256);
  head.u8(Tag.VERSION);
  head.u8(tag);
  head.u32(Number(sequence >> 32n));
  head.u32(Number(sequence & 0xffff_ffffn));
  head.u32(Math.floor(count / 0x1_0000_0000));
  head.u32(count >>> 0);
  return head;
}

export interface AssemblerOptions {
  /** The maximum total size of all incomplete messages. */
  readonly bytesMax: number;
  /** The maximum number of incomplete messages. Each sending process of the peer has at most one. Default 4096. */
  readonly sequencesMax?: number;
}

interface Unfinished {
  readonly bytes: ByteWriter;
  /** The number of fragments that are still missing. */
  left: bigint;
}

/** Reassembles the fragments of one connection. It allocates memory only for bytes that have arrived. */
export class FragmentAssembler {
  readonly #bytesMax: number;
  readonly #sequencesMax: number;
  readonly #unfinished = new Map<bigint, Unfinished>();
  #held = 0;

  constructor(options: AssemblerOptions) {
    this.#bytesMax = options.bytesMax;
    this.#sequencesMax = options.sequencesMax ?? 4096;
  }

  /** The total size of the incomplete messages. */
  get heldBytes(): number {
    return this.#held;
  }

  /**
   * Adds a frame that starts with `131, 69` or `131, 70`. After the last fragment, it returns the control message
   * followed by the payload, without version bytes. Otherwise it returns null.
   *
   * @throws `bad_frame` if a fragment is out of order, belongs to an unknown sequence or exceeds a limit.
   */
  add(frame: Uint8Array): Uint8Array | null {
    const isFirst = frame[1] === FRAGMENT_FIRST;
    const headerBytes = isFirst ? FIRST_HEADER_BYTES : NEXT_HEADER_BYTES;
    if (frame[0] !== Tag.VERSION || (!isFirst && frame[1] !== FRAGMENT_NEXT)) fail('the frame is not a fragment', 0);
    if (frame.length < headerBytes) fail('the header is truncated', frame.length);
    const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength);
    const sequence = view.getBigUint64(2);
    const count = view.getBigUint64(10);
    if (count === 0n) fail('the fragment number is 0', 10);
    if (isFirst && frame[18] !== 0) fail('the header uses the atom cache, which was not negotiated', 18);
    const part = frame.subarray(headerBytes);
    return isFirst ? this.#begin(sequence, count, part) : this.#continue(sequence, count, part);
  }

  #begin(sequence: bigint, count: bigint, part: Uint8Array): Uint8Array | null {
    if (this.#unfinished.has(sequence)) fail(`sequence ${sequence} restarted before it was complete`, 2);
    if (count === 1n) return part;
    if (this.#unfinished.size === this.#sequencesMax)
      fail(`more than ${this.#sequencesMax} messages are incomplete`, 2);
    const unfinished = { bytes: new ByteWriter(Math.max(part.length, 1)), left: count - 1n };
    this.#append(unfinished, part);
    this.#unfinished.set(sequence, unfinished);
    return null;
  }

  #continue(sequence: bigint, count: bigint, part: Uint8Array): Uint8Array | null {
    const unfinished = this.#unfinished.get(sequence);
    if (unfinished === undefined) return fail(`sequence ${sequence} has no first fragment`, 2);
    if (unfinished.left !== count) fail(`expected fragment ${unfinished.left}, but received ${count}`, 10);
    this.#append(unfinished, part);
    unfinished.left--;
    if (unfinished.left > 0n) return null;
    this.#unfinished.delete(sequence);
    this.#held -= unfinished.bytes.position;
    return unfinished.bytes.take();
  }

  #append(unfinished: Unfinished, part: Uint8Array): void {
    this.#held += part.length;
    if (this.#held > this.#bytesMax) fail(`incomplete messages hold more than ${this.#bytesMax} bytes`, 0);
    unfinished.bytes.bytes(part);
  }
}

function fail(what: string, offset: number): never {
  throw new WireError(`fragment: ${what}`, offset);
}
