/** Tests that encoding, decoding, copying and comparing terms agree with each other. */
import fc from 'fast-check';
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { canonicalKey, decodeCanonicalKey } from '../../../runtime/codec/canonical.ts';
import { decodeTerm, encodeTerm } from '../../../runtime/codec/terms.ts';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { TermWriter } from '../../../runtime/codec/term-writer.ts';
import { hasCode } from '../../../runtime/errors.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { copyTerm } from '../../../runtime/term/copy.ts';
import { describeTerm } from '../../../runtime/term/describe.ts';
import { equalTerms } from '../../../runtime/term/equal.ts';
import { termKey } from '../../../runtime/term/map-keys.ts';
import { BitString, ExportFun, float, Float, ImproperList, struct } from '../../../runtime/term/opaque.ts';
import type { Pid } from '../../../runtime/term/pid.ts';
import { makePid } from '../../../runtime/term/pid.ts';
import { Tuple, tuple } from '../../../runtime/term/tuple.ts';
import { nameAtom } from '../../../runtime/term/atom.ts';
import { anyTerm } from '../../kit/arbitrary-terms.ts';
import { times } from '../../kit/soak.ts';

const keep = { keepFloats: true };

/**
 * Node.js 20.12 reports equal Sets as different if they share an object, such as an atom. The fallback compares bytes.
 */
const assertSame: (actual: unknown, expected: unknown) => void = isDeepStrictEqual(
  new Set([keep, {}]),
  new Set([keep, {}]),
)
  ? assert.deepStrictEqual
  : (actual, expected) => assert.deepStrictEqual(encodeTerm(actual), encodeTerm(expected));

test('any term survives encoding and decoding', () => {
  fc.assert(
    fc.property(anyTerm, (value) => {
      assertSame(decodeTerm(encodeTerm(value), keep), value);
    }),
    { numRuns: times(600) },
  );
});

test('a local copy of any term equals the result of encoding and decoding it', () => {
  fc.assert(
    fc.property(anyTerm, (value) => {
      assertSame(copyTerm(value), decodeTerm(encodeTerm(value), keep));
    }),
    { numRuns: times(400) },
  );
});

test('equality, term keys and canonical keys agree with each other for any two terms', () => {
  fc.assert(
    fc.property(anyTerm, anyTerm, (a, b) => {
      const copy = decodeTerm(encodeTerm(a), keep);
      assert.ok(equalTerms(a, copy));
      assert.equal(termKey(a), termKey(copy));
      assert.equal(canonicalKey(a), canonicalKey(copy));
      assert.equal(equalTerms(a, b), canonicalKey(a) === canonicalKey(b));
      assert.equal(termKey(a) === termKey(b), canonicalKey(a) === canonicalKey(b));
    }),
    { numRuns: times(300) },
  );
});

test('a canonical key decodes to an equal term', () => {
  fc.assert(
    fc.property(anyTerm, (value) => {
      assert.ok(equalTerms(decodeCanonicalKey(canonicalKey(value), keep), value));
    }),
    { numRuns: 200 },
  );
});

test('two values share a canonical key exactly when they are the same term on a BEAM node', () => {
  const same: [unknown, unknown][] = [
    [1, 1n],
    ['abc', Buffer.from('abc')],
    [
      { a: 1, b: 2 },
      { b: 2, a: 1 },
    ],
    [new Set([1, 2]), new Set([2, 1])],
    [null, atom('nil')],
    [makePid(nameAtom('a@b'), 1, 0, 5), makePid(nameAtom('a@b'), 1, 0, 5)],
  ];
  for (const [a, b] of same) {
    assert.equal(canonicalKey(a), canonicalKey(b));
    assert.ok(equalTerms(a, b));
  }
  const different: [unknown, unknown][] = [
    [1, float(1)],
    [tuple(1), [1]],
    [{ a: 1 }, struct({ a: 1 })],
    ['a', atom('a')],
    [0, -0],
    ['\ud800', '\ufffd'],
  ];
  for (const [a, b] of different) {
    assert.notEqual(canonicalKey(a), canonicalKey(b));
    assert.ok(!equalTerms(a, b));
  }
});

