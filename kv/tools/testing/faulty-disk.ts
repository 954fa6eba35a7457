/**
 * A simulated directory. A power loss drops or tears the writes and file names that were not synced. The disk can also
 * fill up, fail a sync and lose its data, and corrupt files.
 */
import type { Random } from './random.ts';
import type { Directory, ReadableFile, WritableFile } from '../../../runtime/index.ts';

interface Patch {
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** `cache` is what a reader sees, and `disk` is what has been synced. */
interface Content {
  cache: Buffer;
  disk: Buffer;
  /** The writes that the next sync makes durable. After a failed sync, they remain only in the cache. */
  dirty: Patch[];
}

/** For a file's content, the larger buffer that it is a prefix of. The entry moves on when an append uses the rest. */
const backingBuffers: WeakMap<Buffer, Buffer> = new WeakMap();

/** Leaves `before` unchanged. An append does not copy it, or writing a log would take quadratic time. */
function patched(before: Buffer, patches: readonly Patch[]): Buffer {
  const length = patches.reduce((end, { position, bytes }) => Math.max(end, position + bytes.length), before.length);
  let capacity = backingBuffers.get(before);
  if (capacity === undefined || capacity.length < length || patches.some(({ position }) => position < before.length)) {
    capacity = Buffer.alloc(Math.ceil(1.25 * length));
    capacity.set(before);
  }
  for (const { position, bytes } of patches) capacity.set(bytes, position);
  const after = capacity.subarray(0, length);
  backingBuffers.delete(before);
  backingBuffers.set(after, capacity);
  return after;
}

export class FaultyDisk {
  readonly #random: Random;
  readonly #isFull: () => boolean;
  #names: Map<string, Content> = new Map();
  #syncedNames: Map<string, Content> = new Map();
  #incarnation = 0;
  freeBytes: number = Infinity;
  /** The probability that a sync fails. */
  failure = 0;
  syncs = 0;
  /** The files that the current OS process has not closed. */
  readonly #open: Set<object> = new Set();

  /** While `isFull` returns true, no file can grow, regardless of `freeBytes`. */
  constructor(random: Random, isFull: () => boolean = () => false) {
    this.#random = random;
    this.#isFull = isFull;
  }

  get bytes(): number {
    return [...this.#names.values()].reduce((sum, { cache }) => sum + cache.length, 0);
  }

  get #availableBytes(): number {
    return this.#isFull() ? 0 : Math.max(0, this.freeBytes - this.bytes);
  }

  get openFiles(): number {
    return this.#open.size;
  }

  /**
   * Opens the directory for the current OS process. Each operation waits for `wait`, and never finishes if that process
   * has ended.
   */
  open(wait: () => Promise<unknown>): Directory {
    const incarnation = this.#incarnation;
    const turn = async (): Promise<void> => {
      await wait();
      if (incarnation !== this.#incarnation) await new Promise(() => undefined);
    };
    return {
      path: 'disk',
      list: () => turn().then(() => [...this.#names.keys()]),
      create: (name) =>
        turn().then(() => {
          const content: Content = { cache: Buffer.alloc(0), disk: Buffer.alloc(0), dirty: [] };
          this.#names.set(name, content);
          return this.#opened(this.#writing(content, turn));
        }),
      open: (name) => turn().then(() => this.#opened(reading(this.#contentOf(name), turn))),
      rename: (from, to) =>
        turn().then(() => {
          this.#names.set(to, this.#contentOf(from));
          this.#names.delete(from);
        }),
      remove: (name) => turn().then(() => void this.#names.delete(name)),
      sync: () => turn().then(() => void (this.#syncedNames = new Map(this.#names))),
    };
  }

  #opened<File extends { close(): Promise<void> }>(file: File): File {
    const opened = { ...file, close: () => file.close().finally(() => this.#open.delete(opened)) };
    this.#open.add(opened);
    return opened;
  }

  /** Ends the OS process without a reboot, so the next process can also read what was never synced. */
  endIncarnation(): void {
    this.#incarnation += 1;
    this.#open.clear();
  }

  powerLoss(): void {
    this.endIncarnation();
    const names = new Map(this.#syncedNames);
    for (const name of new Set([...names.keys(), ...this.#names.keys()])) {
      if (this.#random.chance(0.5)) continue; // This change of the directory is lost.
      const content = this.#names.get(name);
      if (content === undefined) names.delete(name);
      else names.set(name, content);
    }
    for (const content of new Set(names.values())) {
      const torn = content.dirty.map((patch) => this.#torn(patch)).filter(({ bytes }) => bytes.length > 0);
      // The new file size may reach the disk without the data.
      if (content.dirty.length > 0 && this.#random.chance(0.3))
        torn.push({ position: content.cache.length, bytes: new Uint8Array() });
      content.cache = content.disk = patched(content.disk, torn);
      content.dirty = [];
    }
    this.#names = names;
    this.#syncedNames = new Map(names);
  }

  /**
   * Returns the part of an unsynced write that survives a power loss. Each write survives completely, partly or not at
   * all, independently of the others.
   */
  #torn({ position, bytes }: Patch): Patch {
    const kept = this.#random.pick([0, bytes.length, this.#random.below(bytes.length + 1)]);
    return { position, bytes: bytes.subarray(0, kept) };
  }

  /** Flips one bit of a file. */
  flipBit(name: string, at: number): void {
    const { cache } = this.#contentOf(name);
    cache.writeUInt8(cache.readUInt8(at) ^ 1, at);
  }

  /** What the file is sure to contain after a power loss; undefined if it may be missing. */
  syncedBytes(name: string): Buffer | undefined {
    return this.#syncedNames.get(name)?.disk;
  }

  sizeOf(name: string): number {
    return this.#contentOf(name).cache.length;
  }

  names(): readonly string[] {
    return [...this.#names.keys()];
  }

  /** Truncates a file. */
  cut(name: string, at: number): void {
    const content = this.#contentOf(name);
    content.cache = content.disk = content.cache.subarray(0, at);
    content.dirty = [];
  }

  #contentOf(name: string): Content {
    const content = this.#names.get(name);
    if (content === undefined) throw Object.assign(new Error(`there is no ${name}`), { code: 'ENOENT' });
    return content;
  }

  #write(content: Content, { position, bytes }: Patch): void {
    const capacity = Math.max(0, content.cache.length - position + this.#availableBytes);
    const patch = { position, bytes: bytes.subarray(0, Math.min(bytes.length, capacity)) };
    if (capacity > 0) {
      content.cache = patched(content.cache, [patch]);
      content.dirty.push(patch);
    }
    if (capacity < bytes.length) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
  }

  #writing(content: Content, turn: () => Promise<void>): WritableFile {
    let position = 0;
    return {
      write: async (given) => {
        const bytes = Buffer.from(given);
        await turn();
        this.#write(content, { position, bytes });
        position += bytes.length;
      },
      sync: async () => {
        await turn();
        this.syncs += 1;
        const dirty = content.dirty.splice(0);
        if (this.#random.chance(this.failure)) throw Object.assign(new Error('input/output error'), { code: 'EIO' });
        content.disk = patched(content.disk, dirty);
      },
      close: () => turn(),
    };
  }
}

function reading(content: Content, turn: () => Promise<void>): ReadableFile {
  const { cache } = content;
  return {
    size: cache.length,
    read: (position, length) => turn().then(() => cache.subarray(position, position + length)),
    close: turn,
  };
}
