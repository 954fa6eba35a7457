/** Every feature of the README in every mode, with and without links, through a rolling deploy and a crash. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Program } from '../kit/programs.ts';
import { isSoak, unlessSoak } from '../kit/soak.ts';
import { ask, SKIPS, stop, Store } from './kit.ts';

const PLACES = [0, 1, 2];
const DEPLOYMENTS = [
  { mode: 'local', links: [] },
  { mode: 'Paxos', links: [] },
  { mode: 'Postgres', links: ['direct'] },
  { mode: 'Postgres', links: ['relay'] },
  { mode: 'Redis', links: ['direct'] },
  { mode: 'Redis', links: ['relay'] },
] as const;

for (const { mode, links } of DEPLOYMENTS) {
  const hasLinks = links[0] !== 'relay';
  // Outside the soak tier, only Postgres mode runs, through the relay.
  const skip = ((mode !== 'Postgres' || hasLinks) && unlessSoak) || SKIPS[mode];
  test(`every feature works in ${mode} mode${hasLinks ? '' : ' without links'}`, { skip }, async (t) => {
    const store = await Store.open(t, mode, hasLinks);
    const instances = await Promise.all(PLACES.map((place) => store.start(place)));
    let rounds = 0;
    const checkAt = async (place: number): Promise<void> =>
      assert.equal(await ask(instances[place] as Program, 'features'), ++rounds);
    const replace = async (place: number, signal: NodeJS.Signals): Promise<void> => {
      await stop(instances[place] as Program, signal);
      instances[place] = await store.start(place);
    };

    await checkAt(0);
    assert.deepEqual(await ask(instances[0] as Program, 'links'), links);
    for (const place of isSoak ? PLACES : [0]) await replace(place, 'SIGTERM');
    if (isSoak) for (const place of PLACES) await checkAt(place);
    await replace(2, 'SIGKILL');
    await checkAt(1);
    if (isSoak) await checkAt(2);

    const ticks = readFileSync(join(store.directory, 'ticks'), 'utf8')
      .split('\n')
      .filter((line) => line.startsWith(store.id));
    assert.ok(ticks.length > 0);
    assert.deepEqual(ticks, [...new Set(ticks)]);
  });
}
