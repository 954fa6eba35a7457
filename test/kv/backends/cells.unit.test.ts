/** `readPage` keeps the memory of a page bounded. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readPage } from '../../../kv/backends/cells.ts';
import { sortKeyOfRegister } from '../../../kv/backends/register-order.ts';
import type { RegisterState } from '../../../kv/backends/registers.ts';
import { ALL_KEYS, rangeAfter } from '../../../kv/order.ts';
import { retainedHeap } from '../../kit/heap.ts';
import { keyOf, range } from './contract/store.ts';

const VALUE_BYTES = 200_000;
const keys = range(200).map((i) => keyOf(i));
const registers = {
  read: async (): Promise<RegisterState> => ({ bytes: Buffer.alloc(VALUE_BYTES, 255).toString('latin1'), version: 1 }),
};

test('a page of large values ends early, and its rest begins after its last key', async () => {
  const page = await readPage(registers, { keys, rest: null }, ALL_KEYS, {});
  const count = page.registers.length;
  assert.ok(count > 0 && count < keys.length);
  assert.deepEqual(page.rest, rangeAfter(ALL_KEYS, sortKeyOfRegister(keyOf(count - 1))));
});

test('a page of cut values does not retain the whole values', async () => {
  const before = retainedHeap();
  const page = await readPage(registers, { keys, rest: null }, ALL_KEYS, { valueBytes: 50 });
  const retained = retainedHeap() - before;
  assert.ok(retained < (keys.length * VALUE_BYTES) / 10, `the page retains ${retained} bytes`);
  assert.deepEqual(
    page.registers.map(({ bytes }) => bytes),
    keys.map(() => '\xff'.repeat(50)),
  );
});
