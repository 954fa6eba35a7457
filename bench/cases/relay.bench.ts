/** Calls to actors on another instance, through the relay in Postgres and over a direct link. */
import { actors, Cluster, startQuorate } from '../../kv/index.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { driveWarm } from '../load/drive.ts';
import { forkInstance } from '../load/instances.ts';
import { CALLERS } from '../load/levels.ts';
import { missingPostgres, startPostgres } from '../load/postgres.ts';
import { freePort } from '../load/redis.ts';
import { Tally } from '../load/tally.ts';

const ACTORS = 1000;

async function measure(size: Size, link: 'relay' | 'direct'): Promise<Samples> {
  const postgres = await startPostgres();
  // No instance dials a loopback name with the tag of another machine.
  const nameOf = async (): Promise<string> =>
    `quorate-${await freePort()}${link === 'relay' ? '-00000000_apart' : ''}@127.0.0.1`;
  await (await forkInstance(postgres, 'default', await nameOf())).hostTallies();
  const quorate = await startQuorate({ postgres, name: await nameOf(), logger: false });
  const tallies = actors('tally', Tally, { host: false });
  const { p50 } = await driveWarm(size, 1, () => tallies.get('alone').add());
  const { rate } = await driveWarm(size, CALLERS, (i) => tallies.get(`key ${i % ACTORS}`).add());
  const { links = {} } = await Cluster.status();
  if (String(Object.values(links)) !== link) throw new Error(`the calls used ${JSON.stringify(links)}`);
  await quorate.stop();
  return { 'p50@1': [p50], 'rate@64': rate };
}

export const relayCase: BenchCase = {
  name: 'relay',
  about: 'actor calls to another instance on Postgres (target: at most x 3 for one caller, at least x 0.5 for 64)',
  figures: { 'p50@1': 'us', 'rate@64': 'per_s' },
  variants: (['relay', 'direct'] as const).map((name) => ({
    name,
    missing: missingPostgres,
    run: (size) => measure(size, name),
  })),
  ratios: ['p50@1', 'rate@64'].map((figure) => ({ figure, of: 'relay', to: 'direct' })),
  passes: 2,
};
