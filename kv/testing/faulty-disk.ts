/**
 * A folder on a disk that has its own mind: it forgets what was not synced, or keeps part of it, loses names that the
 * folder was not synced for, fills up, fails to sync and has lost what was written then, and rots.
 */
import type { Random } from './random.ts';
import type { Folder, ReadableFile, WritableFile } from '../../runtime/files.ts';

/** `cache` is what programs see, `disk` what is there after a loss of power, as far as it was synced. */
interface Content {
  cache: Buffer;
  disk: Buffer;
  /** Where in the cache that begins which the next sync writes: before it, what a failed sync has lost is zeros. */
  syncedTo: number;
}

export class FaultyDisk {
  readonly #random: Random;
  #names: Map<string, Content> = new Map();
  #syncedNames: Map<string, Content> = new Map();
  #lives = 0;
  freeBytes: number = Infinity;
  /** How likely a sync fails. */
  failure = 0;
  syncs = 0;
  /** Of the present life, those that were not closed. */
  readonly #open: Set<object> = new Set();

  constructor(random: Random) {
    this.#random = random;
  }

  get bytes(): number {
    return [...this.#names.values()].reduce((sum, { cache }) => sum + cache.length, 0);
  }

  get openFiles(): number {
    return this.#open.size;
  }

  /**
   * As the program of this life sees it: after the next loss of power nothing that it does counts. `wait` ends when a
   * piece of work is done.
   */
  open(wait: () => Promise<unknown>): Folder {
    const life = this.#lives;
    const turn = async (): Promise<void> => {
      await wait();
      if (life !== this.#lives) await new Promise(() => undefined);
    };
    return {
      place: 'disk',
      list: () => turn().then(() => [...this.#names.keys()]),
      create: (name) =>
        turn().then(() => {
          const content: Content = { cache: Buffer.alloc(0), disk: Buffer.alloc(0), syncedTo: 0 };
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
      freeBytes: () => turn().then(() => Math.max(0, this.freeBytes - this.bytes)),
      sync: () => turn().then(() => void (this.#syncedNames = new Map(this.#names))),
    };
  }

  #opened<File extends { close(): Promise<void> }>(file: File): File {
    const opened = { ...file, close: () => file.close().finally(() => this.#open.delete(opened)) };
    this.#open.add(opened);
    return opened;
  }

  powerLoss(): void {
    this.#lives += 1;
    this.#open.clear();
    const names = new Map(this.#syncedNames);
    for (const name of new Set([...names.keys(), ...this.#names.keys()])) {
      if (this.#random.chance(0.5)) continue; // this change of the folder was not written yet
      const content = this.#names.get(name);
      if (content === undefined) names.delete(name);
      else names.set(name, content);
    }
    for (const content of new Set(names.values())) {
      const unsynced = content.cache.subarray(content.syncedTo);
      const torn = Buffer.from(unsynced.subarray(0, this.#random.below(unsynced.length + 1)));
      if (torn.length > 0 && this.#random.chance(0.3)) torn.fill(0, this.#random.below(torn.length));
      content.cache = content.disk = Buffer.concat([content.disk, torn]);
      content.syncedTo = content.cache.length;
    }
    this.#names = names;
    this.#syncedNames = new Map(names);
  }

  /** Damages so many bytes of a file from there on. */
  rot(name: string, at: number, length = 1): void {
    const { cache } = this.#contentOf(name);
    for (let i = at; i < at + length; i++) cache.writeUInt8(cache.readUInt8(i) ^ 1, i);
  }

  sizeOf(name: string): number {
    return this.#contentOf(name).cache.length;
  }

  names(): readonly string[] {
    return [...this.#names.keys()];
  }

  /** What a reader would do that takes every damage for the end of what was written. */
  cut(name: string, at: number): void {
    const content = this.#contentOf(name);
    content.cache = content.disk = content.cache.subarray(0, at);
    content.syncedTo = at;
  }

  #contentOf(name: string): Content {
    const content = this.#names.get(name);
    if (content === undefined) throw Object.assign(new Error(`there is no ${name}`), { code: 'ENOENT' });
    return content;
  }

  #writing(content: Content, turn: () => Promise<void>): WritableFile {
    return {
      write: async (bytes) => {
        const copy = Buffer.from(bytes);
        await turn();
        const room = Math.min(copy.length, Math.max(0, this.freeBytes - this.bytes));
        content.cache = Buffer.concat([content.cache, copy.subarray(0, room)]);
        if (room < copy.length) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
      },
      sync: async () => {
        await turn();
        this.syncs += 1;
        const written = content.cache.subarray(content.syncedTo);
        const isLost = this.#random.chance(this.failure);
        content.disk = Buffer.concat([content.disk, isLost ? Buffer.alloc(written.length) : written]);
        content.syncedTo = content.cache.length;
        if (isLost) throw Object.assign(new Error('input/output error'), { code: 'EIO' });
      },
      close: () => turn(),
    };
  }
}

function reading({ cache }: Content, turn: () => Promise<void>): ReadableFile {
  return {
    size: cache.length,
    read: (position, length) => turn().then(() => cache.subarray(position, position + length)),
    sync: turn,
    close: turn,
  };
}
