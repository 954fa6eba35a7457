/** Tests how the proposer admits operations when the limit of operations in flight is reached. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Admission, IN_FLIGHT_MAX } from '../../../kv/bucket/admission.ts';
import { createOperationOf, type LocalRequest } from '../../../kv/bucket/requests.ts';
import { readChange } from '../../../kv/paxos/change.ts';
import { realEnv } from '../../../runtime/env.ts';

test('an urgent read or change begins at once, while other operations wait in the backlog', () => {
  const admission = new Admission(() => true);
  const enter = (request: LocalRequest): boolean => {
    const operation = createOperationOf(request, realEnv, 0, () => undefined);
    return admission.enter(operation, 0);
  };
  const get = { kind: 'get', key: 'k', timeoutMs: 1000 } as const;
  const change = { ...get, kind: 'change', change: readChange } as const;
  for (let i = 0; i < IN_FLIGHT_MAX; i++) assert.ok(enter(change));
  assert.deepEqual([enter(get), enter(change)], [false, false]);
  assert.deepEqual([enter({ ...get, isUrgent: true }), enter({ ...change, isUrgent: true })], [true, true]);
});
