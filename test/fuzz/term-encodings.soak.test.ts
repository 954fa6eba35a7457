/**
 * A term can have many encodings. Every encoding that is accepted can be copied and forwarded, also next to any other
 * encoding in the same map.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as Tag from '../../runtime/codec/tags.ts';
import { decodeTerm, encodeTerm } from '../../runtime/codec/terms.ts';
import { WireError } from '../../runtime/errors.ts';
import { atom } from '../../runtime/index.ts';
import { float } from '../../runtime/erlang/index.ts';
import { copyTerm } from '../../runtime/term/copy.ts';

type Form = Uint8Array;

const VERSION = 131;
const formOf = (value: unknown): Form => encodeTerm(value).subarray(1);
const joined = (head: readonly number[], ...parts: Form[]): Form => Buffer.concat([Buffer.from(head), ...parts]);
const tupleOf = (...parts: Form[]): Form => joined([Tag.SMALL_TUPLE, parts.length], ...parts);
const js = (kind: string, ...parts: Form[]): Form => tupleOf(formOf(atom('$js')), formOf(atom(kind)), ...parts);
const cell = (head: Form, tail: Form): Form => joined([Tag.LIST, 0, 0, 0, 1], head, tail);
const mapOf = (...keys: Form[]): Form =>
  joined([Tag.MAP, 0, 0, 0, keys.length], ...keys.flatMap((key) => [key, formOf(1)]));

const LEAVES = [atom('a'), 0, -0, float(0), 0n, 'a', Buffer.from('a'), [], {}, NaN].map(formOf);
const AROUND: readonly ((inner: Form) => Form)[] = [
  (inner) => js('local', inner),
  (inner) => cell(formOf(1), inner),
  (inner) => joined([Tag.LIST, 0, 0, 0, 0], inner),
  (inner) => js('set', cell(inner, formOf([]))),
  (inner) => js('date', inner),
  (inner) => js('map', mapOf(inner)),
  (inner) => js('tuple', tupleOf(inner)),
  mapOf,
  tupleOf,
];

function formsUpTo(levels: number): Form[] {
  return levels === 0
    ? LEAVES
    : [...LEAVES, ...formsUpTo(levels - 1).flatMap((one) => AROUND.map((wrap) => wrap(one)))];
}

/** Returns the encoding of the term after it was decoded, copied and encoded again, or null if it is rejected. */
function forward(form: Form, keepFloats: boolean): string | null {
  let term: unknown;
  try {
    term = decodeTerm(joined([VERSION], form), { keepFloats });
  } catch (error) {
    if (error instanceof WireError) return null;
    throw error;
  }
  const bytes = encodeTerm(copyTerm(term));
  assert.deepEqual(bytes, encodeTerm(term), 'the copy differs from the original term');
  for (const next of [true, false]) decodeTerm(bytes, { keepFloats: next, isOwnNode: true });
  return bytes.join();
}

for (const keepFloats of [false, true]) {
  test(`a map with any two small encodings as keys is rejected or can be forwarded (keepFloats: ${keepFloats})`, () => {
    const forms = formsUpTo(1);
    const taken = forms.flatMap((one) => forms.filter((other) => forward(mapOf(one, other), keepFloats) !== null));
    assert.ok(taken.length > 0.9 * forms.length ** 2);
  });

  test(`a map whose keys are two encodings of one term is rejected or can be forwarded (keepFloats: ${keepFloats})`, () => {
    const firsts = new Map<string | null, Form>();
    for (const form of formsUpTo(3)) {
      const term = forward(form, keepFloats);
      const first = firsts.get(term);
      if (first === undefined) firsts.set(term, form);
      else forward(mapOf(first, form), keepFloats);
    }
  });
}

test('a fun whose module or function is named like a JavaScript value is forwarded unchanged', () => {
  for (const name of [true, false, undefined, null].map(formOf)) {
    const fun = joined([Tag.EXPORT], name, name, formOf(0));
    assert.equal(forward(fun, false), joined([VERSION], fun).join());
  }
});

test('a float outside the safe integer range stays a number in a map with a bigint key', () => {
  const map = new Map<unknown, number>([
    [0n, 1],
    [2 ** 53, 2],
  ]);
  assert.deepEqual(decodeTerm(encodeTerm(map)), map);
});
