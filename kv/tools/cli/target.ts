/** Finds the store that a command is meant for, from its arguments or else from the variables of the application. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { savedVariables } from '../../../runtime/environment.ts';
import { isTransientName, withoutUndefined } from '../../../runtime/internal.ts';
import { localDirectory } from '../../node/modes/local-directory.ts';
import { selectMode } from '../../node/modes/select.ts';
import { findSurroundings } from '../../node/modes/surroundings.ts';
import type { QuorateOptions } from '../../node/quorate-options.ts';
import { readSetting, readSettings, variablesSetFor } from '../../node/settings.ts';
import { inspectDataDirectory } from '../../storage/data-directory.ts';
import { isLocked } from '../../storage/directory-lock.ts';
import type { TargetNode } from './commands.ts';
import { givenCookie } from './cookie.ts';
import { CommandError } from './exit-codes.ts';

/** These variables describe one instance, and not its store. */
const OF_INSTANCE = /^QUORATE_(?:NAME|LISTEN)(?:_FILE)?$/;
/** These variables describe the store that `--postgres` or `--redis` replaces. */
const OF_OTHER_STORE = /^QUORATE_(?:LOCAL|PEERS|POSTGRES|REDIS|DATA_DIR|CLUSTER_SIZE|BOOTSTRAP|STORAGE)(?:_FILE)?$/;
const EXTERNAL = /^QUORATE_(?:POSTGRES|REDIS)(?:_FILE)?$/;

/** Returns the options of Postgres or Redis mode, or null for the other modes. @throws `badarg` */
export function externalOptionsOf(target: TargetNode): QuorateOptions | null {
  const { postgres, redis, namespace, name, peers, dataDir, isLocal } = target;
  const variables = [...savedVariables()].filter(([variable]) => !OF_INSTANCE.test(variable));
  // An empty variable is an error, unless another mode is named. The command must not fall back to a local store.
  const isInEnvironment =
    variablesSetFor(['postgres', 'redis']).length > 0 ||
    (variables.some(([variable]) => EXTERNAL.test(variable)) && variablesSetFor(['peers', 'local']).length === 0);
  const isNamed = (postgres ?? redis) !== undefined;
  const isOther = (name ?? peers ?? dataDir) !== undefined || isLocal;
  if (isNamed && isOther)
    throw new CommandError(
      'usage',
      '--postgres and --redis cannot be used with --name, --peers, --data-dir or --local.',
    );
  if (!isNamed && (isOther || !isInEnvironment)) {
    if (namespace !== undefined) throw new CommandError('usage', '--namespace requires --postgres or --redis.');
    return null;
  }
  const cookie = (target.cookie ?? target.cookieFile) === undefined ? undefined : givenCookie(target);
  const given = withoutUndefined({ postgres, redis, namespace, cookie }) as QuorateOptions;
  const relevant = variables.filter(([variable]) => !isNamed || !OF_OTHER_STORE.test(variable));
  const { options } = readSettings(given, Object.fromEntries(relevant));
  selectMode(options, findSurroundings(process.env));
  return options;
}

export function isLocalNamed({ isLocal, dataDir }: TargetNode): boolean {
  return isLocal || dataDir !== undefined || variablesSetFor(['local', 'dataDir']).length > 0;
}

/** The directory that local mode would use, or null if the command is meant for other nodes. */
export function localDirectoryOf({ name, peers, dataDir, isLocal }: TargetNode): string | null {
  const isOther =
    (name ?? peers) !== undefined || (dataDir === undefined && !isLocal && variablesSetFor(['peers']).length > 0);
  return isOther ? null : resolve(dataDir ?? readSetting('dataDir') ?? localDirectory(null));
}

/**
 * Resolves to the directory of an application in local mode that is not running, or to null. With `mayCreate`, the
 * directory may be new if local mode has been named.
 */
export async function stoppedDirectoryOf(target: TargetNode, mayCreate: boolean): Promise<string | null> {
  const path = localDirectoryOf(target);
  if (path === null || (await isLocked(path).catch(() => false))) return null;
  const isNamed = target.isLocal || readSetting('local') === true;
  const contents = await inspectDataDirectory(path).catch(() => null);
  if (contents === null) return mayCreate && isNamed ? path : null;
  if (!isNamed && !isTransientName(contents.node ?? '')) return null;
  // The application could not open the files that another user, such as root, creates.
  if (statSync(path).uid !== (process.getuid?.() ?? statSync(path).uid))
    throw new CommandError(
      'state',
      `${path} belongs to another user. Run the command as that user, or start the application.`,
    );
  return path;
}
