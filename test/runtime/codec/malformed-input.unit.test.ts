/** Tests that the decoder rejects malformed input cleanly, without exhausting memory or the stack. */
import fc from 'fast-check';
import { test } from 'node:test';
import assert from 'node:assert/strict';
import { WireError } from '../../../runtime/errors.ts';
import { AtomBudget } from '../../../runtime/codec/atom-budget.ts';
import { readControl } from '../../../runtime/codec/control.ts';
import { TermReader } from '../../../runtime/codec/term-reader.ts';
import { decodeOwn, decodeTerm, encodeTerm } from '../../../runtime/codec/terms.ts';
import { atom, Atom } from '../../../runtime/term/atom.ts';
import { BitString, Float, ImproperList, Port } from '../../../runtime/term/opaque.ts';
import { Pid } from '../../../runtime/term/pid.ts';
import { Ref } from '../../../runtime/term/ref.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { anyTerm } from '../../kit/arbitrary-terms.ts';
import { times } from '../../kit/soak.ts';
import { errorWith } from '../../kit/errors.ts';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');

/** Returns whether `bytes` decodes. Fails the test on any error other than a WireError with a valid offset. */
function decodesOrRefuses(bytes: Uint8Array, options?: { depthMax: number }): boolean {
  try {
    decodeTerm(bytes, options);
    return true;
  } catch (error) {
    assert.ok(error instanceof WireError, String(error));
    assert.ok(error.offset >= 0 && error.offset <= bytes.length, `offset ${error.offset} of ${bytes.length}`);
    return false;
  }
}

test('a term that is truncated at any byte is rejected', () => {
  fc.assert(
    fc.property(anyTerm, (value) => {
      const bytes = encodeTerm(value);
      for (let length = 0; length < bytes.length; length++) assert.ok(!decodesOrRefuses(bytes.slice(0, length)));
    }),
    { numRuns: times(150) },
  );
});

test('a reader never reads past its end, even if the buffer is longer', () => {
  const bytes = encodeTerm(tuple(atom('ok'), [1, 'text'], { a: 2.5 }));
  for (let end = 1; end < bytes.length; end++) {
    assert.throws(() => new TermReader(bytes, 1, end).term(), { code: 'bad_frame' });
  }
});

test('a mutated term either decodes or is rejected with a WireError', () => {
  fc.assert(
    fc.property(
      anyTerm,
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 6 }),
      (value, changes) => {
        const bytes = encodeTerm(value);
        for (const [at, byte] of changes) bytes[1 + (at % (bytes.length - 1))] = byte;
        decodesOrRefuses(bytes);
      },
    ),
    { numRuns: times(3000) },
  );
});

test('a term decoded from mutated bytes survives another round trip', () => {
  fc.assert(
    fc.property(anyTerm, fc.nat(), fc.nat(255), (value, at, byte) => {
      const bytes = encodeTerm(value);
      bytes[1 + (at % (bytes.length - 1))] = byte;
      if (!decodesOrRefuses(bytes)) return;
      const term = decodeTerm(bytes, { keepFloats: true });
      assert.deepEqual(encodeTerm(decodeTerm(encodeTerm(term), { keepFloats: true })), encodeTerm(term));
    }),
    { numRuns: times(1500) },
  );
});

test('random bytes either decode as a control message or are rejected with a WireError', () => {
  const head = fc.constantFrom([104, 3, 97], [104, 4, 97], [104, 5, 97], []);
  fc.assert(
    fc.property(head, fc.uint8Array({ maxLength: 60 }), (start, rest) => {
      try {
        readControl(new TermReader(new Uint8Array([...start, ...rest])));
      } catch (error) {
        assert.ok(error instanceof WireError, String(error));
      }
    }),
    { numRuns: times(2000) },
  );
});

test('a length that exceeds the input is rejected before anything is allocated', () => {
  const cases = [
    '83 6c ffffffff 61',
    '83 69 ffffffff 61',
    '83 74 ffffffff 61',
    '83 74 00000002 61016101',
    '83 6d ffffffff 61',
    '83 6b ffff 61',
    '83 6f ffffffff 00 01',
    '83 4d ffffffff 08 01',
    '83 70 ffffffff 01',
    '83 77 ff 61',
    '83 5a ffff 7701 61 00000001',
  ];
  const before = process.memoryUsage().rss;
  for (let i = 0; i < 1000; i++) for (const bytes of cases) assert.ok(!decodesOrRefuses(hex(bytes)));
  assert.ok(process.memoryUsage().rss - before < 200e6);
});

test('nested lists that each declare all remaining bytes use bounded memory', () => {
  const size = 1_000_000;
  const bytes = Buffer.alloc(size, 97);
  bytes[0] = 131;
  for (let level = 0, at = 1; level < 1000; level++, at += 5) {
    bytes[at] = 108;
    bytes.writeUInt32BE(size - at - 5, at + 1);
  }
  const before = process.memoryUsage().rss;
  assert.ok(!decodesOrRefuses(bytes));
  assert.ok(process.memoryUsage().rss - before < 200e6);
});

