/** The CLI commands next to an application that runs in local mode. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import type { ClusterStatus } from '../../../../kv/index.ts';
import type { ClusterResponse, ListedKey, Paged } from '../../../../kv/tools/dashboard/api-types.ts';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { COMMAND } from '../../../kit/package.ts';
import { startProgram } from '../../../kit/programs.ts';
import { until } from '../../../kit/wait.ts';
import { Machine } from './machine.ts';

const APPLICATION = `
  import { cron, kv, startQuorate, withLock } from ${JSON.stringify(new URL('../../../../kv/index.js', import.meta.url))};
  const { node } = await startQuorate({ local: true });
  await kv.set('apple', 1);
  cron('cleanup', '0 6 * * *', () => {});
  await withLock('report', () => new Promise(() => console.log('running as', node.name)));
`;

test('commands find the application in its directory, and the dashboard follows its restart', async (t) => {
  const machine = await Machine.create(t);
  const [script, dataDir] = [join(machine.directory, 'app.mjs'), join(machine.directory, '.quorate')];
  writeFileSync(join(machine.directory, 'package.json'), '{}');
  writeFileSync(script, APPLICATION);
  const succeed = async (...args: string[]): Promise<string> => {
    const { status, stdout, stderr } = await machine.run(args);
    assert.equal(status, 0, stderr);
    return stdout;
  };
  const first = machine.start([], script);
  const [, name] = await first.until(/running as (\S+)\n/);

  assert.deepEqual((JSON.parse(await succeed('status', '--json')) as ClusterStatus).members, [name]);
  const elsewhere = startProgram(
    t,
    process.execPath,
    [COMMAND, 'status'],
    { QUORATE_DATA_DIR: dataDir },
    temporaryDirectory(),
  );
  assert.equal(await elsewhere.ended(), 0, elsewhere.output());
  assert.match(await succeed('locks'), /report/);
  assert.match(await succeed('schedules'), /cleanup/);
  assert.match(await succeed('lock', 'other', '--', 'echo', 'locked'), /locked/);
  await succeed('backup', join(machine.directory, 'backup'));

  const [, url = ''] = await machine.start(['observe', '--json', '--serve', '0']).until(/"url":"(http:[^"]+)"/);
  const read = async <T>(path: string): Promise<T> => (await (await fetch(`${url}data/${path}`)).json()) as T;
  assert.equal((await read<ClusterResponse>('cluster')).seenFrom, name);
  first.kill('SIGKILL');
  const second = machine.start([], script);
  const [, newName] = await second.until(/running as (\S+)\n/);
  await until(async () => (await read<ClusterResponse>('cluster')).seenFrom === newName);
  assert.equal((await read<Paged<ListedKey>>('keys')).shown.length, 1);

  second.kill('SIGKILL');
  await second.ended;
  const refused = await machine.run(['reset']);
  assert.deepEqual([refused.status, refused.stderr.includes(dataDir)], [EXIT_CODES.state.code, true]);
  await succeed('reset', '--data-dir', dataDir);
});
