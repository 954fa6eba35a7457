/**
 * Files as batches: what was written together, with one checksum. The next batch is written only when the one before is
 * synced, so that a loss of power damages the last one at most: it is cut, as nobody was told of what is in it. Damage
 * before that means that something is lost which others rely on.
 *
 *   Sign:32, Number:32, IsScrambled:1, Length:31, Checksum:8 bytes, Content
 *
 * The sign follows from the name of the file: by it batches are found behind damage. The checksum covers all the rest.
 * Content that has the sign in it is scrambled: a value that looks like a batch would make a torn write seem damage.
 */
import { createCipheriv, createHash } from 'node:crypto';
import type { ReadableFile } from '../../runtime/index.ts';
import { hashText } from '../paxos/hash.ts';

const NUMBER_AT = 4;
const LENGTH_AT = 8;
const SUM_AT = 12;
const HEAD_BYTES = 20;
/** Longer ones are not written: a length above it is damage. */
export const BATCH_BYTES_MAX: number = 2 ** 30;
const SCRAMBLED = 2 ** 31;
const KEY_BYTES = 16;
const CHUNK_BYTES = 4 * 1024 * 1024;

/** A batch of a file, ready to be written. @throws RangeError for one that could not be read again */
export function frameOf(file: string, number: number, plain: Uint8Array): Uint8Array {
  const sign = signOf(file);
  const isScrambled = Buffer.from(plain.buffer, plain.byteOffset, plain.length).includes(sign);
  const content = isScrambled ? scramble(plain) : plain;
  if (content.length > BATCH_BYTES_MAX) throw new RangeError('more has gathered than fits into a batch');
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + content.length);
  bytes.set(sign);
  bytes.writeUInt32BE(number, NUMBER_AT);
  bytes.writeUInt32BE(content.length + (isScrambled ? SCRAMBLED : 0), LENGTH_AT);
  bytes.set(content, HEAD_BYTES);
  bytes.set(checksum(file, bytes.subarray(0, SUM_AT), content), SUM_AT);
  return bytes;
}

function signOf(file: string): Buffer {
  const sign = Buffer.allocUnsafe(NUMBER_AT);
  sign.writeUInt32BE(hashText(file));
  return sign;
}

/** No secret is kept. As the key follows from the content, whoever chooses that cannot choose what is written. */
function scramble(plain: Uint8Array): Uint8Array {
  const key = createHash('sha256').update(plain).digest().subarray(0, KEY_BYTES);
  return Buffer.concat([key, flip(key, plain)]);
}

/** Undoes itself. */
function flip(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  return createCipheriv('aes-128-ctr', key, Buffer.alloc(KEY_BYTES)).update(bytes);
}

function checksum(file: string, head: Uint8Array, content: Uint8Array): Uint8Array {
  return createHash('sha1')
    .update(file)
    .update(head)
    .update(content)
    .digest()
    .subarray(0, HEAD_BYTES - SUM_AT);
}

/** How a file ended: whole, with a last batch that was not written to its end, or damaged before its end. */
export type End = 'whole' | 'torn' | 'damaged';

/** Gives the contents of the batches one after the other, and how the file ended. */
export async function readBatches(
  name: string,
  file: ReadableFile,
  take: (content: Uint8Array) => void | Promise<void>,
): Promise<End> {
  const chunks = new Chunks(file);
  let position = 0;
  for (let number = 0; position < file.size; number++) {
    const batch = await batchAt(name, chunks, position, number);
    if (batch === null) return (await hasBatchBehind(name, chunks, position, number, file.size)) ? 'damaged' : 'torn';
    const { content, isScrambled } = batch;
    await take(isScrambled ? flip(content.subarray(0, KEY_BYTES), content.subarray(KEY_BYTES)) : content);
    position += HEAD_BYTES + content.length;
  }
  return 'whole';
}

interface Batch {
  readonly content: Uint8Array;
  readonly isScrambled: boolean;
}

/** Null: there is no whole batch of that number. */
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

/** Is there any whole batch after the one that is broken? Then it was not the last: it had been synced. */
async function hasBatchBehind(
  name: string,
  chunks: Chunks,
  broken: number,
  number: number,
  size: number,
): Promise<boolean> {
  const sign = signOf(name);
  for (let from = broken + 1; from < size; from += CHUNK_BYTES) {
    const bytes = await chunks.read(from, CHUNK_BYTES + HEAD_BYTES);
    for (let at = bytes.indexOf(sign); at >= 0 && at + HEAD_BYTES <= bytes.length; at = bytes.indexOf(sign, at + 1)) {
      const later = bytes.readUInt32BE(at + NUMBER_AT);
      if (later > number && (await batchAt(name, chunks, from + at, later)) !== null) return true;
    }
  }
  return false;
}

/** Reads a file in large pieces, whatever is asked for. */
class Chunks {
  readonly #file: ReadableFile;
  #bytes: Buffer = Buffer.alloc(0);
  #start = 0;

  constructor(file: ReadableFile) {
    this.#file = file;
  }

  async read(position: number, length: number): Promise<Buffer> {
    const isThere = position >= this.#start && position + length <= this.#start + this.#bytes.length;
    if (!isThere) {
      const bytes = await this.#file.read(position, Math.max(length, CHUNK_BYTES));
      this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      this.#start = position;
    }
    const at = position - this.#start;
    return this.#bytes.subarray(at, at + length);
  }
}
