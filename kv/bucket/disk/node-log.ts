/**
 * The one log of a node, by which all its buckets share a sync. An acceptor gives it a batch, and says where that
 * belongs in its own file, which it does not sync. What comes while the disk is busy, from whichever bucket, is the
 * next batch here.
 *
 *   buckets/$log/shared-12   pieces of buckets/jobs/0/log-7, buckets/PaxosKV/0/log-3 ...
 *
 * A file is *settled* when it is full, before a bucket reads its own, and at a stop: its pieces are written to their
 * places again, those are synced, and it is removed. That is all there is to do after a loss of power, too. So a bucket
 * that does not run holds nothing up here, and its folder is whole by itself.
 */
import { TermWriter } from '../../../runtime/codec/term-writer.ts';
import type { Env } from '../../../runtime/env.ts';
import { hasCode } from '../../../runtime/errors.ts';
import type { Folder, Patch, WritableFile } from '../../../runtime/files.ts';
import { FieldReader, readCount, readText, writeCount, writeText } from '../fields.ts';
import { frameOf, readBatches } from './batches.ts';
import { LACKING } from './log-files.ts';

/** No bucket has such a name. */
const LOG_FOLDER = '$log';
/** Of one file; there are two at most. */
const FILE_BYTES = 4 * 1024 * 1024;
/** After a failure the buckets sync their own files for so long. */
const REST_MS = 2000;

/** Bytes that were appended to a file of an acceptor. */
export interface Piece extends Patch {
  /** As `jobs/0`. */
  readonly folder: string;
  readonly file: string;
}

/** The folder at that path below the one of all buckets; '' is that one. */
export type Folders = (path: string) => Folder;

interface Open {
  readonly file: WritableFile;
  batches: number;
  bytes: number;
}

export class NodeLog {
  readonly #folders: Folders;
  readonly #folder: Folder;
  readonly #env: Env;
  readonly #fileBytes: number;
  readonly #writer: TermWriter = new TermWriter(64 * 1024);
  #waiting: ((isSafe: boolean) => void)[] = [];
  #open: Open | null = null;
  #number = 0;
  #restsUntilMs = -Infinity;
  #isClosed = false;
  /** Of what is done with the open file, and with those before it, one after the other; they never reject. */
  #writing: Promise<unknown> = Promise.resolve();
  #settling: Promise<unknown> = Promise.resolve();

  constructor(folders: Folders, env: Env, fileBytes: number = FILE_BYTES) {
    this.#folders = folders;
    this.#folder = folders(LOG_FOLDER);
    this.#env = env;
    this.#fileBytes = fileBytes;
  }

