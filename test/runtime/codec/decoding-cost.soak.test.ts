/**
 * What a few bytes may cost whoever reads them: time that grows with their number and not with its square, and bounded
 * memory.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeKey, encodeValue } from '../../../kv/key.ts';
import { encodeSignal, readControl, readForeign } from '../../../runtime/codec/control.ts';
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
import { costOf } from '../../kit/cost.ts';
import { heapKept } from '../../kit/heap.ts';
import { errorWith } from '../../kit/errors.ts';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
const size32 = (size: number): Buffer => hex(size.toString(16).padStart(8, '0'));
const isBad = (error: unknown): boolean => hasCode(error, 'bad_frame');

/** Sixteen times as much takes sixteen times as long, and not 256 times; half of that, in powers, is allowed. */
function assertLinear(t: { diagnostic(text: string): void }, sizes: number, run: (size: number) => () => void): void {
  const [small, large] = [costOf(run(sizes)), costOf(run(16 * sizes))];
  t.diagnostic(`${small.toFixed(1)} ms and ${large.toFixed(1)} ms`);
  assert.ok(large < 64 * small + 20, `${sizes} take ${small} ms, sixteen times as many ${large} ms`);
}

/** A map with one key, which is this term. */
const keyed = (key: Buffer): Buffer => Buffer.concat([hex('83 74 00000001'), key, hex('61 01')]);
const integer = (bytes: number): Buffer =>
  Buffer.concat([hex('6f'), size32(bytes), hex('00'), Buffer.alloc(bytes, 0x77)]);

test('a large integer is read as a key, and shown, in time that grows with its size', (t) => {
  assertLinear(t, 200_000, (size) => {
    const bytes = keyed(integer(size));
    return () => void decodeTerm(bytes);
  });
  assertLinear(t, 200_000, (size) => {
    const value = decodeTerm(Buffer.concat([hex('83'), integer(size)]));
    return () => void describeTerm(value);
  });
});

