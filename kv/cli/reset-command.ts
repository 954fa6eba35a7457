/** `quorate reset`: removes what stopped local nodes remember of their cluster, and says what that gives up. */
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { hasCode } from '../../runtime/index.ts';
import { readVariable } from '../node/settings.ts';
import { removeRecord } from '../schedule/register.ts';
import type { ResetCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { dataDirectory, foldersIn, nodeFolder } from './local-state.ts';
import { printLines } from './print.ts';

export async function runResetCommand(command: ResetCommand): Promise<number> {
  // who has set the variable means that node, and not those in the user's folder
  const named = command.dataDir ?? readVariable('QUORATE_DATA_DIR', process.env) ?? undefined;
  const folder = dataDirectory(named);
  // the name of a node, where its folder has that encoded
  const meant = nodeFolder(dirname(folder), basename(folder));
  if (!existsSync(folder) && existsSync(meant))
    throw new CommandError('state', `there is no ${folder}: ${resetCommandFor(meant)} forgets that node`);
  const spared: string[] = [];
  const running: string[] = [];
  let removed = 0;
  const forget = async (name: string, own: string): Promise<void> => {
    try {
      const wasKept = await hasValues(own);
      // the user's folder has the nodes of all his projects
      if (wasKept && named === undefined) return void spared.push(name);
      if (!(await removeRecord(own))) return;
      removed += 1;
      printLines([`${name} is forgotten${wasKept ? ', and its values are deleted' : ''}`]);
    } catch (error) {
      if (hasCode(error, 'state_in_use')) running.push(name);
      else throw new CommandError('state', (error as Error).message, error);
    }
  };
  // first, as it may turn out to be the folder of something else
  await forget(`the node in ${folder}`, folder);
  // who names the folder of a node means that one alone
  const isOfOne = named !== undefined && removed + running.length > 0;
  if (!isOfOne)
    await Promise.all(foldersIn(folder).flatMap(({ node, path }) => (node === null ? [] : forget(node, path))));
  if (removed > 0) {
    printLines([
      'A node that is forgotten comes back as a new one. Where a majority of the founders is, another cluster may be founded.',
    ]);
  } else if (running.length + spared.length === 0) printLines([`nothing to forget in ${folder}`]);
  // not with the folder above, which may be that of anything
  for (const { path: own } of foldersIn(folder).filter(({ node }) => isOfOne || node === null)) {
    const owner = await ownerOf(own);
    if (owner !== null) printLines([`${owner} has a folder of its own there: ${resetCommandFor(own)} forgets it`]);
  }
  const left = running.length === 0 ? [] : [`still running: ${running.sort().join(', ')}; stop them first`];
  if (spared.length > 0) {
    left.push(
      `not forgotten, for the values on disk: ${spared.sort().join(', ')}; ${resetCommandFor(nodeFolder(folder, spared[0] ?? ''))} ` +
        `deletes those of one node, ${resetCommandFor(folder)} those of all`,
    );
  }
  if (left.length > 0) throw new CommandError('state', left.join('; '));
  return EXIT_CODES.ok.code;
}
