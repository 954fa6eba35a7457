/** Tests that untrusted strings cannot forge or flood log lines, or control a terminal. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { format } from 'node:util';
import { LocalNode } from '../../runtime/index.ts';
import { GenServer } from '../../supervisors/index.ts';
import { LogLimit } from '../../runtime/node/log-limit.ts';
import { logReports } from '../../runtime/node/logger.ts';
import { distChannel, reportOnNode } from '../../runtime/channels.ts';
import { atom } from '../../runtime/term/atom.ts';
import { plainLines, plainText } from '../../runtime/plain-text.ts';
import { LogRecorder } from '../kit/log.ts';

test('control characters are escaped, and other characters are unchanged', () => {
  assert.equal(plainText('a\u001b[2J\r\nb\u0085\u2028\u202ec'), 'a\\u001b[2J\\u000d\\u000ab\\u0085\\u2028\\u202ec');
  assert.equal(plainText('\u200f\u061c'), '\\u200f\\u061c');
  assert.equal(plainText('größer als 5 € 👨‍👩‍👧'), 'größer als 5 € 👨‍👩‍👧');
});

test('long strings are truncated, and lines after the first are indented', () => {
  assert.equal(plainText('x'.repeat(20), 5), 'xxxxx...');
  assert.match(plainLines('\n'.repeat(1e6)), /^(\n {4}){200}\.\.\.$/);
  assert.equal(plainLines('first\n2026 error forged\n    at here'), 'first\n    2026 error forged\n    at here');
});

test('a repeated log line is admitted once a minute, and the number of distinct lines is limited', () => {
  let now = 0;
  const limit = new LogLimit(() => now);
  assert.deepEqual([limit.admits('a'), limit.admits('a'), limit.admits('b')], [true, false, true]);
  const flood = Array.from({ length: 1000 }, (_, i) => limit.admits(`flood ${i}`)).filter(Boolean);
  assert.equal(flood.length, 48);
  now = 60_000;
  assert.equal(limit.admits('a'), true);
});

test('a flood of bad_cookie reports does not suppress the report that a node lost its name', (t) => {
  const log = new LogRecorder();
  t.after(logReports(atom('a@h'), 1, log.logger, () => 0));
  for (let i = 0; i < 100; i++) distChannel.publish({ node: 'a@h', peer: `n${i}@h`, code: 'bad_cookie', message: '' });
  reportOnNode('a@h', { code: 'epmd_name_taken', epmd: 'h:4369' });
  assert.deepEqual(
    log.entries.slice(50).map(({ code }) => code),
    ['epmd_name_taken'],
  );
});

test('the fields of a log line reach a console logger without control characters', async (t) => {
  let printed = '';
  const print = (...args: unknown[]): string => (printed += format(...args));
  const node = await LocalNode.start({ threads: 0, logger: { info: print, warn: print, error: print } });
  t.after(() => node.stop());
  class Idle extends GenServer<undefined> {}
  await GenServer.stop(await Idle.start(), atom('\u001b[2J\r'));
  assert.match(printed, /reason: .*\[2J/);
  assert.doesNotMatch(printed.replaceAll('\n', ''), /\p{Cc}/u);
});

test('a newline in an exit reason cannot forge a line in a crash report', async (t) => {
  const lines: string[] = [];
  const node = await LocalNode.start({ threads: 0, logger: (_level, text) => void lines.push(text) });
  t.after(() => node.stop());
  class Idle extends GenServer<undefined> {}
  for (const reason of [atom('a\nforged'), [atom('a\nforged')], 'a\nforged']) {
    await GenServer.stop(await Idle.start(), reason);
    assert.match(lines.pop() ?? '', /^.*a\\u000aforged/);
  }
});