for (const [name, level, innermost] of [
  ['lists', '6c00000001', '6a'],
  ['tuples', '6801', '6a'],
  ['values of maps', '74000000016101', '6a'],
  ['keys of maps', '7400000001', '6a'],
  ['tails of lists', '6c0000000161016801', '6a'],
  ['marked tuples', '68037703246a7377057475706c65', '6a'],
  ['arities of funs', '71770161770161', '6101'],
  ['marked dates', '68037703246a73770464617465', '6a'],
] as const) {
  test(`a million nested ${name} are rejected without exhausting the stack`, () => {
    const bytes = Buffer.concat([hex('83'), Buffer.alloc((1_000_000 * level.length) / 2, hex(level)), hex(innermost)]);
    assert.throws(() => decodeTerm(bytes), errorWith('bad_frame', { problem: /nested levels|arity/ }));
  });
}

test('a term that exhausts the stack is rejected as a bad frame', () => {
  const bytes = Buffer.concat([hex('83'), Buffer.alloc(2_000_000, hex('6801')), hex('6a')]);
  assert.ok(!decodesOrRefuses(bytes, { depthMax: Infinity }));
});

test('a fun whose index is a float is rejected instead of being forwarded', () => {
  const funOf = (index: string): Buffer => {
    const bytes = hex(`83 70 ${'00'.repeat(29)} 770161 ${index} 6101 58 7703614062 ${'00'.repeat(12)}`);
    bytes.writeUInt32BE(bytes.length - 2, 2);
    return bytes;
  };
  assert.deepEqual(
    ['6101', '463ff0000000000000'].map((index) => decodesOrRefuses(funOf(index))),
    [true, false],
  );
});

test('a million list cells, each the tail of the previous one, decode as one list', () => {
  const bytes = Buffer.concat([hex('83'), Buffer.alloc(7_000_000, hex('6c000000016101')), hex('6a')]);
  assert.equal((decodeTerm(bytes) as unknown[]).length, 1_000_000);
});

test('the decoder accepts nesting up to exactly depthMax', () => {
  const nested = (levels: number): Buffer =>
    Buffer.concat([hex('83'), Buffer.alloc(2 * levels, hex('6801')), hex('6101')]);
  decodeTerm(nested(10), { depthMax: 10 });
  assert.throws(() => decodeTerm(nested(11), { depthMax: 10 }), { code: 'bad_frame' });
  decodeTerm(nested(1100));
  assert.throws(() => decodeTerm(nested(1101)), { code: 'bad_frame' });
});

test('the atom budget limits how many new atoms a peer can create', () => {
  const atoms = new AtomBudget(100);
  const flood = (prefix: string, count: number): Uint8Array =>
    Buffer.concat([
      Buffer.from([131, 104, count]),
      ...Array.from({ length: count }, (_, i) => {
        const name = Buffer.from(`${prefix}_flood_${i}`);
        return Buffer.concat([Buffer.from([119, name.length]), name]);
      }),
    ]);
  const held = decodeTerm(flood('first', 100), { atoms }) as unknown[];
  assert.equal(atoms.held, 100);
  assert.throws(() => decodeTerm(flood('second', 1), { atoms }), { code: 'bad_frame' });
  assert.throws(() => decodeTerm(flood('second', 1), { atoms }), { code: 'bad_frame' }, 'a retry is also rejected');
  assert.deepStrictEqual(decodeTerm(flood('first', 100), { atoms }), held, 'known atoms are free');
  assert.deepStrictEqual(decodeTerm(encodeTerm([atom('ok'), true, null]), { atoms }), [atom('ok'), true, null]);
});

test('terms that make an Erlang node close the connection are rejected', () => {
  const cases: Record<string, string> = {
    'a float that is not a number': '83 46 7ff8000000000000',
    'an infinite float': '83 46 7ff0000000000000',
    'an unknown tag': '83 00',
    'an atom cache reference': '83 52 00',
    'a compressed term inside': '83 68 01 50 00000001',
    'a map with a key twice': '83 74 00000002 61 01 61 01 61 01 61 01',
    'an object with a key twice': '83 74 00000002 6d 00000001 61 61 01 6d 00000001 61 61 01',
    'a struct with a key twice': '83 74 00000002 7701 61 61 01 7701 61 61 01',
    'a map with equal tuples as keys': '83 74 00000002 68 01 61 01 61 01 68 01 61 01 61 01',
    'a map with a string and its bytes as keys': '83 74 00000002 6d 00000001 61 61 01 4d 00000001 08 61 61 01',
    'an atom of 256 characters': '83 76 0100' + '61'.repeat(256),
    'an atom that is not UTF-8': '83 77 01 ff',
    'a reference of 6 words': '83 5a 0006 7703 614062 00000009' + '00000001'.repeat(6),
    'a reference of no words': '83 5a 0000 7703 614062 00000009',
    'a bitstring of bytes without bits': '83 4d 00000001 00 61',
    'an empty bitstring with bits': '83 4d 00000000 08',
    'a bitstring of nine bits a byte': '83 4d 00000001 09 61',
    'a pid whose node is a number': '83 58 61 01 00000007 00000001 00000009',
    'a pid whose node is nil': '83 58 7703 6e696c 00000007 00000001 00000009',
    'bytes after the term': '83 61 01 61',
    'another version': '82 61 01',
    nothing: '',
  };
  for (const [what, bytes] of Object.entries(cases)) {
    assert.throws(() => decodeTerm(hex(bytes)), { code: 'bad_frame' }, what);
  }
});

