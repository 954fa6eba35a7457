/** In a program of its own, since it sends itself the signal. */
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { Session } from '../../../kv/cli/session.ts';
import { runTerminal } from '../../../kv/cli/terminal.ts';
import { until } from '../../kit/wait.ts';

test('Ctrl-C ends an endless loop in the shell, and not the node, which listens for it too', async () => {
  let [printed, stops] = ['', 0];
  process.on('SIGINT', () => (stops += 1));
  const [input, output] = [new PassThrough(), new PassThrough().on('data', (text) => (printed += String(text)))];
  const session = { name: 'n1', bindings: {}, runInside: (fn: () => void) => fn() } as unknown as Session;
  const ended = runTerminal({ session, input, output, signal: new AbortController().signal, onShow: () => undefined });
  input.write("process.kill(process.pid, 'SIGINT'); for (const end = Date.now() + 20000; Date.now() < end; );\n");
  await until(() => printed.includes('interrupted'), 'the loop to be ended');
  input.write('6000 * 7\n');
  await until(() => printed.includes('42000'), 'the shell to go on');
  input.end();
  await ended;
  assert.equal(stops, 0);
});
