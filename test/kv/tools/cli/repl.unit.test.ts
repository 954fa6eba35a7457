/**
 * Ctrl-C and the history file in the REPL. These tests have their own file because they send SIGINT to their own OS
 * process.
 */
import assert from 'node:assert/strict';
import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { runTerminal } from '../../../../kv/tools/cli/repl.ts';
import { until } from '../../../kit/wait.ts';

test('Ctrl-C interrupts an endless loop in the REPL without reaching the SIGINT handler of the node', async () => {
  let [printed, stops] = ['', 0];
  process.on('SIGINT', () => (stops += 1));
  const [input, output] = [new PassThrough(), new PassThrough().on('data', (text) => (printed += String(text)))];
  const session = { name: 'n1', bindings: {}, historyFile: '', runInside: (fn: () => void) => fn() };
  const ended = runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
  input.write("process.kill(process.pid, 'SIGINT'); for (const end = Date.now() + 20000; Date.now() < end; );\n");
  await until(() => printed.includes('interrupted'), 'the loop to be interrupted');
  input.write('6000 * 7\n');
  await until(() => printed.includes('42000'), 'the REPL to continue');
  input.end();
  await ended;
  assert.equal(stops, 0);
});

test('Ctrl-C interrupts a loop that awaits calls to the library', async () => {
  let [printed, asked] = ['', 0];
  const input = new PassThrough();
  const output = Object.assign(new PassThrough(), { isTTY: true }).on('data', (text) => (printed += String(text)));
  const bindings = { Store: { get: () => nextTurn(++asked < 1e6) } };
  const session = { name: 'n1', bindings, historyFile: '', runInside: (fn: () => void) => fn() };
  const ended = runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
  input.write('while (await Store.get());\n');
  await until(() => asked > 10);
  input.write('\x03');
  await until(() => printed.includes('interrupted'), 'the loop to be interrupted');
  const before = asked;
  input.write('await Store.get() && await Store.get() && 6000 * 7\n');
  await until(() => printed.includes('42000'), 'the REPL to continue');
  assert.equal(asked, before + 2);
  input.end();
  await ended;
});

test('the history is disabled in a directory where another user could replace it with a link', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-history-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const session = { name: 'n1', bindings: {}, historyFile: join(directory, 'h'), runInside: (fn: () => void) => fn() };
  for (const mode of [0o777, 0o700]) {
    chmodSync(directory, mode);
    const [input, output] = [new PassThrough(), Object.assign(new PassThrough(), { isTTY: true })];
    let shown = '';
    output.on('data', (text) => (shown += String(text)).includes('42000') && input.end());
    input.write('6000 * 7\n');
    await runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
    assert.equal(existsSync(session.historyFile), mode === 0o700);
    assert.equal(shown.includes('history is disabled'), mode !== 0o700);
  }
});
