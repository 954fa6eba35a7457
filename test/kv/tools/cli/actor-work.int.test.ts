/** `quorate actors` shows and cancels the background work of a running application. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { temporaryDirectory } from '../../../kit/directories.ts';
import { until } from '../../../kit/wait.ts';
import { NodeProgram } from '../../kit/cluster-program.ts';
import type { Op } from '../dashboard/aftermath-program.ts';

const CLI = fileURLToPath(new URL('../../../../kv/tools/cli/main.js', import.meta.url));
const program = new URL('../dashboard/aftermath-program.js', import.meta.url);

test('the command lists shards, groups, running tasks and failures, and cancels a task', async (t) => {
  const dataDir = temporaryDirectory();
  const app = new NodeProgram<Op>({ local: true, dataDir, threads: 0, logger: false, leaseMs: 30_000 }, { program });
  t.after(() => app.kill());
  const actors = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [CLI, 'actors', ...args, '--data-dir', dataDir])).stdout;
  await app.started();
  for (const op of ['ready', 'export', 'mail'] as const) await app.ask(op);
  await until(async () => /4 tasks, 2 running[^]*1 message failing/.test(await actors()));
  assert.match(await actors('types'), /^export: hosted by \S+ \(256 shards\)\n {2}throttled by groupConcurrency$/m);
  assert.equal(
    await actors('groups', 'export'),
    'acme: 0 messages, 3 tasks, throttled by groupConcurrency\nzeta: 0 messages, 1 task\n',
  );
  assert.equal(await actors('waiting', 'export', 'acme/'), 'acme/1\nacme/2\nacme/3\n');
  assert.match(await actors('failing'), /^\w+ mail\("bert"\)\.deliver.*, next at \S+: the mailbox of bert is full/);
  const [, id = ''] = /^(\w+) export\("zeta\/1"\)\.run.*: \{ rows: 42 \}$/m.exec(await actors('tasks', 'export')) ?? [];
  assert.match(await actors('show', 'export', 'zeta/1'), /\(running\): run \[\], progress: \{"rows":42\}/);
  await actors('cancel', 'export', 'zeta/1', id);
  assert.doesNotMatch(await actors('tasks', 'export'), /zeta/);
});
