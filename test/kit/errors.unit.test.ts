/** Tests the assertion helpers in errors.ts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runtimeError } from '../../runtime/errors.ts';
import { errorWith } from './errors.ts';

test('errorWith rejects another code, another field value and a missing field', () => {
  const error = runtimeError('port_in_use', { host: 'db1', port: 1 });
  assert.ok(errorWith('port_in_use', { host: /^db/, port: 1 })(error));
  assert.throws(() => errorWith('badarg', {})(error));
  for (const details of [{ port: 2 }, { host: /^web/ }, { name: 'db1' }])
    assert.throws(() => errorWith('port_in_use', details)(error));
});
