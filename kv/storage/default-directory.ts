/** The location of the data directory when `dataDir` is not set. */
import { existsSync } from 'node:fs';
import { homedir, userInfo } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { readVariable } from '../../runtime/environment.ts';
import { storageError } from './error-messages.ts';

/**
 * `$XDG_STATE_HOME/quorate`, or `~/.local/state/quorate` if that variable is unset, empty or relative.
 *
 * @throws `state_unusable` if the user has no home directory
 */
export function userDataDirectory(environment: NodeJS.ProcessEnv = process.env): string {
  const below = (given: string): string => join(isAbsolute(given) ? given : join(home(), '.local', 'state'), 'quorate');
  const [literal, given] = [environment['XDG_STATE_HOME'] ?? '', readVariable('XDG_STATE_HOME', environment)];
  // Version 0.1.0 took the variable literally, and its data stays where it is.
  return below(literal !== given && existsSync(below(literal)) ? literal : given);
}

function home(): string {
  try {
    return isAbsolute(homedir()) ? homedir() : userInfo().homedir;
  } catch (cause) {
    throw storageError('no_home_directory', {}, cause);
  }
}

/**
 * Returns the default data directory of a node: the percent-encoded node name under `$XDG_STATE_HOME/quorate`, or under
 * `~/.local/state/quorate` if that variable is unset, empty or relative. `environment` defaults to `process.env`.
 *
 * ```ts
 * const dataDir = defaultDataDir('n1@127.0.0.1');
 * ```
 *
 * @throws `state_unusable` if the home directory is needed and the user has none
 */
export function defaultDataDir(nodeName: string, environment?: NodeJS.ProcessEnv): string {
  return join(userDataDirectory(environment), encodeURIComponent(nodeName));
}