test('keys that nest in keys cost their size at each of a few levels only', (t) => {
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
  // bits, a list of bytes, old forms of a reference, a pid and a port, a fun by name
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

test('no kind of term takes much more memory than is counted for it, and what is counted is a limit', () => {
  const items = 40_000;
  const kept: unknown[] = [];
  for (const one of SMALL_ON_THE_WIRE) {
    const bytes = Buffer.concat([hex('6c'), size32(items), Buffer.alloc(items * one.length, one), hex('6a')]);
    const reader = new TermReader(bytes);
    const [left, before] = [reader.memoryLeft, heapKept()];
    kept.push(reader.term());
    const [spent, took] = [left - reader.memoryLeft, heapKept() - before];
    assert.ok(took < 2 * (spent + bytes.length), `${one.toString('hex')}: ${took / items} bytes for ${spent / items}`);
    const poor = new TermReader(bytes);
    poor.memoryLeft = spent - 1;
    assert.throws(() => poor.term(), isBad);
  }
  assert.ok(new TermReader(hex('6a')).memoryLeft < 2 ** 24 * 40, 'a frame of 16 MiB of empty lists');
});

test('a term that is sent on is counted no higher than when it came', () => {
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

test('what goes along with a message, and the message, share what one may take', () => {
  const [from, large] = [new Pid(atom('far@h'), 1, 0, 4), Array.from({ length: 1000 }, () => [])];
  const { control, payload } = encodeSignal({ kind: 'send', from, to: from, message: large, context: large });
  const [first, second] = [control, payload as Uint8Array].map((bytes) => new TermReader(bytes)) as [
    TermReader,
    TermReader,
  ];
  const all = first.memoryLeft;
  readForeign(readControl(first), second);
  assert.equal(all - second.memoryLeft > 1.9 * (all - first.memoryLeft), true);
});

test('a map of millions of keys is refused before the first is read', () => {
  assert.throws(
    () => decodeTerm(Buffer.concat([hex('83 74'), size32(3e6), Buffer.alloc(6e6)])),
    errorWith('bad_frame', { problem: /too much memory or time/ }),
  );
});

test('fields named by numbers take no room for all numbers below, in what came and in its copies', () => {
  const items = 10_000;
  const one = hex('74 00000001 6d 00000004 31303233 61 01');
  const bytes = Buffer.concat([hex('83 6c'), size32(items), Buffer.alloc(items * one.length, one), hex('6a')]);
  const before = process.memoryUsage().heapUsed;
  const sent = decodeTerm(bytes) as Record<string, unknown>[];
  const took = process.memoryUsage().heapUsed - before;
  const copy = copyTerm(sent) as Record<string, unknown>[];
  const tookBoth = process.memoryUsage().heapUsed - before;
  assert.deepEqual([sent.length, sent[0], copy.at(-1)], [items, { 1023: 1 }, { 1023: 1 }]);
  assert.ok(took < 5000 * items, `${took / items} bytes each`);
  assert.ok(tookBoth < 10_000 * items, `${tookBoth / items} bytes each with its copy`);
});

test('more regular expressions than a message needs stay the tuples that they are on the wire', () => {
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

test('so does one that names many properties of strings', () => {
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

/** Each is read when it is a hundredth of that. */
const AGAIN_AND_AGAIN: Readonly<Record<string, (part: number) => Buffer>> = {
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

for (const [what, make] of Object.entries(AGAIN_AND_AGAIN)) {
  test(`what would be gone through again and again is refused: ${what}`, () => {
    decodeTerm(Buffer.concat([hex('83'), make(0.01)]));
    assert.throws(() => decodeTerm(Buffer.concat([hex('83'), make(1)])), isBad);
  });
}

test('a key is read only as deep as it can be sent on, whatever form its innermost list has', () => {
  for (const list of ['6a', '6b 0001 01']) {
    const within = (tuples: number): Buffer => keyed(nested(tuples, hex(list), (one) => [hex('6801'), one]));
    copyTerm(decodeTerm(within(KEY_DEPTH_MAX - 1)));
    assert.throws(() => decodeTerm(within(KEY_DEPTH_MAX)), isBad);
  }
});

test('the store takes no value or key that could not be read again', () => {
  // Each key of a set counts towards the decoder's memory limit, however few bytes it has.
  const numbers = (length: number): Set<number> => new Set(Array.from({ length }, (_, i) => i));
  const [few, many] = [numbers(70), numbers(2_100_000)];
  for (const encode of [encodeValue, encodeKey]) assert.deepEqual([encode(few).ok, encode(many).ok], [true, false]);
});

const jsForm = (kind: string, ...elements: Buffer[]): Buffer =>
  Buffer.concat([Buffer.of(0x68, 2 + elements.length), form(atom('$js')), form(atom(kind)), ...elements]);
const decoded = (term: Buffer): unknown => decodeTerm(Buffer.concat([hex('83'), term]));

test('what one form has made is not the bytes of another: text would grow by half at each level', () => {
  const bytes = Buffer.concat([hex('6d'), size32(1024), Buffer.alloc(1024, 0x88)]);
  const inner = jsForm('utf16', bytes);
  assert.equal(decoded(inner), '\u8888'.repeat(512));
  assert.ok(isTuple(decoded(nested(10, bytes, (one) => [jsForm('utf16', one)]))));
  assert.ok(isTuple(decoded(jsForm('utf16', jsForm('local', inner)))));
  assert.ok(isTuple(decoded(jsForm('array', form(atom('Int8Array')), inner))));
});

test('forms that the engine throws at are paid for', () => {
  const odd = jsForm('array', form(atom('Int16Array')), text(1));
  assert.ok(isTuple(decoded(odd)));
  for (const one of [odd, jsForm('regexp', text(0), text(1))]) {
    const many = Buffer.concat([hex('6c'), size32(200_000), Buffer.alloc(200_000 * one.length, one), hex('6a')]);
    assert.throws(() => decoded(many), isBad);
  }
});

test('whatever is thrown while a term is read costs the connection, and not the thread', () => {
  const pid = (): never => assert.fail('no RangeError');
  assert.throws(() => decodeTerm(hex('83 58 7703614068 00000001 00000000 00000001'), { pid }), WireError);
});

test('keys whose names only join to the same text are two', () => {
  const keys = [new ExportFun(atom('a:b'), atom('c'), 0), new ExportFun(atom('a'), atom('b:c'), 0)];
  assert.equal((decodeTerm(encodeTerm(new Map(keys.map((key) => [key, 1])))) as Map<unknown, 1>).size, 2);
});

test('a map near the deepest level is not charged as one in a key', () => {
  let chain: unknown = 'x'.repeat(2_000_000);
  for (let i = 0; i < 1090; i++) chain = { i, next: chain };
  const bytes = encodeTerm(chain);
  assert.equal(Buffer.compare(encodeTerm(decodeTerm(bytes)), bytes), 0);
});