  /** `told` hears whether the piece would survive a loss of power now. If not, its own file has to be synced. */
  append({ folder, file, position, bytes }: Piece, told: (isSafe: boolean) => void): void {
    if (this.#isClosed || this.#env.now() < this.#restsUntilMs) return told(false);
    const writer = this.#writer;
    writeText(writer, folder);
    writeText(writer, file);
    writeCount(writer, position);
    writeCount(writer, bytes.length);
    writer.bytes(bytes);
    if (this.#waiting.push(told) === 1) void this.#inTurn(() => this.#writeBatch()).catch(() => undefined);
  }

  /** Resolves when the files of the buckets hold all that was here, synced. Rejects with what the system says. */
  async settle(): Promise<void> {
    await this.#settle(await this.#inTurn(() => this.#end()));
  }

  /** It takes nothing more, and closes its file. */
  close(): void {
    this.#isClosed = true;
    this.#inTurn(() => this.#end()).catch(() => undefined);
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#writing.then(work);
    this.#writing = done.catch(() => undefined);
    return done;
  }

  async #writeBatch(): Promise<void> {
    // those who were answered just now have their next batch ready
    await new Promise<void>((resolve) => this.#env.endOfTurn(resolve));
    const [content, waiting] = [this.#writer.take(), this.#waiting];
    this.#waiting = [];
    const isSafe = await this.#write(content).then(
      () => true,
      () => false,
    );
    if (!isSafe) this.#restsUntilMs = this.#env.now() + REST_MS;
    // its successor may have settled the file before this was in it
    for (const told of waiting) told(isSafe && !this.#isClosed);
    // nobody knows what a file holds after a failure: nothing more is written to it
    if (!isSafe || (this.#open?.bytes ?? 0) >= this.#fileBytes) void this.#settle(await this.#end()).catch(() => null);
  }

  async #write(content: Uint8Array): Promise<void> {
    const open = this.#open ?? (await this.#begin());
    const frame = frameOf(nameOf(this.#number), open.batches++, content);
    open.bytes += frame.length;
    await open.file.write(frame);
    await open.file.sync();
  }

  async #begin(): Promise<Open> {
    const former = await this.#end();
    if (former.length > 1) await this.#settle(former.slice(0, -1));
    this.#number += 1;
    this.#open = { file: await this.#folder.create(nameOf(this.#number), true), batches: 0, bytes: 0 };
    await this.#folder.sync();
    return this.#open;
  }

  /** Gives the numbers of the files that are there, none of which is written to any more. */
  async #end(): Promise<number[]> {
    await this.#open?.file.close().catch(() => undefined);
    this.#open = null;
    const numbers = (await this.#folder.list()).flatMap((name) => /^shared-(\d+)$/.exec(name)?.[1] ?? []).map(Number);
    this.#number = Math.max(this.#number, ...numbers);
    return numbers.sort((a, b) => a - b);
  }

  #settle(numbers: readonly number[]): Promise<void> {
    const done = this.#settling.then(async () => {
      for (const number of numbers) await settleFile(this.#folders, this.#folder, nameOf(number));
    });
    this.#settling = done.catch(() => undefined);
    return done;
  }
}

/** Not that of a file whose batches are in it: they would be taken for its own behind a torn one (batches.ts). */
function nameOf(number: number): string {
  return `shared-${number}`;
}

/** The pieces are written again, not only synced: the system may have dropped what it could not write. */
async function settleFile(folders: Folders, own: Folder, name: string): Promise<void> {
  const file = await own.open(name).catch(unlessMissing);
  if (file === null) return;
  const byPlace = new Map<string, [Piece, ...Piece[]]>();
  const end = await readBatches(name, file, (content) => {
    for (const piece of piecesOf(content)) {
      const place = `${piece.folder}/${piece.file}`;
      if (byPlace.get(place)?.push(piece) === undefined) byPlace.set(place, [piece]);
    }
  }).finally(() => file.close());
  // a file that is missing was replaced by a checkpoint, or its bucket sees the loss by itself
  for (const pieces of byPlace.values())
    await folders(pieces[0].folder).patch(pieces[0].file, joined(pieces)).catch(unlessMissing);
  if (end === 'damaged') await tellAllBuckets(folders);
  await own.remove(name);
  // were it back, it could meet other files of the same names
  await own.sync();
}

function* piecesOf(content: Uint8Array): Generator<Piece> {
  const reader = new FieldReader(content, undefined, true);
  while (!reader.isAtEnd) {
    const [folder, file, position, length] = [readText(reader), readText(reader), readCount(reader), readCount(reader)];
    reader.position += length;
    yield { folder, file, position, bytes: content.subarray(reader.position - length, reader.position) };
  }
}

/** Those that lie side by side as one. */
function joined(pieces: readonly Patch[]): Patch[] {
  const runs: { readonly position: number; readonly parts: Uint8Array[] }[] = [];
  let end = -1;
  for (const { position, bytes } of pieces) {
    if (position === end) runs.at(-1)?.parts.push(bytes);
    else runs.push({ position, parts: [bytes] });
    end = position + bytes.length;
  }
  return runs.map(({ position, parts }) => ({ position, bytes: Buffer.concat(parts) }));
}

/** Nobody knows whose pieces are lost. */
async function tellAllBuckets(folders: Folders): Promise<void> {
  const below = async (path: string): Promise<readonly string[]> =>
    (await folders(path).list().catch(unlessMissing)) ?? [];
  for (const bucket of await below('')) {
    for (const partition of await below(bucket)) {
      if (!/^\d+$/.test(partition)) continue;
      const folder = folders(`${bucket}/${partition}`);
      await (await folder.create(LACKING)).close();
      await folder.sync();
    }
  }
}

function unlessMissing(error: unknown): null {
  if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return null;
  throw error;
}