test('map keys that differ only in 1 and 1.0 stay distinct', () => {
  const bytes = hex('83 74 00000002 68 01 61 01 61 01 68 01 46 3ff0000000000000 61 02');
  assert.equal((decodeTerm(bytes) as Map<unknown, unknown>).size, 2);
  assert.deepEqual(Buffer.from(encodeTerm(decodeTerm(bytes))), bytes);
});

/** Generates terms in unusual encodings that neither quorate nor the BEAM writes. */
const { odd } = fc.letrec<{ odd: Buffer }>((tie) => {
  const bytesOf = (term: unknown): Buffer => Buffer.from(encodeTerm(term).subarray(1));
  const js = (kind: string, size = '03'): Buffer =>
    Buffer.concat([hex(`68 ${size}`), ...['$js', kind].map((name) => bytesOf(atom(name)))]);
  const around = (count: number, ...heads: Buffer[]): fc.Arbitrary<Buffer> =>
    fc
      .tuple(fc.constantFrom(...heads), ...Array.from({ length: count }, () => tie('odd')))
      .map((all) => Buffer.concat(all));
  const error = Buffer.concat([js('error', '07'), ...['Error', '', ''].map(bytesOf)]);
  const leaves = [atom('a'), atom('$js'), atom('map'), null, 'a', '\ud800', 1, NaN, [], [1], {}, new Uint8Array([97])];
  return {
    odd: fc.oneof(
      { maxDepth: 4 },
      { arbitrary: fc.constantFrom(...leaves.map(bytesOf), hex('46 3ff0000000000000')), weight: 3 },
      around(1, hex('68 01'), hex('6c 00000000'), ...['local', 'map', 'tuple', 'set', 'date'].map((kind) => js(kind))),
      around(2, hex('68 02'), hex('6c 00000001'), hex('74 00000001'), error),
      around(4, hex('74 00000002')),
    ),
  };
});

test('encoding a decoded term never nests it deeper than the decoder counted', () => {
  const levelsOf = (bytes: Uint8Array): number =>
    Array.from({ length: 16 }).findIndex((_, depthMax) => decodesOrRefuses(bytes, { depthMax }));
  fc.assert(
    fc.property(odd, (term) => {
      const bytes = Buffer.concat([hex('83'), term]);
      if (!decodesOrRefuses(bytes)) return;
      assert.ok(decodesOrRefuses(encodeTerm(decodeTerm(bytes)), { depthMax: levelsOf(bytes) }), bytes.toString('hex'));
    }),
    { numRuns: times(20_000) },
  );
});

test('a tuple that starts with $js stays a tuple on another thread, however that atom is represented', () => {
  const js = atom('$js');
  const clone: unknown = Object.assign(Object.create(Atom.prototype), js);
  for (const first of [js, clone, new ImproperList([], clone)])
    assert.deepStrictEqual(decodeOwn(encodeTerm(tuple(first, atom('local'), 1))), tuple(js, atom('local'), 1));
});

test('a term whose fields were overwritten, as by a deep merge, encodes as exactly one term or throws', () => {
  const node = atom('a@b');
  assert.equal(Reflect.set(node, 'name', '$js'), false);
  const makers = [
    () => new Ref(node, 1, [1, 2, 3, 4]),
    () => new Pid(node, 1, 0, 1),
    () => new Port(node, 1n, 1),
    () => new Float(1),
    () => new BitString(new Uint8Array(2), 3),
    () => new ImproperList([1], 2),
  ];
  for (const make of makers)
    for (const field of Object.keys(make()))
      for (const junk of [null, 1, 2.5, 5, 65_537, '77', [1, 2, 3], new Set([1]), { length: 2 }]) {
        let bytes: Uint8Array;
        try {
          bytes = encodeTerm([Object.assign(make(), { [field]: junk }), 'next']);
        } catch {
          continue;
        }
        assert.equal((decodeOwn(bytes) as unknown[])[1], 'next', field);
      }
});
