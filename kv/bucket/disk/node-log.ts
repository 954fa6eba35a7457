/**
 * The one log of a node, by which all its buckets share a sync. An acceptor gives it a batch, and says where that
 * belongs in its own file, which it does not sync. What comes while the disk is busy, from whichever bucket, is the
 * next batch here.
 *
 *   buckets/$log/shared-12   pieces of buckets/jobs/log-7, buckets/PaxosKV/log-3 ...
 *
 * A file is *settled* when it is full, before a bucket reads its own, and at a stop: its pieces are written to their
 * places again, those are synced, and it is removed. That is all there is to do after a loss of power, too. So a bucket
 * that does not run holds nothing up here, and its folder is whole by itself. Pieces that cannot be written, as on a
 * full disk, stay, and who reads is given them.
 */
import { TermWriter } from '../../../runtime/internal.ts';
import { hasCode, type Env, type Folder, type WritableFile } from '../../../runtime/index.ts';
import { LOG_FOLDER } from '../../cluster/record/record-file.ts';
import { frameOf, readBatches } from './batches.ts';
import { LACKING, numberOf } from './log-files.ts';
import { byFile, readPieces, writePiece, type Piece } from './pieces.ts';

/** Of one file; there are two at most. */
const FILE_BYTES = 4 * 1024 * 1024;
/** After a failure the buckets sync their own files for so long. */
const REST_MS = 2000;

/** The folder at that path below the one of all buckets; '' is that one. */
export type Folders = (path: string) => Folder;

type OnStep = (place: string) => void;

interface Open {
  readonly file: WritableFile;
  readonly pieces: Piece[];
  batches: number;
  bytes: number;
}

export class NodeLog {
  readonly #folders: Folders;
  readonly #folder: Folder;
  readonly #env: Env;
  readonly #say: (text: string) => void;
  readonly #fileBytes: number;
  readonly #writer: TermWriter = new TermWriter(64 * 1024);
  #waiting: (readonly [Piece, told: (isSafe: boolean) => void])[] = [];
  /** By the number of a file that was written or read here, and is not settled. */
  readonly #pieces: Map<number, Piece[]> = new Map();
  #open: Open | null = null;
  #number = 0;
  #restsUntilMs = -Infinity;
  #isClosed = false;
  #isAbandoned = false;
  /** Of what is done with the open file, and with those before it, one after the other; they never reject. */
  #writing: Promise<unknown> = Promise.resolve();
  #settling: Promise<unknown> = Promise.resolve();

  /** `say`: why something cannot be written or settled. */
  constructor(folders: Folders, env: Env, say: (text: string) => void, fileBytes: number = FILE_BYTES) {
    this.#say = say;
    this.#folders = folders;
    this.#folder = folders(LOG_FOLDER);
    this.#env = env;
    this.#fileBytes = fileBytes;
  }