test('encoding and copying reject an unsendable value with the same path', () => {
  class Socket {}
  const cyclic: Record<string, unknown> = { list: [1] };
  (cyclic['list'] as unknown[]).push(cyclic);
  const wideCycle: unknown[] = Array.from({ length: 1000 }, (_, i) => i);
  wideCycle.push(wideCycle);
  let deep: unknown = [];
  for (let i = 0; i < 1200; i++) deep = [deep];
  const cases: [unknown, string][] = [
    [() => 1, 'message'],
    [{ users: [0, { socket: new Socket() }] }, 'message.users[1].socket'],
    [tuple(Symbol('x')), 'message[0]'],
    [cyclic, 'message.list[1]'],
    [wideCycle, 'message[1000]'],
    [new Map([['k', { 'a-b': () => 1 }]]), 'message.get("k")["a-b"]'],
    [
      new Map<unknown, unknown>([
        [1, 'a'],
        [1n, 'b'],
      ]),
      'message',
    ],
    [
      {
        m: new Map<unknown, unknown>([
          ['a', 1],
          [Buffer.from('a'), 2],
        ]),
      },
      'message.m',
    ],
    [
      new Map([
        [[1], 1],
        [[1], 2],
      ]),
      'message',
    ],
    [new Set([Promise.resolve()]), 'message.values()[0]'],
    [new ImproperList([1], () => 1), 'message.tail'],
    [struct({ ['x'.repeat(256)]: 1 }), `message.${'x'.repeat(256)}`],
    [[new BitString(new Uint8Array(0), 3)], 'message[0]'],
    [deep, `message${'[0]'.repeat(1100)}`],
  ];
  for (const [value, path] of cases) {
    const expected = { code: 'not_sendable', path };
    const writer = new TermWriter();
    writer.u32(7);
    assert.throws(() => writer.term(value), expected, path);
    assert.equal(writer.position, 4);
    assert.throws(() => copyTerm(value), expected, path);
  }
});

test('any kind of value that is nested up to the send limit can be received and forwarded', () => {
  const wraps: [number, (inner: unknown) => unknown][] = [
    [1, (inner) => [inner]],
    [1, (inner) => tuple(inner)],
    [1, (inner) => ({ inner })],
    [1, (inner) => struct({ inner })],
    [1, (inner) => new Map([[1, inner]])],
    [1, (inner) => new ImproperList([1], tuple(inner)).tail],
    [2, (inner) => tuple(atom('$js'), inner)],
    [2, (inner) => new Set([inner])],
    [2, (inner) => new Map([['inner', inner]])],
    [2, (inner) => new Error('x', { cause: inner })],
  ];
  const leaves = [1, NaN, 'text', '\ud800', new Date(0), /x/, new Uint16Array(1), Buffer.of(255), undefined];
  for (const [levels, wrap] of wraps) {
    for (const leaf of leaves) {
      let value: unknown = leaf;
      for (let i = 0; i < 1100 / levels; i++) value = wrap(value);
      const bytes = encodeTerm(value);
      const received = decodeTerm(bytes);
      assert.deepEqual(encodeTerm(received), bytes);
      assert.deepEqual(encodeTerm(copyTerm(received)), bytes);
      for (const send of [encodeTerm, copyTerm]) assert.throws(() => send(wrap(value)), { code: 'not_sendable' });
    }
  }
});

test('a deeply nested term from a peer is either rejected or can be forwarded', () => {
  const levels: Readonly<Record<string, [string, string]>> = {
    lists: ['6c00000001', '6a'],
    tuples: ['6801', ''],
    maps: ['74000000016101', ''],
    'tails of lists': ['6c0000000161016801', ''],
    'tuples that start with $js': ['68027703246a73', ''],
    'malformed $js dates': ['68037703246a73770464617465', ''],
    'malformed $js sets': ['68037703246a737703736574', ''],
    'escaped $js tuples': ['68037703246a7377057475706c6568027703246a73', ''],
    'keys of maps': ['7400000001', '6101'],
  };
  for (const [name, [before, after]] of Object.entries(levels)) {
    let arrived = 0;
    for (let depth = 1; depth <= 1101; depth += depth < 30 || depth > 1090 ? 1 : 10) {
      const bytes = Buffer.from(`83${before.repeat(depth)}6101${after.repeat(depth)}`, 'hex');
      let value: unknown;
      try {
        value = decodeTerm(bytes);
      } catch (error) {
        assert.ok(hasCode(error, 'bad_frame'), String(error));
        break;
      }
      arrived = depth;
      assert.doesNotThrow(() => [decodeTerm(encodeTerm(value)), encodeTerm(copyTerm(value))], `${name}, ${depth} deep`);
    }
    assert.ok(arrived >= 60 && arrived <= 1100, `${name}: ${arrived}`);
  }
});

