/**
 * The cookie that the nodes of one machine share through a directory. The first start creates it. The file must be
 * accessible only to its owner, and must not be a link or lie behind a link that another user has created.
 */
import { isUtf8 } from 'node:buffer';
import { constants } from 'node:fs';
import { link, lstat, open, readlink, rm, writeFile, type FileHandle } from 'node:fs/promises';
import { dirname, isAbsolute, join, sep } from 'node:path';
import { hasCode } from '../../runtime/index.ts';
import { realEnv } from '../../runtime/internal.ts';
import { randomId } from '../random-id.ts';
import { storageError, unusable } from './error-messages.ts';

export const COOKIE_FILE = 'cookie';
const COOKIE_BYTES = 24;

export function randomCookie(): string {
  return Buffer.from(realEnv.randomBytes(COOKIE_BYTES)).toString('base64url');
}

/** Creates the cookie if it is missing. Concurrent first starts get the same one. Rejects with `state_unusable`. */
export async function ensureCookie(directory: string): Promise<string> {
  const found = await readCookieIn(directory);
  if (found !== null) return found;
  const path = join(directory, COOKIE_FILE);
  const draft = `${path}.${randomId(realEnv, 8)}`;
  try {
    await writeFile(draft, randomCookie(), { mode: 0o600, flag: 'wx', flush: true });
    // Unlike a rename, a link never replaces a cookie that another process has just created.
    await link(draft, path);
  } catch (error) {
    if (!hasCode(error, 'EEXIST')) throw unusable(path, error);
  } finally {
    await rm(draft, { force: true });
  }
  return ensureCookie(directory);
}

/** Resolves to null if the directory has no cookie. Rejects with `state_unusable`. */
export async function readCookieIn(directory: string): Promise<string | null> {
  const path = join(directory, COOKIE_FILE);
  try {
    // Without O_NONBLOCK, a named pipe at that path would block the call indefinitely.
    const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      await keepPrivate(path, file);
      const bytes = await file.readFile();
      if (!isUtf8(bytes)) throw storageError('cookie_file_not_utf8', { path });
      const cookie = bytes.toString().trim();
      if (/[^\0]/.test(cookie)) return cookie;
      throw storageError('cookie_empty', { path });
    } finally {
      await file.close();
    }
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return null;
    throw hasCode(error, 'ELOOP') ? storageError('cookie_behind_link', { path }) : unusable(path, error);
  }
}

async function keepPrivate(path: string, file: FileHandle): Promise<void> {
  // Windows has neither user ids nor these permission bits.
  if (process.getuid === undefined) return;
  const { mode, uid } = await file.stat();
  const foreignLink = await findForeignLink(dirname(path), process.getuid());
  if (foreignLink !== null) throw storageError('cookie_behind_link', { path: foreignLink });
  if (uid !== process.getuid()) throw storageError('cookie_of_other_user', { path });
  // With `fsGroup`, Kubernetes lets the pod's group read and write every file whenever it mounts the volume.
  if ((mode & 0o077) === 0o060) await file.chmod(0o600);
  else if ((mode & 0o077) !== 0) throw storageError('cookie_not_private', { path });
}

/** Finds a link in the path that belongs neither to the user nor to root. */
async function findForeignLink(given: string, uid: number): Promise<string | null> {
  // With a trailing slash, `lstat` would follow the link.
  const path = given.replace(/(?<=.)\/+$/, '');
  const parent = dirname(path);
  if (parent === path) return null;
  const entry = await lstat(path);
  if (!entry.isSymbolicLink()) return findForeignLink(parent, uid);
  if (entry.uid !== 0 && entry.uid !== uid) return path;
  // `resolve` would drop a link that is followed by `..`.
  const target = await readlink(path);
  return (
    (await findForeignLink(parent, uid)) ?? findForeignLink(isAbsolute(target) ? target : parent + sep + target, uid)
  );
}
