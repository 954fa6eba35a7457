/** The cookie of a command. It is best passed in a file or the environment, because all users can read arguments. */
import { unwrap } from '../../../runtime/environment.ts';
import { QuorateError } from '../../../runtime/index.ts';
import { showFileError, showPath } from '../../../runtime/internal.ts';
import { readCookieFile } from '../../node/setting-files.ts';
import { readSetting } from '../../node/settings.ts';
import { CommandError } from './exit-codes.ts';

interface GivenCookie {
  readonly cookie: string | undefined;
  readonly cookieFile: string | undefined;
}

/** Returns the cookie from the arguments or else from the environment, or null if there is none. */
export function givenCookie(given: GivenCookie, environment?: NodeJS.ProcessEnv): string | null {
  if (given.cookie !== undefined) return unwrap(given.cookie);
  if (given.cookieFile !== undefined) return unwrap(readGivenFile(given.cookieFile));
  try {
    return readSetting('cookie', environment) ?? null;
  } catch (error) {
    const isFromFile = error instanceof QuorateError && error.details['condition'] === 'variable_file_unusable';
    throw isFromFile ? new CommandError('state', error.message, error) : error;
  }
}

function readGivenFile(file: string): string {
  try {
    return readCookieFile(file);
  } catch (error) {
    const why = showFileError(error, file);
    throw new CommandError(
      'state',
      `Cannot read the cookie file ${showPath(file)} (${why}). Check --cookie-file.`,
      error,
    );
  }
}
