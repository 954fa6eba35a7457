/** A node that stops just when a tick comes may have taken it, and not begin it: another one does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Schedule } from '../../kv/index.ts';
import { simulate } from '../../kv/testing/index.ts';

const EVERY_MS = 2000;
const NAMES = ['a', 'b', 'c', 'd'];

test('a rolling restart in the worst moments loses no tick, and runs none twice', () => {
  const ran = new Map(NAMES.map((name) => [name, [] as number[]]));
  const program = (): void => {
    for (const [name, ticks] of ran)
      Schedule.start(name, '*/2 * * * * *', ({ plannedAt }) => ticks.push(plannedAt.getTime()), { overlap: 'queue' });
  };
  return simulate({ nodes: 3, latencyMs: [2, 10], program }, async (cluster) => {
    for (const [round, beforeMs] of [120, 90, 60, 30, 0, -30].entries()) {
      const node = cluster.node(`n${1 + (round % 3)}`);
      await cluster.advance(2 * EVERY_MS - (cluster.now.getTime() % EVERY_MS) - beforeMs);
      await cluster.stop(node);
      await cluster.restart(node);
    }
    await cluster.advance(5 * EVERY_MS);
    for (const ticks of ran.values()) {
      const gaps = ticks.toSorted((a, b) => a - b).map((ms, i, all) => ms - (all[i - 1] ?? ms - EVERY_MS));
      assert.deepEqual(new Set(gaps), new Set([EVERY_MS]));
    }
  });
});
