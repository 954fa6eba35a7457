/** A command that has not finished its work does not exit with 0. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXIT_CODES } from '../../../../kv/tools/cli/exit-codes.ts';
import { COMMAND } from '../../../kit/package.ts';
import { beforeTimer } from '../../../kit/wait.ts';
import { Machine } from './machine.ts';

const ALONE = ['node', '1', '--cluster-size', '1'];

test('SIGTERM interrupts --eval code that has active timers, with exit code 143', async (context) => {
  const machine = await Machine.create(context);
  const node = machine.start([...ALONE, '--eval', 'new Promise(() => setInterval(console.log, 50, "works"))']);
  await node.until(/works/);
  node.kill('SIGTERM');
  assert.equal((await beforeTimer(30_000, node.ended)).status, 143);
});

test('SIGTERM gives exit code 143 during a piped line, and 0 while the node waits for the next line', async (context) => {
  const machine = await Machine.create(context);
  for (const [line, status] of Object.entries({ 'await new Promise(() => console.log("works"))': 143, '"works"': 0 })) {
    const node = machine.start(ALONE);
    await node.type(line, /works/);
    node.kill('SIGTERM');
    assert.equal((await node.ended).status, status);
  }
});

test('SIGTERM gives exit code 143 while a piped line waits for a quorum, and the line does not run', async (context) => {
  const node = (await Machine.create(context)).start(['node', '1', '--wait', '60000']);
  await node.type('console.log("works")', /node_started/);
  node.kill('SIGTERM');
  assert.equal((await node.ended).status, 143);
  assert.doesNotMatch(node.output, /works/);
});

test('an error in the timer of an earlier line aborts the running line, and later lines do not run', async (context) => {
  const lines = ['let failing = new Promise(() => setTimeout(JSON.parse, 1, "{"))', 'await failing', '"works"', ''];
  const { status, stdout, stderr } = await (await Machine.create(context)).run(ALONE, lines.join('\n'));
  assert.deepEqual([status, stdout], [EXIT_CODES.failed.code, '']);
  assert.match(stderr, /asynchronous error: SyntaxError[^]*Aborted .await failing/);
});

test('an asynchronous error is printed with control characters escaped and further lines indented', async (context) => {
  const line = String.raw`let failing = new Promise(() => setTimeout(JSON.parse, 1, "\x1b[2J\nforged"))`;
  const { stderr } = await (await Machine.create(context)).run(ALONE, `${line}\nawait failing\n`);
  assert.match(stderr, /asynchronous error: .*\\u001b\[2J\n {4}forged/);
});

test('a file on stdin is run, and an unreadable stdin is reported', async (context) => {
  const machine = await Machine.create(context);
  const line = `cd '${machine.directory}'; echo 3+4 >input; '${process.execPath}' '${COMMAND}' ${ALONE.join(' ')}`;
  const { status, stdout } = await machine.startShell(`${line} <input`).ended;
  assert.deepEqual([status, stdout], [0, '7\n']);
  assert.match((await machine.startShell(`${line} 0>input`).ended).stderr, /quorate: .*EBADF/);
});

test('node _ together with --name is a usage error', async (context) => {
  const machine = await Machine.create(context);
  assert.equal((await machine.run(['node', '_', '--name', 'web@127.0.0.1'])).status, EXIT_CODES.usage.code);
});
