/** In a program of its own, since it sends itself the signal. */
import assert from 'node:assert/strict';
import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { runTerminal } from '../../../../kv/tools/cli/terminal.ts';
import { until } from '../../../kit/wait.ts';

test('Ctrl-C ends an endless loop in the shell, and not the node, which listens for it too', async () => {
  let [printed, stops] = ['', 0];
  process.on('SIGINT', () => (stops += 1));
  const [input, output] = [new PassThrough(), new PassThrough().on('data', (text) => (printed += String(text)))];
  const session = { name: 'n1', bindings: {}, historyFile: '', runInside: (fn: () => void) => fn() };
  const ended = runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
  input.write("process.kill(process.pid, 'SIGINT'); for (const end = Date.now() + 20000; Date.now() < end; );\n");
  await until(() => printed.includes('interrupted'), 'the loop to be ended');
  input.write('6000 * 7\n');
  await until(() => printed.includes('42000'), 'the shell to go on');
  input.end();
  await ended;
  assert.equal(stops, 0);
});

test('Ctrl-C ends a loop that awaits what the package answers', async () => {
  let [printed, asked] = ['', 0];
  const input = new PassThrough();
  const output = Object.assign(new PassThrough(), { isTTY: true }).on('data', (text) => (printed += String(text)));
  const bindings = { Store: { get: () => nextTurn(++asked < 1e6) } };
  const session = { name: 'n1', bindings, historyFile: '', runInside: (fn: () => void) => fn() };
  const ended = runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
  input.write('while (await Store.get());\n');
  await until(() => asked > 10);
  input.write('\x03');
  await until(() => printed.includes('interrupted'), 'the loop to be left');
  const before = asked;
  input.write('await Store.get() && await Store.get() && 6000 * 7\n');
  await until(() => printed.includes('42000'), 'the shell to go on');
  assert.equal(asked, before + 2);
  input.end();
  await ended;
});

test('no history is kept where another user could put a link in its place', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-history-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const session = { name: 'n1', bindings: {}, historyFile: join(folder, 'h'), runInside: (fn: () => void) => fn() };
  for (const mode of [0o777, 0o700]) {
    chmodSync(folder, mode);
    const [input, output] = [new PassThrough(), Object.assign(new PassThrough(), { isTTY: true })];
    let shown = '';
    output.on('data', (text) => (shown += String(text)).includes('42000') && input.end());
    input.write('6000 * 7\n');
    await runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
    assert.equal(existsSync(session.historyFile), mode === 0o700);
    assert.equal(shown.includes('history is disabled'), mode !== 0o700);
  }
});
