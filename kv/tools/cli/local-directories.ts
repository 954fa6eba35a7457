/** The directory of the local nodes. It contains their shared cookie and one data directory per node. */
import { accessSync, constants, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { unescape } from 'node:querystring';
import { hasCode } from '../../../runtime/index.ts';
import { makeDirectory } from '../../../runtime/internal.ts';
import { assertDataDir } from '../../membership/options.ts';
import { localDirectory } from '../../node/modes/local-directory.ts';
import { inspectDataDirectory } from '../../storage/data-directory.ts';
import { userDataDirectory } from '../../storage/default-directory.ts';
import { isLocked } from '../../storage/directory-lock.ts';
import { unusable } from '../../storage/error-messages.ts';
import { CommandError } from './exit-codes.ts';

/** Returns the given directory, or the user's default. Throws `state` if there is neither. */
export function dataDirectory(given: string | undefined): string {
  try {
    assertDataDir(given);
    return given === undefined ? userDataDirectory() : resolve(given);
  } catch (error) {
    throw new CommandError('state', (error as Error).message, error);
  }
}

/** The data directory of the application in the working directory, if it is running in local mode. */
export async function findApplicationDirectory(): Promise<string | undefined> {
  // The directory of a stopped application must not hide the nodes of `quorate node`.
  const local = localDirectory(null);
  return (await isLocked(local).catch(() => false)) ? local : undefined;
}

export function nodeDirectory(directory: string, nodeName: string): string {
  return join(directory, encodeURIComponent(nodeName));
}

/** Creates the directory if it is missing. Rejects with `state_unusable`. */
export async function openDataDirectory(directory: string): Promise<void> {
  try {
    await makeDirectory(directory);
    accessSync(directory, constants.W_OK | constants.R_OK);
  } catch (error) {
    throw unusable(directory, error);
  }
}

/** The nodes that use the directory or one of its subdirectories. */
export async function nodesIn(directory: string): Promise<string[]> {
  const below = subdirectories(directory).map(async ({ node, path }) => node ?? nodeUsing(path));
  return (await Promise.all([nodeUsing(directory), ...below])).filter((name) => name !== null);
}

/** A copy of a directory names the node that runs on the original. */
async function nodeUsing(path: string): Promise<string | null> {
  const contents = await inspectDataDirectory(path).catch(() => null);
  return contents?.isRelocated === false ? contents.node : null;
}

/** A directory that cannot be read, such as lost+found, must not keep a command from finding the other nodes. */
export async function nodeIn(path: string): Promise<string | null> {
  return (await inspectDataDirectory(path).catch(() => null))?.node ?? null;
}

/**
 * Lists the subdirectories in order. `node` is set for a subdirectory that `nodeDirectory` has named. Throws
 * `state_unusable`.
 */
export function subdirectories(directory: string): { readonly path: string; readonly node: string | null }[] {
  try {
    return readdirSync(directory, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => entry.name)
      .sort()
      .map((name) => ({ path: join(directory, name), node: name.includes('%40') ? unescape(name) : null }));
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw unusable(directory, error);
  }
}
