/** Tests that decoding untrusted input takes linear time and bounded memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeKey, encodeValue } from '../../../kv/key.ts';
import { encodeSignal, readControl, readRemoteSignal } from '../../../runtime/codec/control.ts';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { decodeTerm, encodeTerm } from '../../../runtime/codec/terms.ts';
import { hasCode, WireError } from '../../../runtime/errors.ts';
import { atom } from '../../../runtime/term/atom.ts';
import { ExportFun } from '../../../runtime/term/opaque.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { copyTerm } from '../../../runtime/term/copy.ts';
import { describeTerm } from '../../../runtime/term/describe.ts';
import { KEY_DEPTH_MAX } from '../../../runtime/term/map-keys.ts';
import { isTuple, tuple } from '../../../runtime/term/tuple.ts';
import { cpuTimeOf } from '../../kit/cpu-time.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { errorWith } from '../../kit/errors.ts';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const size32 = (size: number): Buffer => hex(size.toString(16).padStart(8, '0'));
const isBad = (error: unknown): boolean => hasCode(error, 'bad_frame');

/** Asserts that 16 times the input takes less than 64 times as long. Linear growth gives 16, and quadratic 256. */
function assertLinear(t: { diagnostic(text: string): void }, sizes: number, run: (size: number) => () => void): void {
  const [small, large] = [cpuTimeOf(run(sizes)), cpuTimeOf(run(16 * sizes))];
  t.diagnostic(`${small.toFixed(1)} ms and ${large.toFixed(1)} ms`);
  assert.ok(large < 64 * small + 20, `size ${sizes} took ${small} ms, and 16 times that size took ${large} ms`);
}

/** Encodes a map whose only key is `key`. */
const keyed = (key: Buffer): Buffer => Buffer.concat([hex('83 74 00000001'), key, hex('61 01')]);
const integer = (bytes: number): Buffer =>
  Buffer.concat([hex('6f'), size32(bytes), hex('00'), Buffer.alloc(bytes, 0x77)]);

test('a large integer is decoded as a key, and described, in linear time', (t) => {
  assertLinear(t, 200_000, (size) => {
    const bytes = keyed(integer(size));
    return () => void decodeTerm(bytes);
  });
  assertLinear(t, 200_000, (size) => {
    const value = decodeTerm(Buffer.concat([hex('83'), integer(size)]));
    return () => void describeTerm(value);
  });
});

test('map keys nested in map keys are decoded or rejected in linear time', (t) => {
  assertLinear(t, 100_000, (size) => {
    let key = Buffer.concat([hex('6d'), size32(size), Buffer.alloc(size, 0x61)]);
    for (let i = 0; i < 14; i++) key = Buffer.concat([hex('74 00000001 68 01'), key, hex('61 01')]);
    const bytes = keyed(key);
    return () => {
      try {
        decodeTerm(bytes);
      } catch (error) {
        assert.ok(isBad(error));
      }
    };
  });
});

const form = (term: unknown): Buffer => Buffer.from(encodeTerm(term).subarray(1));
const SMALL_ON_THE_WIRE: readonly Buffer[] = [
  // A bitstring, a byte list, the legacy forms of a reference, a pid and a port, and an external fun.
  ...[
    '4d000000010761',
    '6b000161',
    '657700ffffffff01',
    '6777000000000100000001 01',
    '667700ffffffff01',
    '71770077006101',
  ].map(hex),
  ...[
    1,
    1.5,
    2n ** 70n,
    'text',
    'x'.repeat(15),
    'x'.repeat(23),
    [],
    [1],
    tuple(),
    tuple(1),
    {},
    { a: 1 },
    { 16: 1 },
    { 1023: 1 },
  ].map(form),
  ...[new Uint8Array(1), new Float64Array(1), new Date(0), new Set(), new Set([1]), new Map(), new Map([[1, 1]])].map(
    form,
  ),
  ...[{}, { 1023: 1 }].map((own) => form(Object.assign(new Error(), { stack: '' }, own))),
];

test('no kind of term uses much more memory than the decoder charges, and the memory budget is enforced', () => {
  const items = 40_000;
  const kept: unknown[] = [];
  for (const one of SMALL_ON_THE_WIRE) {
    const bytes = Buffer.concat([hex('6c'), size32(items), Buffer.alloc(items * one.length, one), hex('6a')]);
    const reader = new TermReader(bytes);
    const [left, before] = [reader.memoryLeft, retainedHeap()];
    kept.push(reader.term());
    const [spent, usedBytes] = [left - reader.memoryLeft, retainedHeap() - before];
    assert.ok(
      usedBytes < 2 * (spent + bytes.length),
      `${one.toString('hex')}: ${usedBytes / items} bytes for ${spent / items}`,
    );
    const underBudget = new TermReader(bytes);
    underBudget.memoryLeft = spent - 1;
    assert.throws(() => underBudget.term(), isBad);
  }
  assert.ok(new TermReader(hex('6a')).memoryLeft < 2 ** 24 * 40, 'a frame of 16 MiB of empty lists');
});

