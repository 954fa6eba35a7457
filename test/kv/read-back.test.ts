/** Values that are not read back as they were written. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Register } from '../../kv/index.ts';
import { simulate } from '../../kv/testing/index.ts';
import { float } from '../../runtime/index.ts';

test('a register with a whole float is no match for whatever is expected', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      await Register.set('key', [float(10)]);
      assert.equal(await Register.compareAndSet('key', null, 'mine'), false);
      assert.equal(await Register.compareAndSet('key', [float(10)], 'mine'), true);
    }),
  ));

test('more regular expressions than are read back are refused', () =>
  simulate({ nodes: 1 }, ({ nodes: [n1] }) =>
    n1.run(async () => {
      const most = [new RegExp('a'.repeat(4096))];
      await Register.set('key', most);
      await assert.rejects(Register.set('key', [...most, /b/]), { code: 'invalid_value' });
      assert.deepEqual(await Register.get('key'), most);
    }),
  ));
