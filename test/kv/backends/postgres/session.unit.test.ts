/** The timeouts of a Postgres session, with a fake connection. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Session } from '../../../../kv/backends/postgres/session.ts';
import { realEnv } from '../../../../runtime/internal.ts';
import { until } from '../../../kit/wait.ts';

test('refused connections do not increase the timeout for an unresponsive connection', async (t) => {
  const timeoutsMs: number[] = [];
  const ignore = (): void => undefined;
  const exchange = (_: unknown, timeoutMs: number): Promise<never> => {
    timeoutsMs.push(timeoutMs);
    return Promise.reject(new Error('refused'));
  };
  const host = { env: realEnv, onOutageChange: ignore, onDataLost: ignore };
  const session = new Session(() => ({ exchange, close: ignore }), host);
  t.after(() => session.close());
  await until(() => timeoutsMs.length >= 3, 'three attempts');
  assert.equal(new Set(timeoutsMs).size, 1);
});
