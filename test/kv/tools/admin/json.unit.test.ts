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

test('a date keeps its offset, also on a leap day', () => {
  assert.deepEqual(parseJson('{"$date":"2028-02-29T23:30-01:00"}'), new Date(Date.UTC(2028, 2, 1, 0, 30)));
});

test('what would lose data is refused', () => {
  for (const text of [
    '{a: 1}',
    '12345678901234567890',
    '{"$date":"5 May"}',
    '{"$date":"2027-01-05T10:00"}',
    '{"$date":"2027-02-31"}',
    '{"$date":"2027-02-29T10:00:00+01:00"}',
    '{"$date":"27-01-05"}',
    '{"$bigint":""}',
    '{"$number":""}',
    '{"$number":[]}',
    '{"$undefined":false}',
    '{"$map":[[1,2],[1,3]]}',
    '{"$map":[[1,2,3]]}',
    '{"$number":"1e999"}',
    '{"$term":"bQAAAAJrMA"}',
    '{"$set":3}',
    '{"$term":"x"}',
  ])
    assert.throws(() => parseTyped(text), { code: 'badarg' }, text);
});