  /** `told` hears whether the piece would survive a loss of power now. If not, its own file has to be synced. */
  append(piece: Piece, told: (isSafe: boolean) => void): void {
    if (this.#isClosed || this.#env.now() < this.#restsUntilMs) return told(false);
    if (this.#waiting.push([piece, told]) === 1) this.#inTurn(() => this.#writeBatch()).catch(() => undefined);
  }

  /**
   * Resolves when the files of the buckets hold all that was here, synced; or with the pieces that are still here.
   * Rejects with what the system says when it is not known which those are. `onStep` hears of each folder in turn.
   */
  async settle(onStep?: OnStep): Promise<Piece[]> {
    return this.#settle(await this.#inTurn(() => this.#end()), onStep);
  }

  /** It takes nothing more, and closes its file. */
  close(): void {
    this.#isClosed = true;
    this.#inTurn(() => this.#end()).catch(() => undefined);
  }

  /** The same, and it leaves the folder to a successor: what it would find there from now on may be in use. */
  abandon(): void {
    this.#isAbandoned = true;
    this.close();
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#writing.then(work);
    this.#writing = done.catch(() => undefined);
    return done;
  }

  async #writeBatch(): Promise<void> {
    // those who were answered just now have their next batch ready
    await new Promise<void>((resolve) => this.#env.endOfTurn(resolve));
    const waiting = this.#waiting;
    this.#waiting = [];
    const isSafe = await this.#write(waiting.map(([piece]) => piece)).catch((error: Error) => {
      this.#say(`cannot write to ${this.#folder.place} (${error.message}): meanwhile each bucket syncs its own files`);
      return false;
    });
    if (!isSafe) this.#restsUntilMs = this.#env.now() + REST_MS;
    // its successor may have settled the file before this was in it
    for (const [, told] of waiting) told(isSafe && !this.#isClosed);
    // nobody knows what a file holds after a failure: nothing more is written to it
    if (!isSafe || (this.#open?.bytes ?? 0) >= this.#fileBytes) void this.#settle(await this.#end()).catch(() => null);
  }

  /** False: those before cannot be settled. */
  async #write(pieces: readonly Piece[]): Promise<boolean> {
    const open = this.#open ?? (await this.#begin());
    if (open === null) return false;
    const frame = this.#frameOf(this.#number, open.batches++, pieces);
    open.bytes += frame.length;
    await open.file.write(frame);
    await open.file.sync();
    open.pieces.push(...pieces);
    return true;
  }

  async #begin(): Promise<Open | null> {
    const former = await this.#end();
    if (former.length > 1 && (await this.#settle(former.slice(0, -1))).length > 0) return null;
    if (this.#isClosed) return null;
    this.#number += 1;
    this.#open = { file: await this.#folder.create(nameOf(this.#number), true), pieces: [], batches: 0, bytes: 0 };
    this.#pieces.set(this.#number, this.#open.pieces);
    await this.#folder.sync();
    return this.#open;
  }

  /** Gives the numbers of the files that are there, none of which is written to any more. */
  async #end(): Promise<number[]> {
    await this.#open?.file.close().catch(() => undefined);
    this.#open = null;
    const listed = (await this.#folder.list()).flatMap((name) => /^shared-(\d+)$/.exec(name)?.[1] ?? []).map(Number);
    if (this.#isAbandoned) throw new Error('the log of the store has ended');
    const numbers = [...new Set([...listed, ...this.#pieces.keys()])];
    this.#number = Math.max(this.#number, ...numbers);
    return numbers.sort((a, b) => a - b);
  }

  #settle(numbers: readonly number[], onStep?: OnStep): Promise<Piece[]> {
    const done = this.#settling.then(async () => {
      for (const number of numbers) await this.#settleFile(number, onStep);
      return numbers.flatMap((number) => this.#pieces.get(number) ?? []);
    });
    this.#settling = done.catch(() => undefined);
    return done;
  }

  /** The pieces are written again, not only synced: the system may have dropped what it could not write. */
  async #settleFile(number: number, onStep?: OnStep): Promise<void> {
    const pieces = this.#pieces.get(number) ?? (await readFile(this.#folders, this.#folder, nameOf(number)));
    if (pieces === null) return;
    const left: Piece[][] = [];
    for (const own of byFile(pieces)) {
      const { folder, file } = own[0] as Piece;
      onStep?.(this.#folders(folder).place);
      try {
        // a file that is missing was replaced by a checkpoint, or its bucket sees the loss by itself
        await this.#folders(folder).patch(file, own).catch(unlessMissing);
      } catch (error) {
        left.push(own);
        const why = `cannot write to ${this.#folders(folder).place} (${(error as Error).message})`;
        this.#say(`${why}: its last values stay in ${this.#folder.place} until that is possible, and are safe there`);
      }
    }
    // as long as the file has them all, no new log may get one of their names
    this.#pieces.set(number, pieces);
    await this.#reduce(number, left.flat()).catch(() => undefined); // it is tried again with the next
  }

  /** To these pieces: what is settled, destroyed or damaged is not read again at each start. */
  async #reduce(number: number, pieces: Piece[]): Promise<void> {
    const [folder, name] = [this.#folder, nameOf(number)];
    const beside = `${name}.new`;
    try {
      if (pieces.length === 0) await folder.remove(name);
      else {
        const file = await folder.create(beside);
        await file
          .write(this.#frameOf(number, 0, pieces))
          .then(() => file.sync())
          .finally(() => file.close());
        await folder.rename(beside, name);
      }
    } finally {
      await folder.remove(beside);
    }
    // were it back, it could meet other files of the same names
    await folder.sync();
    if (pieces.length === 0) this.#pieces.delete(number);
    else this.#pieces.set(number, pieces);
  }

  #frameOf(number: number, batch: number, pieces: readonly Piece[]): Uint8Array {
    for (const piece of pieces) writePiece(this.#writer, piece);
    return frameOf(nameOf(number), batch, this.#writer.take());
  }
}

/** Not that of a file whose batches are in it: all of its own would have to be scrambled (batches.ts). */
function nameOf(number: number): string {
  return `shared-${number}`;
}

/** Of an earlier run; null: it is settled by now. */
async function readFile(folders: Folders, own: Folder, name: string): Promise<Piece[] | null> {
  const file = await own.open(name).catch(unlessMissing);
  if (file === null) return null;
  try {
    const batches: Piece[][] = [];
    const end = await readBatches(name, file, (content) => void batches.push([...readPieces(content)]));
    await file.sync();
    if (end === 'damaged') await tellAllBuckets(folders);
    return batches.flat();
  } finally {
    await file.close();
  }
}

/** Nobody knows whose pieces are lost. */
async function tellAllBuckets(folders: Folders): Promise<void> {
  const below = async (path: string): Promise<readonly string[]> =>
    (await folders(path).list().catch(unlessMissing)) ?? [];
  for (const bucket of await below('')) {
    // Skip the shared log itself and directories that belong to the application.
    if (!(await below(bucket)).some((name) => numberOf(name) < Infinity)) continue;
    const folder = folders(bucket);
    await (await folder.create(LACKING)).close();
    await folder.sync();
  }
}

function unlessMissing(error: unknown): null {
  if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return null;
  throw error;
}
