/** Small files that are replaced atomically: a line with a checksum, followed by JSON. */
import { createHash } from 'node:crypto';
import type { Directory } from '../../runtime/index.ts';
import { storageError } from './error-messages.ts';

/** The version of all files in a data directory. */
const FORMAT = 6;
/** Those of releases 0.1.0 and 0.2.0. Their files lack only optional fields, but they store actors in other keys. */
const FORMER_FORMATS: readonly unknown[] = [4, 5];

export interface JsonFile<T> {
  readonly value: T;
  /** Whether an earlier release has written the file, and so can still read it. */
  readonly isOutdated: boolean;
}

/**
 * Replaces a JSON file atomically. After a crash, the file has either its old or its new content. Without `isSynced`, a
 * power loss may corrupt it.
 */
export async function writeJson(directory: Directory, name: string, value: unknown, isSynced = true): Promise<void> {
  const body = JSON.stringify({ format: FORMAT, value });
  const file = await directory.create(`${name}.new`);
  try {
    await file.write(Buffer.from(`${checksum(body)}\n${body}`));
    if (isSynced) await file.sync();
  } finally {
    await file.close();
  }
  await directory.rename(`${name}.new`, name);
  if (isSynced) await directory.sync();
}

/** Rejects with `state_damaged` if the checksum is wrong, and with `state_foreign` if the format is unknown. */
export async function readJson<T>(directory: Directory, name: string): Promise<JsonFile<T>> {
  const path = `${directory.path}/${name}`;
  const file = await directory.open(name);
  const text = Buffer.from(await file.read(0, file.size).finally(() => file.close())).toString();
  const body = text.slice(text.indexOf('\n') + 1);
  if (text !== `${checksum(body)}\n${body}`) throw storageError('file_corrupt', { path });
  const { format, value } = JSON.parse(body) as { format: unknown; value: T };
  const isOutdated = FORMER_FORMATS.includes(format);
  if (format !== FORMAT && !isOutdated) throw storageError('unsupported_format', { path });
  return { value, isOutdated };
}

function checksum(body: string): string {
  return createHash('sha256').update(body).digest('hex');
}
