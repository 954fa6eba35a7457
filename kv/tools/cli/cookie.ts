/** The cookie of a command. It is best passed in a file or the environment, because all users can read arguments. */
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs';
import { showFileError, showPath } from '../../../runtime/internal.ts';
import { readVariable } from '../../node/settings.ts';
import { CommandError } from './exit-codes.ts';

interface GivenCookie {
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
}

/** Returns the cookie from the arguments or else from the environment, or null if there is none. */
export function givenCookie(given: GivenCookie, environment: NodeJS.ProcessEnv = process.env): string | null {
  if (given.cookie !== undefined) return given.cookie;
  if (given.cookieFile !== undefined) return readGivenFile(given.cookieFile);
  try {
    return readVariable('QUORATE_COOKIE', environment);
  } catch (error) {
    const isFromFile = (environment['QUORATE_COOKIE'] ?? '') === '';
    throw isFromFile ? new CommandError('state', (error as Error).message, error) : error;
  }
}

/** The file may be a pipe, a link or readable by others, as mounted secrets are. It must not be writable by others. */
function readGivenFile(file: string): string {
  let text: string;
  try {
    const handle = openSync(file, 'r');
    try {
      if (process.platform !== 'win32' && (fstatSync(handle).mode & 0o022) !== 0)
        throw new CommandError('state', `The cookie file ${file} is writable by other users. Run chmod go-w on it.`);
      text = readFileSync(handle, 'utf8').trim();
    } finally {
      closeSync(handle);
    }
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(
      'state',
      `Cannot read the cookie file ${showPath(file)} (${showFileError(error, file)}). Check --cookie-file.`,
      error,
    );
  }
  // A power loss can leave a file of zeros.
  if (/[^\0]/.test(text)) return text;
  throw new CommandError(
    'state',
    `The cookie file ${file} is empty. Write the cluster's cookie to it, or pass another --cookie-file.`,
  );
}
