/** Migrates and checks the data of library.ts. The arguments are the options of the node and the size, as JSON. */
import * as quorate from '../../kv/index.ts';
import { assertLibraryWhole } from './check-library.ts';
import { startLibrary, type Size } from './library.ts';

const given = process.argv.slice(2).map((text) => JSON.parse(text) as unknown);
const [options, size] = given as [quorate.QuorateOptions, Size];
const started = await quorate.startQuorate({ ...options, threads: 0 });
await started.node.run(async () => {
  const [library, sinceMs] = [startLibrary(quorate), performance.now()];
  await library.shelves.peek('deep');
  console.log(`migrated in ${Math.round(performance.now() - sinceMs)} ms`);
  await assertLibraryWhole(library, size);
});
console.log('whole');
await started.stop();
