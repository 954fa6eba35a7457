/** Tests `RefTable`, a table keyed by references. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { atom } from '../../../runtime/index.ts';
import { RefTable } from '../../../runtime/process/ref-table.ts';
import { Ref } from '../../../runtime/term/ref.ts';

interface Entry {
  readonly ref: Ref;
  other: Entry | null;
}

const refOf = (count: number, thread = 0): Ref =>
  new Ref(atom('a@host'), 1, count >>> 0, Math.floor(count / 2 ** 32), thread);

for (const stride of [1, 3, 64, 2 ** 20]) {
  test(`entries ${stride} apart are found and stay ordered while the table grows and shrinks`, () => {
    const table = new RefTable<Entry>(2);
    const countOf = (i: number): number => 2 ** 32 + (i - 500) * stride;
    const entries = Array.from({ length: 1000 }, (_, i): Entry => ({ ref: refOf(countOf(i)), other: null }));
    for (const entry of entries) table.add(entry);
    assert.deepEqual(table.values(), entries);

    const isKept = (_: Entry, i: number): boolean => i % 100 === 0;
    for (const [i, entry] of entries.entries()) if (!isKept(entry, i)) table.delete(entry);
    assert.deepEqual(table.values(), entries.filter(isKept));
    for (const [i, entry] of entries.entries())
      assert.equal(table.get(refOf(countOf(i))), isKept(entry, i) ? entry : undefined);
  });
}

test('references of different threads with the same number are different keys', () => {
  const table = new RefTable<Entry>(2);
  const entry: Entry = { ref: refOf(7, 1), other: null };
  table.add(entry);
  assert.equal(table.get(refOf(7, 1)), entry);
  assert.equal(table.get(refOf(7, 2)), undefined);
});