test('a forwarded term is charged no more memory than when it was received', () => {
  const countOf = (bytes: Uint8Array): { term: unknown; spent: number } => {
    const reader = new TermReader(bytes);
    const left = reader.memoryLeft;
    return { term: reader.term(), spent: left - reader.memoryLeft };
  };
  for (const one of [...SMALL_ON_THE_WIRE, Buffer.concat([hex('6b 1000'), Buffer.alloc(0x1000)])]) {
    const { term, spent } = countOf(one);
    assert.ok(countOf(form(term)).spent <= spent, one.toString('hex', 0, 20));
  }
});

test('a message and its trace context share one memory budget', () => {
  const [from, large] = [new Pid(atom('far@h'), 1, 0, 4), Array.from({ length: 1000 }, () => [])];
  const { control, payload } = encodeSignal({ kind: 'send', from, to: from, message: large, context: large });
  const [first, second] = [control, payload as Uint8Array].map((bytes) => new TermReader(bytes)) as [
    TermReader,
    TermReader,
  ];
  const all = first.memoryLeft;
  readRemoteSignal(readControl(first), second);
  assert.equal(all - second.memoryLeft > 1.9 * (all - first.memoryLeft), true);
});

test('a map with millions of keys is rejected before its first key is decoded', () => {
  assert.throws(
    () => decodeTerm(Buffer.concat([hex('83 74'), size32(3e6), Buffer.alloc(6e6)])),
    errorWith('bad_frame', { problem: /too much memory or time/ }),
  );
});

test('objects with numeric keys are stored sparsely, both when decoded and when copied', () => {
  const items = 10_000;
  const one = hex('74 00000001 6d 00000004 31303233 61 01');
  const bytes = Buffer.concat([hex('83 6c'), size32(items), Buffer.alloc(items * one.length, one), hex('6a')]);
  const before = process.memoryUsage().heapUsed;
  const sent = decodeTerm(bytes) as Record<string, unknown>[];
  const usedBytes = process.memoryUsage().heapUsed - before;
  const copy = copyTerm(sent) as Record<string, unknown>[];
  const usedWithCopy = process.memoryUsage().heapUsed - before;
  assert.deepEqual([sent.length, sent[0], copy.at(-1)], [items, { 1023: 1 }, { 1023: 1 }]);
  assert.ok(usedBytes < 5000 * items, `decoding took too much memory: ${usedBytes / items} bytes per item`);
  assert.ok(usedWithCopy < 10_000 * items, `${usedWithCopy / items} bytes each with its copy`);
});

test('regular expressions beyond the budget of a message are decoded as plain tuples', () => {
  const source = '[^\\P{L}]'.repeat(200);
  const pattern = Buffer.concat([
    hex('68 04 7703 246a73 7706 726567657870 6d'),
    size32(source.length),
    Buffer.from(source),
    hex('6d 00000002 6976'),
  ]);
  const items = 1_000;
  const from = process.cpuUsage();
  const all = decodeTerm(
    Buffer.concat([hex('83 6c'), size32(items), Buffer.alloc(items * pattern.length, pattern), hex('6a')]),
  );
  assert.ok(process.cpuUsage(from).user < 30_000_000);
  const made = (all as unknown[]).filter((one) => one instanceof RegExp);
  assert.ok(made.length > 0 && made.length < 10);
});

test('a regular expression with many Unicode string properties is not compiled', () => {
  const carried = (times: number): unknown => decodeTerm(encodeTerm(new RegExp('\\p{Basic_Emoji}'.repeat(times), 'v')));
  assert.ok(carried(2) instanceof RegExp);
  assert.ok(!(carried(20) instanceof RegExp));
});

const text = (size: number, end = ''): Buffer =>
  Buffer.concat([hex('6d'), size32(size), Buffer.from(end.padStart(size, 'a'))]);
const nested = (times: number, inner: Buffer, wrap: (inner: Buffer) => Buffer[]): Buffer =>
  Array.from({ length: times }).reduce<Buffer>((bytes) => Buffer.concat(wrap(bytes)), inner);
const BYTE_LIST = Buffer.concat([hex('6b ffff'), Buffer.alloc(0xffff)]);
const FUN_HEAD = hex(
  `00 ${'00'.repeat(16)} 00000000 00000001 77016d 6100 6100 58 7703614068 00000001 00000000 00000001`,
);

