/** Tests that one field that cannot be sent does not cost an error its other fields. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeOwn, encodeTerm } from '../../../runtime/codec/terms.ts';
import { errorOf } from '../../../runtime/index.ts';
import { reasonOf } from '../../../runtime/process/exit.ts';
import { truncateReason } from '../../../runtime/process/reason-limit.ts';
import { copyTerm } from '../../../runtime/term/copy.ts';
import { fitError } from '../../../runtime/term/error-fields.ts';
import { HUGE_VALUES } from './huge-values.ts';

function refuse(): never {
  throw new Error('unreadable');
}

const BAD_FIELDS: Readonly<Record<string, (owner: object) => PropertyDescriptor>> = {
  'a function': () => ({ value: refuse }),
  'a class instance': () => ({ value: new URL('file:///') }),
  'a cycle': (owner) => ({ value: { owner } }),
  'a getter that throws': () => ({ get: refuse }),
  'a nested getter that throws': () => ({ value: Object.defineProperty({}, 'x', { get: refuse, enumerable: true }) }),
  ...Object.fromEntries(Object.entries(HUGE_VALUES).map(([name, make]) => [name, () => ({ value: make() })])),
};

const ROUTES: readonly ((error: Error) => unknown)[] = [
  (error) => copyTerm(error),
  (error) => decodeOwn(encodeTerm(error)),
  (error) => fitError(error, 65_536),
  (error) => errorOf(truncateReason(reasonOf(error))),
];

const GOOD = { code: 'E1', seen: new Map([['a', 1]]) };

for (const [name, describe] of Object.entries(BAD_FIELDS)) {
  test(`${name} costs an error and its causes only that field`, () => {
    const spoil = <T extends object>(owner: T): T =>
      Object.assign(Object.defineProperty(owner, 'bad', { ...describe(owner), enumerable: true }), GOOD);
    const error = spoil(new TypeError('outer', { cause: spoil(new Error('inner', { cause: spoil({}) })) }));
    for (const route of ROUTES) {
      const outer = route(error) as Error;
      const inner = outer.cause as Error;
      assert.deepEqual([outer.name, outer.message, inner.message], ['TypeError', 'outer', 'inner']);
      assert.deepEqual([{ ...outer }, { ...inner }, inner.cause], [GOOD, GOOD, GOOD]);
    }
  });
}

test('errors that refer to each other lose only the reference back', () => {
  const inner = Object.assign(new Error('inner'), GOOD);
  const error = Object.assign(new Error('outer', { cause: inner }), GOOD);
  Object.assign(inner, { wrapper: error, cause: error });
  for (const route of ROUTES) {
    const { cause } = route(error) as { cause: Error };
    assert.deepEqual([{ ...cause }, cause.cause], [GOOD, undefined]);
  }
});

test('an error whose message and cause cannot be read keeps its code', () => {
  const error = Object.defineProperties(Object.assign(new Error(), GOOD), {
    message: { get: refuse },
    cause: { get: refuse },
  });
  for (const route of ROUTES) assert.deepEqual({ ...(route(error) as Error) }, GOOD);
});

test('an error that is too large for its destination keeps the fields that fit', () => {
  const error = Object.assign(new Error('€'.repeat(2_000_000)), { body: 'x'.repeat(5_000_000) }, GOOD);
  assert.deepEqual({ ...errorOf(truncateReason(reasonOf(error))) }, GOOD);
  const fitted = fitError(error, 16_384);
  assert.deepEqual({ ...fitted }, GOOD);
  assert.ok(encodeTerm(fitted).length <= 16_384);
});
