import assert from 'node:assert/strict';
import { test } from 'node:test';
import { asTyped, parseJson, parseTyped, toJson } from '../../../../kv/tools/admin/json.ts';
import { atom, tuple } from '../../../../runtime/index.ts';

test('a value is the same after it has been printed and read again', () => {
  const values = [
    ...['text', '', '42', 'true', ' {', 'two\nlines', '007', 42, -0, 1e300, NaN, 2n ** 70n, null, undefined],
    { at: new Date(5), seats: new Map([[1, new Set(['a'])]]), none: undefined, list: [[], {}] },
    ...[{ $date: 'not a tag' }, JSON.parse('{"__proto__":1}'), tuple(atom('ok'), 1), Buffer.from([0, 255])],
  ];
  for (const value of values) {
    assert.deepEqual(parseTyped(asTyped(value)), value);
    assert.deepEqual(parseJson(JSON.stringify(toJson(value))), value);
  }
});

test('JSON is read as editors save it', () => {
  assert.deepEqual(parseJson('\uFEFF{\r\n  "a": 1\r\n}\r\n'), { a: 1 });
});

test('what would lose data is refused', () => {
  for (const text of [
    '{a: 1}',
    '12345678901234567890',
    '{"$date":"5 May"}',
    '{"$date":"2027-01-05T10:00"}',
    '{"$set":3}',
    '{"$term":"x"}',
  ])
    assert.throws(() => parseTyped(text), { code: 'badarg' }, text);
});
