/** `quorate reset` deletes the keys and the cluster membership of stopped local nodes. */
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { localDirectory } from '../../node/modes/local-directory.ts';
import { readSetting } from '../../node/settings.ts';
import {
  inspectDataDirectory,
  resetCommand,
  resetDataDirectories,
  type DirectoryContents,
} from '../../storage/data-directory.ts';
import type { ResetCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { dataDirectory, nodeDirectory, nodeIn, subdirectories } from './local-directories.ts';
import { printLines } from './print.ts';

type Selected = DirectoryContents & { readonly path: string };

export async function runResetCommand(command: ResetCommand): Promise<number> {
  const named = command.dataDir ?? readSetting('dataDir') ?? undefined;
  const local = localDirectory(null);
  const directory = dataDirectory(named ?? ((await nodeIn(local)) === null ? undefined : local));
  assertNotNodeName(directory);
  const selected = await select(directory);
  // Keys are deleted only in a named directory. The user's default has the nodes of all projects.
  if (named === undefined) assertNoData(directory, selected);
  await resetDataDirectories(selected.map(({ path }) => path));
  const lines = selected.map(({ node, path }) => `Reset ${node ?? 'the node'} in ${path}.`);
  printLines(lines.length > 0 ? lines : [`Nothing to reset in ${directory}.`]);
  for (const { path } of subdirectories(directory)) {
    const node = await nodeIn(path);
    if (node !== null) printLines([`Kept ${node} in ${path}. To reset it, run ${resetCommand(path)}.`]);
  }
  return EXIT_CODES.ok.code;
}

/** The directory itself if it belongs to a node. Otherwise, its subdirectories that are named after a node. */
async function select(directory: string): Promise<Selected[]> {
  const own = await inspect(directory);
  if (own.length > 0) return own;
  const paths = subdirectories(directory).flatMap(({ node, path }) => (node === null ? [] : path));
  return (await Promise.all(paths.map(inspect))).flat();
}

async function inspect(path: string): Promise<Selected[]> {
  const contents = await inspectDataDirectory(path);
  return contents === null ? [] : [{ ...contents, path }];
}

/** The name of a node's directory is URL-encoded, which is easy to overlook. */
function assertNotNodeName(directory: string): void {
  const encoded = nodeDirectory(dirname(directory), basename(directory));
  if (!existsSync(directory) && existsSync(encoded))
    throw new CommandError('state', `${directory} does not exist. To reset that node, run ${resetCommand(encoded)}.`);
}

function assertNoData(directory: string, selected: readonly Selected[]): void {
  const stored = selected.find(({ hasData }) => hasData);
  if (stored === undefined) return;
  const all = stored.path === directory ? '' : ` To reset all local nodes, run ${resetCommand(directory)}.`;
  throw new CommandError(
    'state',
    `Nothing was deleted, because ${stored.path} may hold keys. To reset that node, run ${resetCommand(stored.path)}.${all}`,
  );
}
