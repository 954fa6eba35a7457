/** Tests that the cost of describing a term, or the path to an unsendable value, depends only on the output size. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeTerm } from '../../../runtime/term/describe.ts';
import { describeValue } from '../../../runtime/term/describe-value.ts';
import { BitString } from '../../../runtime/term/opaque.ts';
import { assertSendable } from '../../../runtime/term/sendable.ts';

const SIZE = 20_000_000;
const text = (): string => Buffer.alloc(SIZE, 'a\t').toString();

function assertCheap(run: () => void): void {
  const before = process.cpuUsage();
  run();
  const { user } = process.cpuUsage(before);
  assert.ok(user < 100_000, `the description took too long: ${user / 1000} ms`);
}

const LARGE: Readonly<Record<string, () => unknown>> = {
  'a bitstring': () => new BitString(new Uint8Array(SIZE), 1),
  'an error': () => Object.assign(new Error(), { message: text() }),
  'a string': text,
  'the name of a field': () => ({ [text()]: 1 }),
  'the keys of a map': () => new Map(Array.from({ length: 1_000_000 }, (_, i) => [[i], i])),
  'nested lists': () => [1, 2, 3].reduce<unknown[]>((inner) => new Array(100).fill(inner), new Array(20).fill(0)),
};

for (const [what, make] of Object.entries(LARGE)) {
  test(`describing a very large value reads only the part that is shown: ${what}`, () => {
    const value = make();
    for (const show of [describeTerm, describeValue]) assertCheap(() => assert.ok(show(value).length <= 2000));
  });
}

test('a truncated description is a prefix of the full description', () => {
  const value = [{ a: 'x'.repeat(30), b: new Set([1, [2, 'y'.repeat(20)]]) }, new Map([[[1], new Error('no\nmore')]])];
  for (const show of [describeTerm, describeValue]) {
    const whole = show(value);
    for (let most = 3; most < whole.length; most++) assert.equal(show(value, most), `${whole.slice(0, most - 3)}...`);
    assert.equal(show(value, whole.length), whole);
  }
});

test('a large integer key is not converted to decimal while a valid message is checked', () => {
  const key = 1n << 8_000_000n;
  assertCheap(() => assertSendable(new Map([[key, 1]]), 'message'));
  assert.throws(() => assertSendable(new Map([[7n, Symbol()]]), 'message'), { path: 'message.get(7n)' });
});

test('the keys of a wide object are listed once, and its description omits keys deleted later', (t) => {
  const wide = Object.fromEntries(Array.from({ length: 5000 }, (_, i) => [`k${i}`, i]));
  const ownKeys = t.mock.fn(Reflect.ownKeys);
  const value = new Proxy(wide, { ownKeys });
  for (const show of [describeTerm, describeValue, describeTerm]) assert.match(show([value]), /99, \.\.\./);
  assert.equal(ownKeys.mock.callCount(), 1);
  delete wide['k0'];
  assert.match(describeValue(value), /^\{ k1: 1,/);
});

test('describing a huge integer does not convert it to a string', (t) => {
  const { mock } = t.mock.method(BigInt.prototype, 'toString');
  for (const huge of [1n << 8_000_000n, -1n << 8_000_000n]) {
    describeValue(huge);
  }
  assert.equal(mock.callCount(), 0);
});
