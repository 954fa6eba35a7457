/** A vote on who is a member is saved before it is given: however long that takes, the members come to agree. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlowWorld } from './kit/slow-world.ts';

for (const [nodes, saveMs] of [
  [3, 600],
  [5, 600],
  [3, 2000],
] as const) {
  test(`${nodes} nodes whose saves take ${saveMs} ms found a cluster, and one that restarts votes again`, async (t) => {
    const log: string[] = [];
    const world = new SlowWorld(1, saveMs, nodes, { clusterSize: nodes, logger: (_level, text) => log.push(text) });
    t.after(() => world.end());
    for (const site of world.sites) world.start(site);
    assert.ok((await world.untilReady(120 * saveMs)) < Infinity, 'no cluster');
    assert.equal(log.filter((line) => /saving the boot record .* takes \d+ ms/.test(line)).length, nodes);
    for (const site of world.sites.slice(0, 1)) {
      world.crash(site, true);
      world.start(site);
    }
    assert.ok((await world.untilReady(30 * saveMs)) < Infinity, 'it does not vote');
  });
}
