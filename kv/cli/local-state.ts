/**
 * What local nodes keep on this machine: one folder, in it the cookie that they share (cookie.ts), and a folder for
 * each node's boot record.
 */
import { accessSync, constants, readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { unescape } from 'node:querystring';
import { hasCode } from '../../runtime/index.ts';
import { makeFolder } from '../../runtime/internal.ts';
import { assertDataDir } from '../membership/options.ts';
import { userDataDirectory } from '../storage/default-directory.ts';
import { CommandError } from './exit-codes.ts';

/** The folder of all local nodes: the given one, or the user's. Throws `state` when there is none. */
export function dataDirectory(given: string | undefined): string {
  try {
    assertDataDir(given);
    return given === undefined ? userDataDirectory() : resolve(given);
  } catch (error) {
    throw new CommandError('state', (error as Error).message, error);
  }
}

export function nodeFolder(folder: string, nodeName: string): string {
  return join(folder, encodeURIComponent(nodeName));
}

/** Why, and what helps. With another folder a node that has run would be a new one, and might found a cluster. */
export function explainFolder(error: unknown): string {
  const remedy = remedyOf(error, 'read and write');
  return `(${(error as Error).message}): ${remedy}a node that has nothing there yet can be given another --data-dir`;
}

/** Makes the folder when it is missing. Rejects with `state` when it cannot be used. */
export async function openDataDirectory(folder: string): Promise<void> {
  try {
    await makeFolder(folder);
    accessSync(folder, constants.W_OK | constants.R_OK);
  } catch (error) {
    throw new CommandError('state', `cannot use ${folder} for state ${explainFolder(error)}`, error);
  }
}

/** Whose folder it is, and whose those in it are, whatever they are called. */
export async function nodesIn(folder: string): Promise<string[]> {
  const below = foldersIn(folder).map(async ({ node, path }) => node ?? ownerOf(path));
  return (await Promise.all([ownerOf(folder), ...below])).filter((name) => name !== null);
}

/** `node`: the one that it is named after, as `nodeFolder` does it. */
export function foldersIn(folder: string): { readonly path: string; readonly node: string | null }[] {
  try {
    return readdirSync(folder, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map((entry) => entry.name)
      .sort()
      .map((name) => ({ path: join(folder, name), node: name.includes('%40') ? unescape(name) : null }));
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw new CommandError('state', `cannot read ${folder} ${explainFolder(error)}`, error);
  }
}
