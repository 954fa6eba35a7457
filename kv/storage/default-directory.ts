/** Where nodes keep what they remember. */
import { homedir, userInfo } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { storageError } from './error-messages.ts';

/**
 * `$XDG_STATE_HOME/quorate`, or `~/.local/state/quorate`; what is empty or relative counts as not set.
 *
 * @throws `state_unusable` for a user without a home
 */
export function userDataDirectory(environment: NodeJS.ProcessEnv = process.env): string {
  const given = environment['XDG_STATE_HOME'] ?? '';
  return join(isAbsolute(given) ? given : join(home(), '.local', 'state'), 'quorate');
}

function home(): string {
  try {
    return isAbsolute(homedir()) ? homedir() : userInfo().homedir;
  } catch (cause) {
    throw storageError('no_home_directory', {}, cause);
  }
}

/**
 * The folder of one node in the user's.
 *
 * ```ts
 * const folder = defaultDataDir('n1@127.0.0.1');
 * ```
 */
export function defaultDataDir(nodeName: string, environment?: NodeJS.ProcessEnv): string {
  return join(userDataDirectory(environment), encodeURIComponent(nodeName));
}