test('an error keeps its name, message, stack, cause and plain data fields', () => {
  class MyError extends Error {
    override readonly name = 'MyError';
    readonly code = 'my_code';
    readonly errno = -111;
    readonly errors = [new TypeError('one of them')];
    readonly details = { pid: atom('a'), list: [1n] };
    readonly request = { socket: new WeakMap() };
    readonly itself = { error: this as unknown, retry: () => 1 };
  }
  const error = new MyError('went wrong', { cause: new RangeError('inner') });
  for (const back of [decodeTerm(encodeTerm(error)), copyTerm(error)] as (MyError & { cause: Error })[]) {
    assert.ok(back instanceof Error);
    assert.deepEqual(
      [back.name, back.message, back.stack, back.code],
      ['MyError', 'went wrong', error.stack, 'my_code'],
    );
    assert.ok(back.cause instanceof RangeError);
    assert.equal(back.cause.message, 'inner');
    assert.deepEqual(Object.keys(back).toSorted(), ['code', 'details', 'errno', 'errors']);
    assert.deepEqual([back.errno, back.details], [-111, error.details]);
    assert.ok(back.errors[0] instanceof TypeError);
  }
});

test('an instance of a Tuple subclass arrives as a plain tuple', () => {
  class Down extends Tuple {}
  const down = new Down();
  down.push(atom('DOWN'), 1);
  for (const back of [decodeTerm(encodeTerm(down)), copyTerm(down)]) {
    assert.equal(Object.getPrototypeOf(back), Tuple.prototype);
    assert.deepStrictEqual(back, tuple(atom('DOWN'), 1));
  }
});

test('a key named __proto__ is a property and not a prototype', () => {
  const value = JSON.parse('{"__proto__": {"isAdmin": true}, "constructor": 1}') as object;
  for (const back of [decodeTerm(encodeTerm(value)), copyTerm(value)] as Record<string, unknown>[]) {
    assert.equal(Object.getPrototypeOf(back), Object.prototype);
    assert.deepEqual(Object.keys(back), ['__proto__', 'constructor']);
    assert.equal(back['isAdmin'], undefined);
  }
});

test('a copy shares no mutable data with the original', () => {
  const value = { list: [{ a: 1 }], bytes: Buffer.from([1]), map: new Map([[1, [1]]]), date: new Date(5) };
  const copy = copyTerm(value) as typeof value;
  value.list.push({ a: 2 });
  (value.list[0] as { a: number }).a = 9;
  value.bytes[0] = 9;
  value.map.get(1)?.push(2);
  value.date.setTime(9);
  const expected = { list: [{ a: 1 }], bytes: Buffer.from([1]), map: new Map([[1, [1]]]), date: new Date(5) };
  assert.deepStrictEqual(copy, expected);
});

test('integral floats are decoded as numbers unless keepFloats is set', () => {
  const bytes = encodeTerm([float(1), float(1.5)]);
  assert.deepStrictEqual(decodeTerm(bytes), [1, 1.5]);
  assert.deepStrictEqual(decodeTerm(bytes, keep), [new Float(1), 1.5]);
});

test('an invalid date stays an invalid date', () => {
  for (const back of [decodeTerm(encodeTerm(new Date(NaN))), copyTerm(new Date(NaN))]) {
    assert.ok(back instanceof Date && Number.isNaN(back.getTime()));
  }
});

test('the pid option of the decoder can replace a decoded pid', () => {
  const known = makePid(nameAtom('a@b'), 1, 0, 5);
  const back = decodeTerm(encodeTerm([makePid(nameAtom('a@b'), 1, 0, 5)]), { pid: (p) => (p.id === 5 ? known : p) });
  assert.equal((back as Pid[])[0], known);
});

test('several terms can be written to and read from one buffer', () => {
  const writer = new TermWriter(1);
  writer.term(tuple(1, 'a'));
  writer.term('x'.repeat(5000));
  const first = writer.take();
  writer.term([2]);
  const reader = new TermReader(first);
  assert.deepStrictEqual(reader.term(), tuple(1, 'a'));
  assert.equal(reader.term(), 'x'.repeat(5000));
  assert.equal(reader.position, first.length);
  assert.deepStrictEqual(new TermReader(writer.take()).term(), [2]);
});

test('a description is one line of Erlang notation, for any value', () => {
  const fun = new ExportFun(nameAtom('lists'), nameAtom('map'), 2);
  assert.equal(
    describeTerm(tuple(atom('ok'), { a: [1, 2.5, float(1)] }, atom('Odd name'), null, fun, new Uint8Array([1, 2]))),
    `{ok, #{<<"a">> => [1, 2.5, 1.0]}, 'Odd name', nil, fun lists:map/2, <<1, 2>>}`,
  );
  assert.equal(describeTerm(new BitString(new Uint8Array([255, 0b1010_0000]), 3)), '<<255, 5:3>>');
  const cycle: unknown[] = [() => 1];
  cycle.push(cycle);
  assert.match(describeTerm(cycle), /^\[<function >, \[.*\.\.\..*\]$/);
  assert.equal(describeTerm('x'.repeat(100), 10), '<<"xxxx...');
  fc.assert(
    fc.property(anyTerm, (value) => assert.ok(!describeTerm(value).includes('\n'))),
    { numRuns: 200 },
  );
});
