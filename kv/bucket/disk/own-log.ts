/**
 * A log of an acceptor while it is written. A batch is safe when the log of the node has it (node-log.ts); this file
 * gets many of those at once, a moment later. What that one does not take is written and synced here.
 */
import type { WritableFile } from '../../../runtime/index.ts';
import type { Patch } from '../../../runtime/internal.ts';
import { frameOf } from './batches.ts';

/** Gives bytes of a file to the log of the node: are they safe there? Never rejects. */
export type Share = (file: string, patch: Patch) => Promise<boolean>;

/** Writing a larger batch twice costs more than a sync of its own. */
const SHARED_BYTES_MAX = 128 * 1024;

export class OwnLog {
  readonly number: number;
  batches = 0;
  readonly #file: WritableFile;
  readonly #share: Share;
  #bytes = 0;
  readonly #behind: Uint8Array[] = [];
  /** Once it has rejected nothing more is written. */
  #written: Promise<void> = Promise.resolve();
  #hasFailed = false;

  constructor(file: WritableFile, number: number, share: Share) {
    this.#file = file;
    this.number = number;
    this.#share = share;
  }

  /** Resolves with the length of the batch when it would survive a loss of power. One at a time. */
  async append(content: Uint8Array): Promise<number> {
    const name = `log-${this.number}`;
    const bytes = frameOf(name, this.batches, content);
    // with its first batch a file may not have its name yet
    const isShared = this.batches > 0 && bytes.length <= SHARED_BYTES_MAX && !this.#hasFailed;
    const isSafe = isShared && (await this.#share(name, { position: this.#bytes, bytes }));
    this.#behind.push(bytes);
    if (!isSafe) await this.write().then(() => this.#file.sync());
    this.batches += 1;
    this.#bytes += bytes.length;
    return bytes.length;
  }

  /** Writes what the file does not have yet. When that fails, so does the next `append`. */
  write(): Promise<void> {
    const frames = this.#behind.splice(0);
    if (frames.length === 0) return this.#written;
    const bytes = frames.length === 1 ? (frames[0] as Uint8Array) : Buffer.concat(frames);
    this.#written = this.#written.then(() => this.#file.write(bytes));
    this.#written.catch(() => (this.#hasFailed = true));
    return this.#written;
  }

  /** Never rejects: all that was promised is safe without it. */
  async close(): Promise<void> {
    await this.write().catch(() => undefined);
    await this.#file.close().catch(() => undefined);
  }
}
