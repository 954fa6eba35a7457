/**
 * Writes the data of application.ts with the package that is installed in the working directory, prints the tokens and
 * waits to be killed. The argument is a JSON array with the options of each node.
 */
import { readdirSync } from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import type { Quorate, QuorateOptions } from '../../kv/index.ts';
import { OPTIONS, writeKeys, writeRest, type Package } from './application.ts';

// Leases store the host name.
os.hostname = () => 'recorder';
syncBuiltinESMExports();

const resolveFrom = `file://${process.cwd()}/`;
const quorate = createRequire(resolveFrom)('quorate') as Package;
const nodes = JSON.parse(process.argv[2] as string) as [QuorateOptions, ...QuorateOptions[]];

async function start(): Promise<Quorate> {
  const started = await Promise.all(nodes.map((own) => quorate.startQuorate({ ...OPTIONS, resolveFrom, ...own })));
  await Promise.all(started.map((node) => node.ready()));
  return started[0] as Quorate;
}

let first = await start();
await first.node.run(() => writeKeys(quorate));
// Each restart adds a log segment, and many segments cause a checkpoint. The fixture then has both kinds of file.
const [{ local, dataDir }] = nodes;
while (local === true && !readdirSync(`${dataDir}/buckets`).join().includes('checkpoint')) {
  await first.stop();
  first = await start();
  await first.node.run(() => writeKeys(quorate));
}
first.node.spawn(async (self) => {
  console.log(`tokens ${JSON.stringify(await writeRest(quorate))}`);
  await self.receive();
});
