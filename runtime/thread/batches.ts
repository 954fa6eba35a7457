/** In which form what one thread has written for another crosses their port. */
import type { MessagePort } from 'node:worker_threads';
import { readLatin1 } from '../codec/latin1.ts';
import { TermWriter } from '../codec/term-writer.ts';

export const BATCH_BYTES_FIRST = 4096;
/**
 * A batch is sent before the turn ends when it is larger than this, so that in a flood the receiver works while the
 * sender goes on.
 */
export const BATCH_BYTES_MAX: number = 1 << 16;
/**
 * A larger batch, that of a large message, is handed over with its buffer instead of being copied; small ones leave the
 * buffer in use.
 */
const BATCH_BYTES_COPIED = 1 << 18;

/** Up to this size a batch travels as a string, a character per byte: to make and to transfer a buffer costs more. */
const TEXT_BYTES_MAX = 1024;

export type Batch = ArrayBuffer | Uint8Array | string;

export interface Outgoing {
  readonly port: MessagePort;
  writer: TermWriter;
  /** The writer has half a record: what runs now is a getter in its term. */
  isWriting: boolean;
  /** What that has sent. Not null: the batch is to be posted after the record. */
  nested: Uint8Array[] | null;
}

export function post(connection: Outgoing): void {
  if (connection.isWriting) return void (connection.nested ??= []);
  const { port, writer, nested } = connection;
  if (nested !== null) for (const record of nested) writer.bytes(record);
  connection.nested = null;
  const { position } = writer;
  if (position === 0) return;
  if (position > BATCH_BYTES_COPIED) {
    connection.writer = new TermWriter(BATCH_BYTES_FIRST);
    port.postMessage(writer.buffer.subarray(0, position), [writer.buffer.buffer as ArrayBuffer]);
    return;
  }
  writer.position = 0;
  if (position <= TEXT_BYTES_MAX) {
    port.postMessage(readLatin1(writer.buffer, 0, position));
    return;
  }
  // A Buffer's own slice would be a view of the writer's memory.
  const { buffer } = Uint8Array.prototype.slice.call(writer.buffer, 0, position);
  port.postMessage(buffer, [buffer as ArrayBuffer]);
}

export function bytesOf(batch: Batch): Uint8Array {
  if (typeof batch === 'string') return Buffer.from(batch, 'latin1');
  return batch instanceof Uint8Array ? batch : new Uint8Array(batch);
}
