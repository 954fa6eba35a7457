/** What a call to one actor costs when the actor has many rows. */
import { randomUUID } from 'node:crypto';
import { Actor, actors } from '../../kv/index.ts';
import type { BenchCase, Samples, Size } from '../case.ts';
import { driveWarm } from '../load/drive.ts';
import { CALLERS } from '../load/levels.ts';
import { LOCAL, ON_POSTGRES, onOneInstance } from '../load/single-instance.ts';

const [FEW_ROWS, MANY_ROWS] = [1000, 1_000_000];
const ROWS_PER_FILL = 2000;

class Table extends Actor {
  rows = this.storage<number, number>('rows');

  fill(from: number, to: number): void {
    for (let row = from; row < to; row++) this.rows.set(row, 0);
  }

  async increment(row: number): Promise<number> {
    const count = ((await this.rows.get(row)) ?? NaN) + 1;
    this.rows.set(row, count);
    return count;
  }
}

/** Every row is equally likely, which is the worst case for the page cache. */
async function measureRows(size: Size): Promise<Samples> {
  const tables = actors('table', Table);
  const rateWith = async (rows: number): Promise<readonly number[]> => {
    const table = tables.get(randomUUID());
    for (let from = 0; from < rows; from += ROWS_PER_FILL) await table.fill(from, Math.min(rows, from + ROWS_PER_FILL));
    const expected = new Uint32Array(rows);
    const load = await driveWarm(size, CALLERS, async () => {
      const row = Math.floor(Math.random() * rows);
      const calls = (expected[row] = (expected[row] as number) + 1);
      const count = await table.increment(row);
      if (count !== calls) throw new Error(`row ${row} is ${count} after ${calls} increments`);
    });
    return load.rate;
  };
  return { thousand: await rateWith(FEW_ROWS), million: await rateWith(size.of(MANY_ROWS, 2 * FEW_ROWS)) };
}

export const actorRowsCase: BenchCase = {
  name: 'actors/rows',
  about: 'calls that read and write one random row of an actor, 64 at a time, with a million rows and a thousand',
  figures: { million: 'per_s', thousand: 'per_s' },
  variants: onOneInstance(measureRows),
  ratios: [LOCAL, ON_POSTGRES].map((of) => ({ figure: 'million', of, to: of, toFigure: 'thousand' })),
  passes: 1,
};
