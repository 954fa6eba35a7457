/** The tour passes, detects a failed check, and leaves no files or processes behind. */
import assert from 'node:assert/strict';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { repositoryRoot } from '../../../../scripts/repository.ts';
import { Machine } from './machine.ts';
import { unlessSoak } from '../../../kit/soak.ts';

test('the tour passes every check, exits with 0 and leaves no files behind', async (context) => {
  const machine = await Machine.create(context);
  const { status, stdout, stderr } = await machine.run([]);
  assert.equal(status, 0, stdout + stderr);
  assert.match(stdout, /All \d+ checks passed\./);
  assert.doesNotMatch(stdout, /FAILED/);
  assert.match(stdout, /\[quorum:yes\] \[cluster:2\/3\]/);
  assert.match(stdout, /n3 was killed with SIGKILL/);
  assert.deepEqual(readdirSync(machine.directory), []);
});

test('with --json each check is a line of JSON', { skip: unlessSoak }, async (context) => {
  const machine = await Machine.create(context);
  const { status, stdout } = await machine.run(['--json', '--no-repl']);
  const lines = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { event: string; passed?: boolean; failed?: number });
  assert.equal(status, 0, stdout);
  assert.ok(lines.filter(({ event, passed }) => event === 'check' && passed === true).length > 10);
  assert.equal(lines.at(-1)?.failed, 0);
});

/** Writes a script that runs the tour command with the given steps, and returns its path. */
function writeTour(directory: string, steps: readonly object[]): string {
  const url = (path: string): string => pathToFileURL(join(repositoryRoot, 'dist', path)).href;
  const program = join(directory, 'tour.mjs');
  writeFileSync(
    program,
    `import { realEnv } from '${url('runtime/env.js')}';
     import { runToExitCode } from '${url('kv/tools/cli/exit-codes.js')}';
     import { runTourCommand } from '${url('kv/tools/cli/tour-command.js')}';
     const command = { command: 'tour', json: false, repl: false };
     process.exitCode = await runToExitCode(() => runTourCommand(command, realEnv, ${JSON.stringify(steps)}));`,
  );
  return program;
}

test('a failed check is reported and gives exit code 1', async (context) => {
  const machine = await Machine.create(context);
  const steps = [
    { kind: 'say', text: 'a false promise' },
    { kind: 'start', node: 1 },
    { kind: 'check', node: 1, code: '1 + 1', expected: '2' },
    { kind: 'check', node: 1, code: '1 + 1', expected: '3', withinMs: 100 },
    { kind: 'check', node: 1, code: 'nothing.there', expected: '4' },
  ];
  const { status, stdout } = await machine.start([], writeTour(machine.directory, steps)).ended;
  assert.equal(status, 1, stdout);
  assert.match(stdout, /expected {2}3\n {6}actual {4}2 {3}FAILED/);
  assert.match(stdout, /actual {4}ReferenceError: nothing is not defined {3}FAILED/);
  assert.match(stdout, /2 of 3 checks failed\./);
  assert.deepEqual(readdirSync(machine.directory), ['tour.mjs']);
});

test('a tour without checks fails', async (context) => {
  const machine = await Machine.create(context);
  assert.equal((await machine.start([], writeTour(machine.directory, [])).ended).status, 1);
});

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  test(`a tour that is interrupted by ${signal} leaves no process and no file`, async (context) => {
    const machine = await Machine.create(context);
    const program = writeTour(machine.directory, [
      { kind: 'start', node: 1 },
      { kind: 'check', node: 1, code: 'process.pid', expected: '' },
      { kind: 'check', node: 1, code: '1', expected: 'never', withinMs: 60_000 },
    ]);
    const tour = machine.start([], program);
    const pid = Number((await tour.until(/actual {4}(\d+)/))[1]);
    assert.ok(isAlive(pid));
    tour.child.kill(signal);
    assert.equal((await tour.ended).status, 130);
    assert.ok(!isAlive(pid), 'the node must have exited');
    assert.deepEqual(readdirSync(machine.directory), ['tour.mjs']);
  });
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
