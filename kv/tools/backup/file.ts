/**
 * The backup file. It is in JSON Lines format: a header, one line for each key, and the SHA-256 checksum of all earlier
 * lines. It contains no ballots and no members, so it does not depend on how a cluster stores its data.
 */
import { createHash } from 'node:crypto';
import { lstat, open, rename, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { StringDecoder } from 'node:string_decoder';
import { syncDirectory } from '../../../runtime/internal.ts';
import type { Env } from '../../../runtime/index.ts';
import { nodeError } from '../../node/error-messages.ts';
import type { Key } from '../../paxos/messages.ts';
import {
  isBoolean,
  isCount,
  isName,
  isString,
  listOf,
  object,
  optional,
  orNull,
  type Shape,
} from '../../servers/shape.ts';

export interface BackupHeader {
  /** When the backup began, in ISO 8601 format. */
  readonly createdAt: string;
  readonly buckets: readonly string[];
  /** See `Snapshot`. Version 1 has none, and its versions were below the clock. */
  readonly highestVersion?: number;
}

/** Keys and values stay encoded, with one character per byte. The file has them in base64. */
export interface BackupEntry {
  readonly bucket: string;
  readonly key: Key;
  readonly value: string;
  readonly writeOnce: boolean;
  readonly until: number | null;
  /** The key that this key is bound to by the `key` lifetime. */
  readonly parent: Key | null;
}

export interface Backup extends BackupHeader {
  readonly checksum: string;
  readonly keyCount: number;
  /** Reads the entries from the start, in batches of bounded size. */
  batches(): AsyncIterable<readonly BackupEntry[]>;
  close(): Promise<void>;
}

/** The number keeps earlier releases from restoring actors that they cannot read. */
const VERSION = 3;
const SIGNATURE = /^\{"format":"quorate-backup","version":(\d+),/;
const CHUNK_BYTES = 64 * 1024;

const lineOf = (value: object): string => `${JSON.stringify(value)}\n`;
const trailerOf = (sha256: string): string => lineOf({ sha256 });
const TRAILER_BYTES = trailerOf('0'.repeat(64)).length;

const isHeader = object({ createdAt: isString, buckets: listOf(isName), highestVersion: optional(isCount) });
const isEntry = object({
  bucket: isName,
  key: isString,
  value: isString,
  writeOnce: isBoolean,
  until: orNull(Number.isFinite),
  parent: orNull(isString),
});

function recode(entry: BackupEntry, from: BufferEncoding, to: BufferEncoding): BackupEntry {
  const convert = (text: string): string => Buffer.from(text, from).toString(to);
  const { key, value, parent } = entry;
  return { ...entry, key: convert(key), value: convert(value), parent: parent === null ? null : convert(parent) };
}

/** Replaces the file at `path` once the backup is complete and synced. A failure leaves an earlier file in place. */
export async function writeBackup(
  env: Env,
  path: string,
  header: BackupHeader,
  batches: AsyncIterable<readonly BackupEntry[]>,
): Promise<void> {
  // The rename would replace a device or a link, such as /dev/stdout, instead of writing to it.
  const existing = await lstat(path).catch(() => null);
  if (existing?.isFile() === false) throw nodeError('backup_not_regular_file', { path });
  const temporary = `${path}.${Buffer.from(env.randomBytes(4)).toString('hex')}.tmp`;
  const file = await open(temporary, 'wx', 0o600);
  const hash = createHash('sha256');
  const append = (text: string): Promise<void> => {
    hash.update(text);
    return file.appendFile(text);
  };
  try {
    await append(lineOf({ format: 'quorate-backup', version: VERSION, ...header }));
    for await (const batch of batches)
      await append(batch.map((entry) => lineOf(recode(entry, 'latin1', 'base64'))).join(''));
    await file.appendFile(trailerOf(hash.digest('hex')));
    await file.sync();
    await rename(temporary, path);
    await syncDirectory(dirname(path));
  } finally {
    await rm(temporary, { force: true });
    await file.close();
  }
}

/** Verifies the whole file. It stays open, so a later backup to the same path does not change what is read. */
export async function openBackup(path: string): Promise<Backup> {
  const file = await open(path, 'r');
  try {
    const { checksum, end } = await verify(file, path);
    const parse = <T>(line: string, hasShape: Shape): T => {
      const value = parseJson(line);
      if (!hasShape(value)) throw nodeError('backup_damaged', { path });
      return value as T;
    };
    const { value: firstLines = [] } = await readLines(file, 0, end).next();
    const [headerLine = ''] = firstLines;
    const { createdAt, buckets, highestVersion = 0 } = parse<BackupHeader>(headerLine, isHeader);
    const batches = async function* (): AsyncGenerator<BackupEntry[]> {
      for await (const lines of readLines(file, Buffer.byteLength(headerLine) + 1, end))
        yield lines.map((line) => recode(parse(line, isEntry), 'base64', 'latin1'));
    };
    let keyCount = 0;
    for await (const batch of batches()) keyCount += batch.length;
    return { createdAt, buckets, highestVersion, checksum, keyCount, batches, close: () => file.close() };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Checks the format version and the checksum. `end` is the position of the checksum line. */
async function verify(file: FileHandle, path: string): Promise<{ checksum: string; end: number }> {
  const version = SIGNATURE.exec(String(await readAt(file, 0, 64)))?.[1];
  if (version === undefined) throw nodeError('not_a_backup', { path });
  if (Number(version) < 1 || Number(version) > VERSION)
    throw nodeError('backup_version', { path, received: version, limit: VERSION });
  const end = Math.max(0, (await file.stat()).size - TRAILER_BYTES);
  const hash = createHash('sha256');
  for await (const chunk of readChunks(file, 0, end)) hash.update(chunk);
  const checksum = hash.digest('hex');
  if (String(await readAt(file, end, TRAILER_BYTES)) !== trailerOf(checksum))
    throw nodeError('backup_damaged', { path });
  return { checksum, end };
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}

/** Yields the lines that end in each chunk. */
async function* readLines(file: FileHandle, start: number, end: number): AsyncGenerator<string[], undefined> {
  const decoder = new StringDecoder();
  let rest = '';
  for await (const chunk of readChunks(file, start, end)) {
    const lines = decoder.write(chunk).split('\n');
    lines[0] = rest + (lines[0] ?? '');
    rest = lines.pop() ?? '';
    if (lines.length > 0) yield lines;
  }
}

async function* readChunks(file: FileHandle, start: number, end: number): AsyncGenerator<Buffer> {
  for (let position = start; position < end; position += CHUNK_BYTES)
    yield await readAt(file, position, Math.min(CHUNK_BYTES, end - position));
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, position);
  return buffer.subarray(0, bytesRead);
}
