/**
 * Writes the data of application.ts and journals.ts with the package that is installed in the working directory, prints
 * the tokens and waits to be killed. The argument is a JSON array with the options of each node.
 */
import { readdirSync } from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import type { Client } from 'pg';
import type { Quorate, QuorateOptions } from '../../kv/index.ts';
import { OPTIONS, writeKeys, writeRest, type Package } from './application.ts';
import { interruptMessages } from './interruptions.ts';
import { writeJournals, type InTransaction } from './write-journals.ts';

// Leases store the host name.
os.hostname = () => 'recorder';
syncBuiltinESMExports();
// Parked messages store the stack of their error, which would have the paths of the recording machine.
Error.stackTraceLimit = 0;
interruptMessages();

const resolveFrom = `file://${process.cwd()}/`;
const quorate = createRequire(resolveFrom)('quorate') as Package;
const nodes = JSON.parse(process.argv[2] as string) as [QuorateOptions, ...QuorateOptions[]];

async function start(): Promise<Quorate> {
  const started = await Promise.all(nodes.map((own) => quorate.startQuorate({ ...OPTIONS, resolveFrom, ...own })));
  await Promise.all(started.map((node) => node.ready()));
  return started[0] as Quorate;
}

const inTransaction: InTransaction = async (send) => {
  const [{ postgres }] = nodes;
  if (typeof postgres !== 'string') return send({});
  const pg = createRequire(resolveFrom)('pg') as { Client: typeof Client };
  const transaction = new pg.Client(postgres);
  await transaction.connect();
  await transaction.query('BEGIN');
  await send({ transaction });
  await transaction.query('COMMIT');
  await transaction.end();
};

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
  const tokens = await writeRest(quorate);
  await writeJournals(quorate, inTransaction);
  console.log(`tokens ${JSON.stringify(tokens)}`);
  await self.receive();
});
