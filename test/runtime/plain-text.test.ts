import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogLimit } from '../../runtime/node/log-limit.ts';
import { plainLines, plainText } from '../../runtime/plain-text.ts';

test('characters that a terminal obeys are shown by their number, others as they are', () => {
  assert.equal(plainText('a\u001b[2J\r\nb\u0085\u2028\u202ec'), 'a\\u001b[2J\\u000d\\u000ab\\u0085\\u2028\\u202ec');
  assert.equal(plainText('größer als 5 € 👨‍👩‍👧'), 'größer als 5 € 👨‍👩‍👧');
});

test('long texts are cut, and lines after the first are indented', () => {
  assert.equal(plainText('x'.repeat(20), 5), 'xxxxx...');
  assert.match(plainLines('\n'.repeat(1e6)), /^(\n {4}){200}\.\.\.$/);
  assert.equal(plainLines('first\n2026 error forged\n    at here'), 'first\n    2026 error forged\n    at here');
});

test('the same line comes once a minute, and only so many different ones', () => {
  let now = 0;
  const limit = new LogLimit(() => now);
  assert.deepEqual([limit.admits('a'), limit.admits('a'), limit.admits('b')], [true, false, true]);
  const flood = Array.from({ length: 1000 }, (_, i) => limit.admits(`flood ${i}`)).filter(Boolean);
  assert.equal(flood.length, 48);
  now = 60_000;
  assert.equal(limit.admits('a'), true);
});
