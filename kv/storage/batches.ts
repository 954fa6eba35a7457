/**
 * The format of log segments and checkpoints: a sequence of numbered batches, each with a checksum.
 *
 *   Marker:32, Number:32, IsScrambled:1, Length:31, Checksum:64, Content
 *
 * The log writes a batch only after the previous one is synced, so a power loss can tear only the last batch, which has
 * not been acknowledged. An invalid batch that is followed by a valid one therefore means that synced data is lost.
 *
 * The marker is a hash of the file name, and lets a reader find batches after a damaged one. Content that contains the
 * marker is scrambled, because a value that looks like a batch would make a torn write look like damage.
 */
import { createCipheriv, hash } from 'node:crypto';
import type { ReadableFile } from '../../runtime/index.ts';
import { hashText } from '../hash.ts';

const NUMBER_AT = 4;
const LENGTH_AT = 8;
const SUM_AT = 12;
const HEAD_BYTES = 20;
/** A longer batch is never written, so a larger length means corruption. */
const BATCH_BYTES_MAX = 2 ** 30;
const SCRAMBLED = 2 ** 31;
const KEY_BYTES = 16;
const CHUNK_BYTES = 4 * 1024 * 1024;

/** Adds the header to a batch. Throws a `RangeError` if the batch is too large to be read back. */
export function frameOf(file: string, number: number, plain: Uint8Array): Uint8Array {
  const marker = markerOf(file);
  const isScrambled = Buffer.from(plain.buffer, plain.byteOffset, plain.length).includes(marker);
  const content = isScrambled ? scramble(plain) : plain;
  if (content.length > BATCH_BYTES_MAX) throw new RangeError(`A batch of ${content.length} bytes is too large.`);
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + content.length);
  bytes.set(marker);
  bytes.writeUInt32BE(number, NUMBER_AT);
  bytes.writeUInt32BE(content.length + (isScrambled ? SCRAMBLED : 0), LENGTH_AT);
  bytes.set(content, HEAD_BYTES);
  bytes.set(checksum(file, bytes.subarray(0, SUM_AT), content), SUM_AT);
  return bytes;
}

function markerOf(file: string): Buffer {
  const marker = Buffer.allocUnsafe(NUMBER_AT);
  marker.writeUInt32BE(hashText(file));
  return marker;
}

/**
 * Scrambles the content with a hash of itself, so that a client cannot choose the bytes that are written. This provides
 * no secrecy.
 */
function scramble(plain: Uint8Array): Uint8Array {
  const key = hash('sha256', plain, 'buffer').subarray(0, KEY_BYTES);
  return Buffer.concat([key, xorKeystream(key, plain)]);
}

/** Applying this twice gives the original bytes. */
function xorKeystream(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  return createCipheriv('aes-128-ctr', key, Buffer.alloc(KEY_BYTES)).update(bytes);
}

function checksum(file: string, head: Uint8Array, content: Uint8Array): Uint8Array {
  return hash('sha1', Buffer.concat([Buffer.from(file), head, content]), 'buffer').subarray(0, HEAD_BYTES - SUM_AT);
}

/** A file is `torn` if only its last batch is invalid, and `damaged` if an earlier one is. */
export type End = 'whole' | 'torn' | 'damaged';

/** Passes the content of each batch to `take`, up to the first invalid batch. */
export async function readBatches(
  name: string,
  file: ReadableFile,
  take: (content: Uint8Array) => void | Promise<void>,
): Promise<End> {
  const chunks = new Chunks(file);
  let position = 0;
  for (let number = 0; position < file.size; number++) {
    const batch = await batchAt(name, chunks, position, number);
    if (batch === null) return (await hasLaterBatch(name, chunks, position, number, file.size)) ? 'damaged' : 'torn';
    const { content, isScrambled } = batch;
    await take(isScrambled ? xorKeystream(content.subarray(0, KEY_BYTES), content.subarray(KEY_BYTES)) : content);
    position += HEAD_BYTES + content.length;
  }
  return 'whole';
}

interface Batch {
  readonly content: Uint8Array;
  readonly isScrambled: boolean;
}

/** Reads the batch at `position`. Returns null if it is invalid or has a different number. */
async function batchAt(name: string, chunks: Chunks, position: number, number: number): Promise<Batch | null> {
  const head = await chunks.read(position, HEAD_BYTES);
  if (head.length < HEAD_BYTES || head.readUInt32BE(NUMBER_AT) !== number) return null;
  const isScrambled = head.readUInt32BE(LENGTH_AT) >= SCRAMBLED;
  const length = head.readUInt32BE(LENGTH_AT) % SCRAMBLED;
  if (length > BATCH_BYTES_MAX) return null;
  const sum = Buffer.from(head.subarray(SUM_AT));
  const numbers = Buffer.from(head.subarray(0, SUM_AT));
  const content = await chunks.read(position + HEAD_BYTES, length);
  if (content.length < length || !sum.equals(checksum(name, numbers, content))) return null;
  return { content, isScrambled };
}

/** Whether a valid batch follows the invalid one, which must then have been synced. */
async function hasLaterBatch(
  name: string,
  chunks: Chunks,
  broken: number,
  number: number,
  size: number,
): Promise<boolean> {
  const marker = markerOf(name);
  for (let from = broken + 1; from < size; from += CHUNK_BYTES) {
    const bytes = await chunks.read(from, CHUNK_BYTES + HEAD_BYTES);
    for (
      let at = bytes.indexOf(marker);
      at >= 0 && at + HEAD_BYTES <= bytes.length;
      at = bytes.indexOf(marker, at + 1)
    ) {
      const later = bytes.readUInt32BE(at + NUMBER_AT);
      if (later > number && (await batchAt(name, chunks, from + at, later)) !== null) return true;
    }
  }
  return false;
}

/** Serves small reads from large ones. */
class Chunks {
  readonly #file: ReadableFile;
  #bytes: Buffer = Buffer.alloc(0);
  #start = 0;

  constructor(file: ReadableFile) {
    this.#file = file;
  }

  async read(position: number, length: number): Promise<Buffer> {
    const isBuffered = position >= this.#start && position + length <= this.#start + this.#bytes.length;
    if (!isBuffered) {
      const bytes = await this.#file.read(position, Math.max(length, CHUNK_BYTES));
      this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      this.#start = position;
    }
    const at = position - this.#start;
    return this.#bytes.subarray(at, at + length);
  }
}
