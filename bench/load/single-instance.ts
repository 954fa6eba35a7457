/** One instance with default options in this OS process, in local mode or in Postgres mode. */
import { startQuorate, type Quorate } from '../../kv/index.ts';
import type { Samples, Size, Variant } from '../case.ts';
import { createDirectory } from './directory.ts';
import { missingPostgres, startPostgres } from './postgres.ts';

export const LOCAL = 'quorate, local';
export const ON_POSTGRES = 'quorate, on Postgres';

/** Without the URL of a database, the instance runs in local mode. */
export async function startInstance(postgres?: string): Promise<Quorate> {
  const mode = postgres === undefined ? { local: true, dataDir: createDirectory() } : { postgres };
  const quorate = await startQuorate({ ...mode, logger: false });
  await quorate.ready({ timeoutMs: 120_000 });
  return quorate;
}

/** Returns a variant for each mode. */
export function onOneInstance(measure: (size: Size) => Promise<Samples>): Variant[] {
  const run = async (size: Size, postgres?: string): Promise<Samples> => {
    const quorate = await startInstance(postgres);
    const samples = await measure(size);
    await quorate.stop();
    return samples;
  };
  return [
    { name: LOCAL, run: (size) => run(size) },
    { name: ON_POSTGRES, missing: missingPostgres, run: async (size) => run(size, await startPostgres()) },
  ];
}
