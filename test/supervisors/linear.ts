/** Assertions that the cost of some work grows linearly with its size. */
import assert from 'node:assert/strict';

const ROUNDS = 5;
/** Doubling the size doubles the time of linear work and quadruples the time of quadratic work. */
const RATIO_MAX = 3.5;

/**
 * Compares the work at sizes `count` and `2 * count`. It measures CPU time, which depends little on the machine's load,
 * and takes the minimum over several rounds if necessary.
 */
export async function assertLinear(count: number, work: (count: number) => Promise<void>): Promise<void> {
  let [once, twice] = [Infinity, Infinity];
  for (let round = 0; round < ROUNDS; round++) {
    once = Math.min(once, await timeOf(() => work(count)));
    twice = Math.min(twice, await timeOf(() => work(2 * count)));
    if (twice < RATIO_MAX * once) return;
  }
  assert.fail(`Size ${count} took ${once} ms, but twice that size took ${twice} ms`);
}

/**
 * Compares the work at sizes `count` and `8 * count`, for work whose overhead would hide the effect of doubling. The
 * ratio is 8 for linear work and up to 64 for quadratic work.
 */
export async function assertLinear8x(count: number, work: (count: number) => Promise<void>): Promise<void> {
  let [few, many] = [Infinity, Infinity];
  for (let round = 0; round < 3; round++) {
    for (let i = 0; i < 2; i++) few = Math.min(few, await timeOf(() => work(count)));
    many = Math.min(many, await timeOf(() => work(8 * count)));
    if (many < 18 * few) return;
  }
  assert.fail(`Size ${count} took ${few} ms, but eight times that size took ${many} ms`);
}

export async function timeOf(work: () => Promise<void>): Promise<number> {
  const start = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1000;
}
