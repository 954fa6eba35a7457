/**
 * Measures how the time of each workload grows when its size doubles. The factor is about 2 for linear growth and 4 for
 * quadratic growth. It uses CPU time, which depends less on other load on the machine.
 */
import { LocalNode } from '../../runtime/index.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { collectGarbage } from '../measure.ts';
import { structures, type Structure } from './structures.ts';

const ROUNDS = 3;

async function measure(size: Size, group: Readonly<Record<string, Structure>>): Promise<Samples> {
  const node = await LocalNode.start({ threads: 0, logger: false });
  const samples: Record<string, number[]> = {};
  for (const [name, { n, run }] of Object.entries(group)) {
    const count = size.of(n, 10);
    const timeOf = async (many: number): Promise<number> => {
      collectGarbage();
      return node.run(async (self) => {
        const before = process.cpuUsage();
        await run(self, many);
        const { user, system } = process.cpuUsage(before);
        return user + system;
      });
    };
    await timeOf(count);
    const growth: number[] = [];
    for (let round = 0; round < size.of(ROUNDS, 1); round++) {
      const once = await timeOf(count);
      growth.push((await timeOf(2 * count)) / once);
    }
    samples[`growth@${name}`] = growth;
  }
  await node.stop();
  return samples;
}

const names = Object.values(structures).flatMap((group) => Object.keys(group));

export const scalingCase: BenchCase = {
  name: 'scaling',
  about: 'growth of CPU time when the size of a workload doubles',
  figures: Object.fromEntries(names.map((name) => [`growth@${name}`, 'times'])),
  variants: Object.entries(structures).map(([name, group]) => ({ name, run: (size) => measure(size, group) })),
  passes: 1,
};
