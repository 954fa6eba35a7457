/** A command that has not done what it was asked does not say that all went well. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { COMMAND } from '../../../kit/package.ts';
import { beforeTimer } from '../../../kit/wait.ts';
import { Machine } from './command.ts';

const ALONE = ['node', '1', '--cluster-size', '1'];

test('given code ends with a signal, whatever timers it has, and the exit code says so', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start([...ALONE, '--eval', 'new Promise(() => setInterval(console.log, 50, "works"))']);
  await node.until(/works/);
  node.kill('SIGTERM');
  assert.equal((await beforeTimer(30_000, node.ended)).status, 143);
});

test('so does a piped line, while a node that waits for the next one has done its work', async (context) => {
  const machine = await Machine.create(context);
  for (const [line, status] of Object.entries({ 'await new Promise(() => console.log("works"))': 143, '"works"': 0 })) {
    const node = machine.start(ALONE);
    await node.type(line, /works/);
    node.kill('SIGTERM');
    assert.equal((await node.ended).status, status);
  }
});

test('and a line that still waits for a quorum, which is not run', async (context) => {
  const node = (await Machine.create(context)).start(['node', '1', '--wait', '60000']);
  await node.type('console.log("works")', /node_started/);
  node.kill('SIGTERM');
  assert.equal((await node.ended).status, 143);
  assert.doesNotMatch(node.output, /works/);
});

test("after an error of an earlier line's timer nothing hangs, and no line overtakes the one that runs", async (context) => {
  const lines = ['let failing = new Promise(() => setTimeout(JSON.parse, 1, "{"))', 'await failing', '"works"', ''];
  const { status, stdout, stderr } = await (await Machine.create(context)).run(ALONE, lines.join('\n'));
  assert.deepEqual([status, stdout], [EXIT_CODES.failed.code, '']);
  assert.match(stderr, /asynchronous error: SyntaxError[^]*Aborted .await failing/);
});

test('such an error has nothing that a terminal obeys, and no line of its own', async (context) => {
  const line = String.raw`let failing = new Promise(() => setTimeout(JSON.parse, 1, "\x1b[2J\nforged"))`;
  const { stderr } = await (await Machine.create(context)).run(ALONE, `${line}\nawait failing\n`);
  assert.match(stderr, /asynchronous error: .*\\u001b\[2J\n {4}forged/);
});

test('a file as input is run, and one that cannot be read is told', async (context) => {
  const machine = await Machine.create(context);
  const line = `cd '${machine.folder}'; echo 3+4 >input; '${process.execPath}' '${COMMAND}' ${ALONE.join(' ')}`;
  const { status, stdout } = await machine.startShell(`${line} <input`).ended;
  assert.deepEqual([status, stdout], [0, '7\n']);
  assert.match((await machine.startShell(`${line} 0>input`).ended).stderr, /quorate: .*EBADF/);
});

test('a name is not dropped for the next free number', async (context) => {
  const machine = await Machine.create(context);
  assert.equal((await machine.run(['node', '_', '--name', 'web@127.0.0.1'])).status, EXIT_CODES.usage.code);
});
