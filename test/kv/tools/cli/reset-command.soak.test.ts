/** `quorate reset`, which deletes the state in data directories. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { nodeDirectory } from '../../../../kv/tools/cli/local-directories.ts';
import { inspectDataDirectory } from '../../../../kv/storage/data-directory.ts';
import { COMMAND } from '../../../kit/package.ts';
import { Machine } from './machine.ts';

const defaultDirectory = ({ directory }: Machine): string => join(directory, 'state', 'quorate');
const directoryOf = (parent: string, number: number): string => nodeDirectory(parent, `n${number}@127.0.0.1`);
const hasState = async (path: string): Promise<boolean> => (await inspectDataDirectory(path)) !== null;

/** Leaves the state of a node that has not joined a cluster, so it has no keys. */
async function runUnjoined(machine: Machine, number: number, ...more: string[]): Promise<void> {
  const { status, stderr } = await machine.run(['node', String(number), '--eval', '1', '--wait', '0', ...more]);
  assert.equal(status, 0, stderr);
}

test('reset deletes nothing while one of the selected nodes runs', async (context) => {
  const machine = await Machine.create(context);
  const { directory } = machine;
  const reset = ['reset', '--data-dir', directory];
  const remaining = (): Promise<boolean[]> => Promise.all([1, 2].map((n) => hasState(directoryOf(directory, n))));
  assert.equal((await machine.run(reset)).status, 0, 'an empty directory is not an error');
  await runUnjoined(machine, 1, '--data-dir', directory);
  const running = machine.start(['node', '2', '--data-dir', directory, '--no-repl']);
  await running.until(/node_started/);

  const refused = await machine.run(reset);
  assert.equal(refused.status, EXIT_CODES.nameTaken.code);
  assert.ok(refused.stderr.includes(directoryOf(directory, 2)), refused.stderr);
  assert.deepEqual(await remaining(), [true, true]);

  running.kill('SIGTERM');
  await running.ended;
  assert.equal((await machine.run(reset)).status, 0);
  assert.deepEqual(await remaining(), [false, false]);
});

test('reset deletes keys only in a directory that is named, and leaves other files there', async (context) => {
  const machine = await Machine.create(context);
  const [stored, unjoined] = [directoryOf(defaultDirectory(machine), 1), directoryOf(defaultDirectory(machine), 2)];
  await runUnjoined(machine, 2);
  await machine.run(['node', '1', '--cluster-size', '1', '--eval', 'put(1, "kept")']);
  const refused = await machine.run(['reset']);
  assert.equal(refused.status, EXIT_CODES.state.code);
  assert.ok(refused.stderr.includes(`quorate reset --data-dir ${stored}`), refused.stderr);
  assert.deepEqual([await hasState(stored), await hasState(unjoined)], [true, true]);

  writeFileSync(join(stored, 'hard-state'), 'damaged');
  writeFileSync(join(stored, 'buckets', 'cat.jpg'), '');
  const byVariable = `QUORATE_DATA_DIR='${stored}' '${process.execPath}' '${COMMAND}' reset`;
  assert.equal((await machine.startShell(byVariable).ended).status, 0);
  assert.deepEqual(readdirSync(join(stored, 'buckets')), ['cat.jpg']);
  assert.deepEqual([await hasState(stored), await hasState(unjoined)], [false, true]);

  mkdirSync(join(defaultDirectory(machine), '100%@'));
  assert.equal((await machine.run(['reset'])).status, 0);
  assert.equal(await hasState(unjoined), false);
});

test('reset prints the command for a data directory that it was not asked to delete', async (context) => {
  const machine = await Machine.create(context);
  const { directory } = machine;
  await runUnjoined(machine, 1, '--data-dir', directory);
  const unencoded = await machine.run(['reset', '--data-dir', join(directory, 'n1@127.0.0.1')]);
  assert.equal(unencoded.status, EXIT_CODES.state.code);
  assert.ok(unencoded.stderr.includes(`quorate reset --data-dir ${directoryOf(directory, 1)}`), unencoded.stderr);

  const renamed = join(directory, 'first');
  renameSync(directoryOf(directory, 1), renamed);
  const { stdout } = await machine.run(['reset', '--data-dir', directory]);
  assert.ok(stdout.includes(`quorate reset --data-dir ${renamed}`), stdout);
  assert.equal(await hasState(renamed), true);
});
