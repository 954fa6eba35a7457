/**
 * How the time of each structure grows when there is twice as much in it: about 2 where it is proportional, 4 where it
 * is quadratic. It is processor time, so that others on the machine matter less.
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
  about: 'time with twice as much of something / time with it',
  figures: Object.fromEntries(names.map((name) => [`growth@${name}`, 'times'])),
  variants: Object.entries(structures).map(([name, group]) => ({ name, run: (size) => measure(size, group) })),
  passes: 1,
};
