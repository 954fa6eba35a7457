/** Tests every kind of nesting with every function that traverses a term. None may repeat its work at each level. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { canonicalKey } from '../../../runtime/codec/canonical.ts';
import { decodeTerm, encodeTerm } from '../../../runtime/codec/terms.ts';
import { copyTerm } from '../../../runtime/term/copy.ts';
import { describeValue } from '../../../runtime/term/describe-value.ts';
import { equalTerms } from '../../../runtime/term/equal.ts';
import { termKey } from '../../../runtime/term/map-keys.ts';
import { ImproperList, struct } from '../../../runtime/term/opaque.ts';
import { assertSendable } from '../../../runtime/term/sendable.ts';
import { tuple } from '../../../runtime/term/tuple.ts';
import { cpuTimeOf } from '../../kit/cpu-time.ts';

type Wrap = (inner: unknown) => unknown;

const WRAPS: Readonly<Record<string, Wrap>> = {
  lists: (inner) => [inner, 1],
  tuples: (inner) => tuple(inner, 1),
  'improper lists': (inner) => new ImproperList([inner], 1),
  objects: (inner) => ({ b: inner, a: 1 }),
  structs: (inner) => struct({ b: inner, a: 1 }),
  maps: (inner) => new Map<unknown, unknown>().set([], inner).set(1, 1),
  sets: (inner) => new Set([inner, 1]),
  causes: (inner) => new Error('', { cause: inner }),
  'fields of errors': (inner) => Object.assign(new Error(''), { inner }),
};

const WALKS: Readonly<Record<string, (term: unknown) => unknown>> = {
  'the wire': (term) => decodeTerm(encodeTerm(term)),
  'a copy and its comparison': (term) => equalTerms(copyTerm(term), term),
  canonicalKey,
  termKey,
  describeValue,
};

const nested = (wrap: Wrap, levels: number, core: unknown): unknown =>
  Array.from({ length: levels }).reduce(wrap, core);
const LARGE = 'x'.repeat(1_000_000);

for (const [name, wrap] of Object.entries(WRAPS)) {
  test(`a megabyte nested in 300 ${name} costs little more than a megabyte next to them`, () => {
    const [inside, beside] = [nested(wrap, 300, LARGE), [nested(wrap, 300, ''), wrap(LARGE)]];
    for (const [what, walk] of Object.entries(WALKS)) {
      const [deep, flat] = [cpuTimeOf(() => walk(inside)), cpuTimeOf(() => walk(beside))];
      assert.ok(deep < 5 * flat + 60, `${what}: ${deep} ms inside, ${flat} ms beside`);
    }
  });
}

test('the path in an error contains only a prefix of a long key', () => {
  for (const key of [LARGE, `\x01${LARGE}`])
    for (const value of [{ [key]: Symbol('') }, new Map([[key, Symbol('')]])])
      assert.throws(
        () => assertSendable(value, 'it'),
        ({ message }: Error) => message.length < 1000,
      );
});
