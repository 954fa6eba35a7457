/** The deployment program in local mode, under the real PM2. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../kit/directories.ts';
import { isAlive } from '../kit/programs.ts';
import { until } from '../kit/wait.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { Journal, PROGRAM } from './journal.ts';
import { isSoak } from '../kit/soak.ts';

const PM2 = join(repositoryRoot, 'node_modules', 'pm2', 'bin', 'pm2');
const MANY = isSoak ? 4 : 2;

test('local mode under PM2 keeps working when it scales from one to several instances, reloads and scales back', async (t) => {
  t.after(() => pm2('kill'));
  const journal = new Journal();
  const [home, application] = [temporaryDirectory(), temporaryDirectory()];
  const [script, log] = [join(application, 'app.mjs'), join(home, 'app.log')];
  writeFileSync(join(application, 'package.json'), '{}');
  writeFileSync(script, `import ${JSON.stringify(pathToFileURL(PROGRAM))};`);
  // This file keeps PM2 from asking its server for updates.
  writeFileSync(join(home, 'touch'), '');
  const settings = { PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: 'true', QUORATE_LOCAL: 'true' };
  const env = { ...process.env, ...journal.environment, ...settings };
  const pm2 = (...args: string[]): Promise<unknown> =>
    promisify(execFile)(process.execPath, [PM2, ...args], { env, cwd: home });
  const untilWorking = async (started: number, running: number): Promise<void> => {
    await until(
      () => journal.entries('ready').length === started,
      () => readFileSync(log, 'utf8'),
    );
    const alive = (): number[] =>
      journal.entries('ready').flatMap(({ osPid }) => (isAlive(String(osPid)) ? osPid : []));
    await until(() => alive().length === running);
    await journal.untilWorking(alive());
  };

  await pm2(
    'start',
    script,
    '--name',
    'app',
    '-i',
    '1',
    '--kill-timeout',
    '30000',
    '--wait-ready',
    '--listen-timeout',
    '30000',
    '--error',
    log,
    '--merge-logs',
  );
  await untilWorking(1, 1);
  assert.ok(existsSync(join(application, '.quorate', 'hard-state')));
  await pm2('scale', 'app', String(MANY));
  await untilWorking(MANY, MANY);
  await pm2('reload', 'app');
  await untilWorking(2 * MANY, MANY);
  await pm2('scale', 'app', '1');
  await untilWorking(2 * MANY, 1);

  journal.assertCorrect();
  // The program keeps calling the singleton while its own node stops.
  assert.deepEqual(
    journal.entries('error').filter(({ value }) => value !== 'exited' && value !== 'stopped'),
    [],
  );
  // A busy test machine can stall an event loop.
  assert.deepEqual(readFileSync(log, 'utf8').match(/^\S+ (?:warn|error) (?!event_loop_).*/gm), null);
});
