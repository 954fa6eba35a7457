/** Tests that size limits apply while a value is copied, encoded or described, and not afterward. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { encodeValue } from '../../../kv/key.ts';
import { TOO_LARGE } from '../../../runtime/codec/byte-writer.ts';
import { decodeOwn, encodeTerm, termToText } from '../../../runtime/codec/terms.ts';
import { copyTerm } from '../../../runtime/term/copy.ts';
import { largestPath } from '../../../runtime/term/sendable.ts';
import { startProgram } from '../../kit/programs.ts';
import { HUGE_VALUES, sparse } from './huge-values.ts';

test('no huge value takes down a node with a heap of 256 MB', async (t) => {
  const file = fileURLToPath(new URL('./small-heap-program.js', import.meta.url));
  const program = startProgram(t, process.execPath, ['--max-old-space-size=256', file]);
  assert.equal(await program.ended(), 0, program.output());
});

test('an encoder with a limit stops early, and the oversized part can be located', () => {
  for (const [name, make] of Object.entries(HUGE_VALUES)) {
    if (name === 'deep nesting') continue;
    const state = { small: [1, 2], hall: { name: 'A', seats: make() }, after: 'x' };
    const isTooLarge = (error: unknown): boolean => error === TOO_LARGE;
    assert.throws(() => termToText(state, 'state', 256 * 1024), isTooLarge, name);
    assert.match(largestPath(state, 'state'), /^state\.hall\.seats/, name);
  }
  const refused = encodeValue({ seats: sparse() });
  assert.equal(!refused.ok && refused.path, 'value.seats');
});

test('a large message that fits in the heap arrives whole, also with repeated references', () => {
  const row = Array.from({ length: 10_000 }, (_, i) => i);
  const table = Array.from({ length: 120 }, () => row);
  assert.deepEqual(copyTerm(table), table);
  assert.deepEqual(decodeOwn(encodeTerm(table)), table);
});
