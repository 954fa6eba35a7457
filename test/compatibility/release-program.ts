/**
 * Runs the package that is installed in the working directory. The argument is a JSON array with the options of each
 * node. For each line of its input, the program stores the line under the key `last` and prints the outcome.
 */
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';
import type { QuorateOptions } from '../../kv/index.ts';
import type { Package } from './application.ts';

const resolveFrom = `file://${process.cwd()}/`;
const { kv, startQuorate } = createRequire(resolveFrom)('quorate') as Package;
const nodes = JSON.parse(process.argv[2] as string) as QuorateOptions[];

try {
  const started = await Promise.all(nodes.map((own) => startQuorate({ ...own, resolveFrom })));
  await Promise.all(started.map((node) => node.ready({ timeoutMs: 10_000 })));
  console.log('started');
  for await (const line of createInterface({ input: process.stdin })) {
    const writing = started[0]?.node.run(() => kv.set('last', line));
    console.log(line, await writing?.then(() => 'written', String));
  }
} catch (error) {
  console.log(`refused: ${String(error)}`);
}
process.exit();
