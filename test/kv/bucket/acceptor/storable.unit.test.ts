/** Tests that a member refuses to store invalid keys and cells, and accepts everything that callers may store. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { learnedTerm, readLearned, sharedLearnedTerm } from '../../../../kv/bucket/learner/feed-messages.ts';
import { assertStorable, PROBE_KEY } from '../../../../kv/storage/storable.ts';
import { decodeValue, encodeKey, encodeValue, VALUE_BYTES_MAX } from '../../../../kv/key.ts';
import { ZERO } from '../../../../kv/paxos/ballot.ts';
import { fieldsOf, readAll, readCell, writeCell } from '../../../../kv/storage/fields.ts';
import { HISTORY_MAX } from '../../../../kv/paxos/change.ts';
import type { Ballot, Bind, Cell } from '../../../../kv/paxos/messages.ts';
import { hasCode } from '../../../../runtime/errors.ts';
import { copyTerm, termToText, textToTerm } from '../../../../runtime/internal.ts';
import { atom, internedAtomCount } from '../../../../runtime/term/atom.ts';
import { anyTerm } from '../../../kit/arbitrary-terms.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const b: Ballot = { epoch: 1, round: 2, proposer: 3 };
const TEXT = 'm\0\0\0\u0001k';
const cell: Cell = { live: true, once: true, value: 'a\u0001', created: b, bind: null, history: [], historyCut: ZERO };

function isStorable(key: string, changes: Partial<Cell> = {}): boolean {
  const fast = { ...cell, ...changes };
  try {
    assertStorable({ kind: 'prepare', epoch: 1, key, ballot: b, fast }, new Set());
    assertStorable({ kind: 'accept', epoch: 1, key, ballot: b, cell: fast, next: null }, new Set());
    return true;
  } catch (error) {
    assert.ok(hasCode(error, 'bad_frame'), String(error));
    return false;
  }
}

test('a member accepts every key and value that a caller may store', () => {
  fc.assert(
    fc.property(anyTerm, anyTerm, (term, other) => {
      const key = encodeKey(term);
      const value = encodeValue(other);
      if (key.ok && value.ok) assert.ok(isStorable(key.value, { value: value.value }));
    }),
    { numRuns: 400 },
  );
  for (const value of [
    'x'.repeat(VALUE_BYTES_MAX - 6),
    new Uint8Array(VALUE_BYTES_MAX - 10),
    Array(5000).fill('\u20ac'),
  ]) {
    const encoded = encodeValue(value);
    assert.ok(encoded.ok && isStorable(TEXT, { value: encoded.value }));
  }
});

test('a member refuses keys that are not canonically encoded, and keys and cells that exceed a limit', () => {
  const keys = {
    'not a term': 'hello',
    'a string with the wrong length': 'm\0\0\0\u0002k',
    'characters that are not bytes': 'm\0\0\0\u0001\u0100',
    'a string that is not UTF-8': 'm\0\0\0\u0001\u00ff',
    'an integer in a longer form than it needs': 'b\0\0\0\u0001',
    'a term with trailing bytes': 'a\u0001a',
    'a key that is too long': `m\0\u0020\0\0${'k'.repeat(2 ** 21)}`,
  };
  for (const [what, key] of Object.entries(keys)) assert.equal(isStorable(key), false, what);
  const bind: Bind = { pid: null, node: null, key: null, until: null, life: b };
  const cells: Readonly<Record<string, Partial<Cell>>> = {
    'a value that is too long': { value: 'x'.repeat(VALUE_BYTES_MAX + 1) },
    'bound to a malformed key': { bind: { ...bind, key: { key: 'x', created: b } } },
    'fenced by a lock with a malformed key': { fencing: { lock: 'x', token: b.round } },
    'bound to a node with an empty name': { bind: { ...bind, node: '' } },
    'bound to a node with a name that is too long': { bind: { ...bind, node: 'n'.repeat(300) } },
  };
  assert.ok(isStorable(TEXT));
  for (const [what, changes] of Object.entries(cells)) assert.equal(isStorable(TEXT, changes), false, what);
});

test('the probe key cannot hold a value, even if it is already in the table, and cannot be a fencing lock', () => {
  const key = PROBE_KEY;
  assert.ok(isStorable(key, { live: false, value: null }));
  const accept = { kind: 'accept', epoch: 1, key, ballot: b, cell, next: null } as const;
  assert.throws(() => assertStorable(accept, new Set([key])), { code: 'bad_frame' });
  assert.ok(!isStorable(TEXT, { fencing: { lock: key, token: b.round } }));
});

test('a cell whose history exceeds the maximum length fails to decode', () => {
  const bytes = fieldsOf((writer) => writeCell(writer, { ...cell, history: Array(HISTORY_MAX + 1).fill(b) }));
  assert.throws(() => readAll(bytes, readCell), { code: 'bad_frame' });
});

test('a watcher reports a gap for an invalid entry and for a key that it does not watch', () => {
  const right = { kind: 'cell', key: TEXT, cell } as const;
  const wrong = [
    { ...right, key: `${TEXT}!` },
    { ...right, key: 'a\u0001' },
    { ...right, cell: { ...cell, value: 'x'.repeat(VALUE_BYTES_MAX + 1) } },
  ];
  for (const one of wrong) {
    const [, , bytes] = learnedTerm(1, [right, one, right]) as unknown[];
    const { list, count, fault } = readLearned(bytes, (key) => key.startsWith(TEXT));
    assert.deepEqual([list.length, count, typeof fault], [1, 3, 'string']);
  }
});

test('a watcher shares entries with a learner on its thread, but refuses shared entries from another node', () => {
  const fed = [{ kind: 'cell', key: TEXT, cell }] as const;
  const term = sharedLearnedTerm(1, fed);
  assert.equal(readLearned((copyTerm(term) as unknown[])[2], Boolean).list, fed);
  const { list, fault } = readLearned((textToTerm(termToText(term)) as unknown[])[2], Boolean);
  assert.deepEqual([list, typeof fault], [[], 'string']);
});

/** Encodes an atom by hand, so that the atom is not interned. */
const atomText = (name: string): string => `w${String.fromCharCode(name.length)}${name}`;

test('validating a key interns no atoms and still detects a duplicate atom', () => {
  const [one, other] = [atomText('never_made_1'), atomText('never_made_2')];
  const mapOf = (...keys: string[]): string => `t\0\0\0\u0003${['a\0', ...keys].join('j')}j`;
  const before = internedAtomCount();
  assert.deepEqual([isStorable(mapOf(one, other)), isStorable(mapOf(one, one))], [true, false]);
  assert.equal(internedAtomCount(), before);
  assert.equal(decodeValue(one), atom('never_made_1'));
});

test('stored atoms can be read even after a million other atoms were read', { skip: unlessSoak }, () => {
  const held = Array.from({ length: 1_000_001 }, (_, i) => decodeValue(atomText(`_${i}`)));
  assert.ok(isStorable(atomText('one_more')));
  assert.equal(held.at(-1), atom('_1000000'));
});
