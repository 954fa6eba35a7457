/** Tests values that need special handling because they are not read back exactly as they were written. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { kv } from '../../../kv/index.ts';
import { simulate } from '../../../kv/tools/testing/index.ts';
import { float } from '../../../runtime/erlang/index.ts';

test('compareAndSet compares whole floats, NaN, -0 and invalid dates correctly', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      for (const value of [[float(10)], float(10), NaN, [NaN], -0, new Date(NaN)]) {
        await kv.set('key', value);
        assert.equal(await kv.compareAndSet('key', null, 'mine'), false, String(value));
        assert.equal(await kv.compareAndSet('key', value, 'mine'), true, String(value));
      }
    }),
  ));

test('a value is refused if its regular expressions exceed the limit for decoding', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const most = [new RegExp('a'.repeat(4096))];
      await kv.set('key', most);
      await assert.rejects(kv.set('key', [...most, /b/]), { code: 'invalid_value' });
      assert.deepEqual(await kv.get('key'), most);
    }),
  ));

test('bytes come back as a Buffer, and a Buffer and a Uint8Array with the same content are one key', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await kv.set(Buffer.from('key'), { text: Buffer.from('hello'), array: Uint8Array.of(255) });
      const value = await kv.get(new TextEncoder().encode('key'));
      assert.deepEqual(value, { text: Buffer.from('hello'), array: Buffer.of(255) });
    }),
  ));

test('a registered symbol is rejected as a key and as a value', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await assert.rejects(kv.set(Symbol.for('x'), 1), { code: 'invalid_value' });
      await assert.rejects(kv.set('key', Symbol.for('x')), { code: 'invalid_value' });
    }),
  ));
