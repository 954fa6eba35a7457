/** The deployment program in local mode, as workers of `node:cluster`. */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { test } from 'node:test';
import { inspectDataDirectory } from '../../kv/storage/data-directory.ts';
import { temporaryDirectory } from '../kit/directories.ts';
import { testProgram } from '../kit/package.ts';
import { startProgram } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { Journal, type JournalEntry } from './journal.ts';

const WORKERS = 4;
const KILLS = 20;

test('local mode under node:cluster survives 20 kills, including kills of the voter', async (t) => {
  // Hooks run in the order of their registration, and the directories must outlive the workers.
  t.after(async () => {
    primary.kill();
    await primary.ended();
  });
  const journal = new Journal();
  const dataDir = temporaryDirectory();
  const environment = { ...journal.environment, QUORATE_LOCAL: 'true', QUORATE_DATA_DIR: dataDir };
  const primary = startProgram(t, process.execPath, [testProgram('deployments/cluster-primary.js')], environment);
  const killed = new Set<number>();
  const workers = (): JournalEntry[] => journal.entries('ready').filter(({ osPid }) => !killed.has(osPid));
  const untilAllWork = async (): Promise<void> => {
    await until(() => workers().length === WORKERS, primary.output);
    await journal.untilWorking(workers().map(({ osPid }) => osPid));
  };

  const gapsMs: number[] = [];
  for (let kill = 0; kill < KILLS; kill++) {
    await untilAllWork();
    const voter = (await inspectDataDirectory(dataDir))?.node;
    const victim = kill % 3 === 0 ? workers().find(({ value }) => value === voter) : workers()[randomInt(WORKERS)];
    assert.ok(victim !== undefined);
    const killedAtMs = Date.now();
    process.kill(victim.osPid, 'SIGKILL');
    killed.add(victim.osPid);
    if (victim.value !== voter) continue;
    // The first increment after the kill may have been acknowledged before it.
    const second = (): JournalEntry | undefined =>
      journal.entries('increment').filter(({ atMs }) => atMs > killedAtMs)[1];
    await until(() => second() !== undefined, primary.output);
    gapsMs.push((second()?.atMs ?? NaN) - killedAtMs);
  }
  await untilAllWork();

  t.diagnostic(`Milliseconds from the kill of a voter to the second increment after it: ${gapsMs.join(', ')}`);
  journal.assertCorrect(KILLS);
  // Only a call that was in flight to a killed singleton may fail.
  assert.deepEqual(
    journal.entries('error').filter(({ value }) => value !== 'noconnection'),
    [],
  );
});
