/**
 * The default entry module of worker threads. Piscina tries `require` first, which can create a second copy of a module
 * (see own-copy.ts). This file loads the library lazily so that only this small file is duplicated.
 */
import { importModule, inApplicationCopy, type CopyChoice } from './own-copy.ts';
import type * as threadEntry from './thread-entry.ts';

const run: (task: CopyChoice) => Promise<unknown> = inApplicationCopy(async (task) => {
  const { href } = new URL('./thread-entry.js', import.meta.url);
  const { createThreadEntry } = (await importModule(href)) as typeof threadEntry;
  return createThreadEntry()(task as threadEntry.EntryTask);
});
export default run;
