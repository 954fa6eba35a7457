/** Whether the time of some work grows as its amount does. */
import assert from 'node:assert/strict';

const ROUNDS = 5;
/** Twice when linear, four times and more when quadratic. */
const RATIO_MAX = 3.5;

/** By processor time, which a busy machine does not lengthen much: the shortest of so many rounds as it takes. */
export async function assertLinear(count: number, work: (count: number) => Promise<void>): Promise<void> {
  let [once, twice] = [Infinity, Infinity];
  for (let round = 0; round < ROUNDS; round++) {
    once = Math.min(once, await timeOf(() => work(count)));
    twice = Math.min(twice, await timeOf(() => work(2 * count)));
    if (twice < RATIO_MAX * once) return;
  }
  assert.fail(`${count} take ${once} ms, twice as many ${twice} ms`);
}

/** For work that costs much besides, where twice as much would not tell: eight times when linear, up to 64 when not. */
export async function assertLinearFar(count: number, work: (count: number) => Promise<void>): Promise<void> {
  let [few, many] = [Infinity, Infinity];
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 2; i++) few = Math.min(few, await timeOf(() => work(count)));
    many = Math.min(many, await timeOf(() => work(8 * count)));
    if (many < 18 * few) return;
  }
  assert.fail(`${count} take ${few} ms, eight times as many ${many} ms`);
}

export async function timeOf(work: () => Promise<void>): Promise<number> {
  const start = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1000;
}