/** Terms whose bytes the decoder would traverse repeatedly. Each is accepted at a hundredth of its full size. */
const REPEATED_TRAVERSALS: Readonly<Record<string, (part: number) => Buffer>> = {
  'keys within keys': (part) =>
    nested(60, text(1_000_000 * part), (key) => [hex('74 00000002 6100 6100'), key, hex('6101')]),
  'maps within a key': (part) =>
    keyed(nested(60, text(2_000_000 * part), (value) => [hex('74 00000002 6100 6100 6101'), value])).subarray(1),
  'funs within funs': (part) =>
    nested(250 * part, text(3_000_000), (one) => [hex('70'), size32(4 + FUN_HEAD.length + one.length), FUN_HEAD, one]),
  'tails within tails': (part) =>
    nested(300 * part, BYTE_LIST, (tail) => [hex('6c 00000001 6101 6803 7703246a73 77056c6f63616c'), tail]),
  'a key of many parts': (part) =>
    Buffer.concat([
      hex('74 00000002 6100 6100 69'),
      size32(100 * part),
      ...Array<Buffer>(100 * part).fill(BYTE_LIST),
      hex('6101'),
    ]),
};

for (const [what, make] of Object.entries(REPEATED_TRAVERSALS)) {
  test(`a term that needs too many repeated traversals is rejected: ${what}`, () => {
    decodeTerm(Buffer.concat([hex('83'), make(0.01)]));
    assert.throws(() => decodeTerm(Buffer.concat([hex('83'), make(1)])), isBad);
  });
}

test('a map key is decoded only to the depth at which it can be forwarded, for either encoding of a list', () => {
  for (const list of ['6a', '6b 0001 01']) {
    const within = (tuples: number): Buffer => keyed(nested(tuples, hex(list), (one) => [hex('6801'), one]));
    copyTerm(decodeTerm(within(KEY_DEPTH_MAX - 1)));
    assert.throws(() => decodeTerm(within(KEY_DEPTH_MAX)), isBad);
  }
});

test('the store rejects a value or key that the decoder could not read back', () => {
  // Each key of a set counts towards the decoder's memory limit, however few bytes it has.
  const numbers = (length: number): Set<number> => new Set(Array.from({ length }, (_, i) => i));
  const [few, many] = [numbers(70), numbers(2_100_000)];
  for (const encode of [encodeValue, encodeKey]) assert.deepEqual([encode(few).ok, encode(many).ok], [true, false]);
});

const jsForm = (kind: string, ...elements: Buffer[]): Buffer =>
  Buffer.concat([Buffer.of(0x68, 2 + elements.length), form(atom('$js')), form(atom(kind)), ...elements]);
const decoded = (term: Buffer): unknown => decodeTerm(Buffer.concat([hex('83'), term]));

test('the output of one $js form is not decoded as the input of another, which would grow at each level', () => {
  const bytes = Buffer.concat([hex('6d'), size32(1024), Buffer.alloc(1024, 0x88)]);
  const inner = jsForm('utf16', bytes);
  assert.equal(decoded(inner), '\u8888'.repeat(512));
  assert.ok(isTuple(decoded(nested(10, bytes, (one) => [jsForm('utf16', one)]))));
  assert.ok(isTuple(decoded(jsForm('utf16', jsForm('local', inner)))));
  assert.ok(isTuple(decoded(jsForm('array', form(atom('Int8Array')), inner))));
});

test('$js forms that make the engine throw are charged to the budget', () => {
  const odd = jsForm('array', form(atom('Int16Array')), text(1));
  assert.ok(isTuple(decoded(odd)));
  for (const one of [odd, jsForm('regexp', text(0), text(1))]) {
    const many = Buffer.concat([hex('6c'), size32(200_000), Buffer.alloc(200_000 * one.length, one), hex('6a')]);
    assert.throws(() => decoded(many), isBad);
  }
});

test('any exception during decoding becomes a WireError', () => {
  const pid = (): never => assert.fail('no RangeError');
  assert.throws(() => decodeTerm(hex('83 58 7703614068 00000001 00000000 00000001'), { pid }), WireError);
});

test('two keys stay distinct even if their parts concatenate to the same string', () => {
  const keys = [new ExportFun(atom('a:b'), atom('c'), 0), new ExportFun(atom('a'), atom('b:c'), 0)];
  assert.equal((decodeTerm(encodeTerm(new Map(keys.map((key) => [key, 1])))) as Map<unknown, 1>).size, 2);
});

test('a map near the depth limit is not charged like a map inside a key', () => {
  let chain: unknown = 'x'.repeat(2_000_000);
  for (let i = 0; i < 1090; i++) chain = { i, next: chain };
  const bytes = encodeTerm(chain);
  assert.equal(Buffer.compare(encodeTerm(decodeTerm(bytes)), bytes), 0);
});
