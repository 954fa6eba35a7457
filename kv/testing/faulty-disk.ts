/**
 * A folder on a disk that has its own mind: it forgets what was not synced, or keeps part of it, loses names that the
 * folder was not synced for, fills up, fails to sync and has lost what was written then, and rots.
 */
import type { Random } from './random.ts';
import type { Folder, ReadableFile, WritableFile } from '../../runtime/index.ts';
import type { Patch } from '../../runtime/internal.ts';

/** `cache` is what programs see, `disk` what is there after a loss of power, as far as it was synced. */
interface Content {
  cache: Buffer;
  disk: Buffer;
  /** What the next sync writes. What a failed one has lost stays in the cache only. */
  dirty: Patch[];
  /** Syncs that failed: each who has the file open is told once. */
  failures: number;
}

/** The larger buffer whose beginning these bytes are, while nobody has written behind them. */
const rooms: WeakMap<Buffer, Buffer> = new WeakMap();

/** `before` stays as it is, and is not copied for what is appended: a log would take quadratic time. */
function patched(before: Buffer, patches: readonly Patch[]): Buffer {
  const length = patches.reduce((end, { position, bytes }) => Math.max(end, position + bytes.length), before.length);
  let room = rooms.get(before);
  if (room === undefined || room.length < length || patches.some(({ position }) => position < before.length)) {
    room = Buffer.alloc(Math.ceil(1.25 * length));
    room.set(before);
  }
  for (const { position, bytes } of patches) room.set(bytes, position);
  const after = room.subarray(0, length);
  rooms.delete(before);
  rooms.set(after, room);
  return after;
}

export class FaultyDisk {
  readonly #random: Random;
  readonly #isFull: () => boolean;
  #names: Map<string, Content> = new Map();
  #syncedNames: Map<string, Content> = new Map();
  #lives = 0;
  freeBytes: number = Infinity;
  /** How likely a sync fails. */
  failure = 0;
  syncs = 0;
  /** Of the present life, those that were not closed. */
  readonly #open: Set<object> = new Set();

  /** While `isFull` returns true, no file can grow, regardless of `freeBytes`. */
  constructor(random: Random, isFull: () => boolean = () => false) {
    this.#random = random;
    this.#isFull = isFull;
  }

  get bytes(): number {
    return [...this.#names.values()].reduce((sum, { cache }) => sum + cache.length, 0);
  }

  get #room(): number {
    return this.#isFull() ? 0 : Math.max(0, this.freeBytes - this.bytes);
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
          const content: Content = { cache: Buffer.alloc(0), disk: Buffer.alloc(0), dirty: [], failures: 0 };
          this.#names.set(name, content);
          return this.#opened(this.#writing(content, turn));
        }),
      open: (name) => turn().then(() => this.#opened(reading(this.#contentOf(name), turn))),
      patch: async (name, patches) => {
        await turn();
        const content = this.#contentOf(name);
        for (const patch of patches) this.#write(content, patch);
        await this.#writing(content, turn).sync();
      },
      rename: (from, to) =>
        turn().then(() => {
          this.#names.set(to, this.#contentOf(from));
          this.#names.delete(from);
        }),
      remove: (name) => turn().then(() => void this.#names.delete(name)),
      freeBytes: () => turn().then(() => this.#room),
      sync: () => turn().then(() => void (this.#syncedNames = new Map(this.#names))),
    };
  }

  #opened<File extends { close(): Promise<void> }>(file: File): File {
    const opened = { ...file, close: () => file.close().finally(() => this.#open.delete(opened)) };
    this.#open.add(opened);
    return opened;
  }

  /** The program ends, and the machine goes on: the next one reads also what has never reached the disk. */
  endLife(): void {
    this.#lives += 1;
    this.#open.clear();
  }

  powerLoss(): void {
    this.endLife();
    const names = new Map(this.#syncedNames);
    for (const name of new Set([...names.keys(), ...this.#names.keys()])) {
      if (this.#random.chance(0.5)) continue; // this change of the folder was not written yet
      const content = this.#names.get(name);
      if (content === undefined) names.delete(name);
      else names.set(name, content);
    }
    for (const content of new Set(names.values())) {
      const torn = content.dirty.map((patch) => this.#torn(patch)).filter(({ bytes }) => bytes.length > 0);
      // the length of the file may be there without its bytes
      if (content.dirty.length > 0 && this.#random.chance(0.3))
        torn.push({ position: content.cache.length, bytes: new Uint8Array() });
      content.cache = content.disk = patched(content.disk, torn);
      content.dirty = [];
    }
    this.#names = names;
    this.#syncedNames = new Map(names);
  }

  /** Each write by itself is there, or not, or in part: also behind one that is not. */
  #torn({ position, bytes }: Patch): Patch {
    const kept = this.#random.pick([0, bytes.length, this.#random.below(bytes.length + 1)]);
    return { position, bytes: bytes.subarray(0, kept) };
  }

  /** Damages so many bytes of a file from there on. */
  rot(name: string, at: number, length = 1): void {
    const { cache } = this.#contentOf(name);
    for (let i = at; i < at + length; i++) cache.writeUInt8(cache.readUInt8(i) ^ 1, i);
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

  /** What a reader would do that takes every damage for the end of what was written. */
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
    const room = Math.max(0, content.cache.length - position + this.#room);
    const patch = { position, bytes: bytes.subarray(0, Math.min(bytes.length, room)) };
    if (room > 0) {
      content.cache = patched(content.cache, [patch]);
      content.dirty.push(patch);
    }
    if (room < bytes.length) throw Object.assign(new Error('no space left'), { code: 'ENOSPC' });
  }

  #writing(content: Content, turn: () => Promise<void>): WritableFile {
    let [position, toldFailures] = [0, content.failures];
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
        if (this.#random.chance(this.failure)) content.failures += 1;
        else content.disk = patched(content.disk, content.dirty);
        content.dirty = [];
        const hasFailed = content.failures > toldFailures;
        toldFailures = content.failures;
        if (hasFailed) throw Object.assign(new Error('input/output error'), { code: 'EIO' });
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
    sync: () => turn().then(() => void (content.disk = patched(content.disk, content.dirty.splice(0)))),
    close: turn,
  };
}
