/**
 * The cookie that local nodes share. It comes from a file or the environment, because every user of a machine can read
 * the arguments of a command. By default, the first start creates it in the data directory. That file must be readable
 * only by its owner, and must not be a link or lie behind a link that another user created.
 */
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  linkSync,
  lstatSync,
  openSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, isAbsolute, join, sep } from 'node:path';
import { hasCode, type Env } from '../../runtime/index.ts';
import { showFileError, showPath } from '../../runtime/internal.ts';
import { readVariable } from '../node/settings.ts';
import { randomId } from '../server/random-id.ts';
import { unusable } from '../storage/error-messages.ts';
import { CommandError } from './exit-codes.ts';

const COOKIE_FILE = 'cookie';
const COOKIE_BYTES = 24;

interface GivenCookie {
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
}

/** Of the arguments, else of the environment, as the library reads it; null: none is given. */
export function givenCookie(given: GivenCookie, environment: NodeJS.ProcessEnv = process.env): string | null {
  if (given.cookie !== undefined) return given.cookie;
  if (given.cookieFile !== undefined) return readGivenFile(given.cookieFile);
  try {
    return readVariable('QUORATE_COOKIE', environment);
  } catch (error) {
    const isOfFile = (environment['QUORATE_COOKIE'] ?? '') === '';
    throw isOfFile ? new CommandError('state', (error as Error).message, error) : error;
  }
}

/**
 * May be a pipe, a link, and readable by others, as secrets that are mounted into containers are; who can write it
 * decides who gets in.
 */
function readGivenFile(file: string): string {
  return readCookie(file, 0, (mode) =>
    (mode & 0o022) === 0 ? null : `others than its owner can write ${file}: chmod go-w it`,
  );
}

/** The cookie that lies in the data directory; null when there is none. */
export function keptCookie(folder: string): string | null {
  const file = join(folder, COOKIE_FILE);
  const planted = plantedLinkIn(folder);
  if (planted !== null)
    throw new CommandError(
      'state',
      `no cookie is kept behind ${showPath(planted)}, a link of another user's: give the folder itself by --data-dir`,
    );
  try {
    // a pipe in its place would hold up the opening for ever
    return readCookie(file, constants.O_NOFOLLOW | constants.O_NONBLOCK, (mode, uid) => {
      const remedy = 'give the cookie with --cookie-file, or another --data-dir';
      if (uid !== process.getuid?.()) return `${file} is another user's: ${remedy}`;
      return (mode & 0o077) === 0
        ? null
        : `others than its owner can read or write ${file}: chmod 600 it, or remove it on all nodes`;
    });
  } catch (error) {
    if (error instanceof CommandError && hasCode(error.cause, 'ENOENT')) return null;
    throw error;
  }
}

/** A link on that way that is neither this user's nor root's. */
function plantedLinkIn(way: string): string | null {
  const path = way.replace(/(?<=.)\/+$/, ''); // with a slash at its end `lstat` would follow it
  const parent = dirname(path);
  // what is not there, or goes round in circles, leads to no cookie
  if (parent === path || !existsSync(path)) return null;
  const entry = lstatSync(path);
  if (!entry.isSymbolicLink()) return plantedLinkIn(parent);
  if (entry.uid !== 0 && entry.uid !== process.getuid?.()) return path;
  // not by `resolve`, which would drop a link before `..`
  const target = readlinkSync(path);
  return plantedLinkIn(parent) ?? plantedLinkIn(isAbsolute(target) ? target : parent + sep + target);
}

/** Throws `state`, also when `refusal` gives a reason. */
function readCookie(file: string, flags: number, refusal: (mode: number, uid: number) => string | null): string {
  let text: string;
  try {
    const handle = openSync(file, constants.O_RDONLY | flags);
    try {
      const { mode, uid } = fstatSync(handle);
      const reason = refusal(mode, uid);
      if (reason !== null) throw new CommandError('state', reason);
      text = readFileSync(handle, 'utf8').trim();
    } finally {
      closeSync(handle);
    }
  } catch (error) {
    if (error instanceof CommandError) throw error;
    const found = hasCode(error, 'ELOOP') ? 'it is a link' : showFileError(error, file);
    throw new CommandError(
      'state',
      `cannot read the cookie in ${showPath(file)} (${found}): give another file by --cookie-file`,
      error,
    );
  }
  // a loss of power can leave zeros
  if (/[^\0]/.test(text)) return text;
  throw new CommandError(
    'state',
    `${file} holds no cookie: write that of the cluster there, or give another file by --cookie-file`,
  );
}

/** The cookie of the folder, made at the first start. Two first starts at once get the same one. */
export function keepCookie(folder: string, env: Env): string {
  const kept = keptCookie(folder);
  if (kept !== null) return kept;
  const file = join(folder, COOKIE_FILE);
  const beside = `${file}.${randomId(env, 8)}`;
  try {
    writeFileSync(beside, Buffer.from(env.randomBytes(COOKIE_BYTES)).toString('base64url'), {
      mode: 0o600,
      flag: 'wx',
    });
    linkSync(beside, file);
  } catch (error) {
    if (!hasCode(error, 'EEXIST')) {
      throw unusable(file, error);
    }
  } finally {
    rmSync(beside, { force: true });
  }
  return keptCookie(folder) ?? keepCookie(folder, env);
}
