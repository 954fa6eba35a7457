/** The only test of the wording of thrown errors. Other tests assert `code` and `details`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { POSTGRES_ERRORS } from '../../kv/backends/postgres/error-messages.ts';
import { REDIS_ERRORS } from '../../kv/backends/redis/error-messages.ts';
import { EXTERNAL_ERRORS } from '../../kv/backends/buckets/error-messages.ts';
import { ACTOR_ERRORS } from '../../kv/actors/error-messages.ts';
import { TRANSACTION_ERRORS } from '../../kv/actors/transactions/open-transaction.ts';
import { CRON_ERRORS } from '../../kv/coordination/cron/error-messages.ts';
import { COORDINATION_ERRORS } from '../../kv/coordination/error-messages.ts';
import { MEMBERSHIP_ERRORS } from '../../kv/membership/error-messages.ts';
import { NODE_ERRORS } from '../../kv/node/error-messages.ts';
import { SHARD_ERRORS } from '../../kv/shards/error-messages.ts';
import { STORAGE_ERRORS } from '../../kv/storage/error-messages.ts';
import { ADMIN_ERRORS } from '../../kv/tools/admin/error-messages.ts';
import { RUNTIME_ERRORS } from '../../runtime/error-messages.ts';
import {
  BadArgumentError,
  renderError,
  runtimeError,
  type ErrorDetails,
  type ErrorTable,
} from '../../runtime/errors.ts';
import { OTP_ERRORS } from '../../supervisors/error-messages.ts';
import { assertSnapshot } from '../kit/snapshot.ts';

/** A sample value for each field name that occurs in a message. */
const SAMPLES: ErrorDetails = {
  actor: 'cart("anna")',
  address: 'redis://10.0.0.1:6379',
  answer: 'ok',
  argument: 'isolated',
  backend: 'postgres',
  base: 'GenServer',
  bucket: 'sessions',
  bytes: 20_000,
  call: 'cart("anna").add',
  classId: 'User',
  command: 'quorate reset --data-dir /var/lib/app',
  copies: '',
  count: 31,
  cycle: 'cart("anna").add -> stock("tea").take -> cart("anna").count',
  detail: 'a sample detail',
  errno: 'ENOENT',
  expected: 'true or false',
  exported: 'render',
  expression: '0 6 * *',
  field: 'significant',
  found: 'a symbol',
  format: 3,
  hint: ' Did you mean timeoutMs?',
  host: '10.0.0.1',
  joining: 'n4@10.0.0.4',
  known: ['first', 'second'],
  leaving: 'n3@10.0.0.3',
  limit: 30,
  method: 'add',
  modes: ['local', 'postgres'],
  module: './worker.js',
  modules: './setup.js',
  name: 'orders',
  namespace: 'default',
  node: 'n1@10.0.0.1',
  nodes: ['n2@10.0.0.2', 'n3@10.0.0.3'],
  offset: 18,
  operation: 'spawn',
  option: 'cert',
  other: 'thread',
  owner: '#Pid<0.7.0>',
  path: 'message.users[1]',
  peer: 'n2@10.0.0.2',
  pid: '#Pid<0.42.0>',
  port: 4369,
  problem: 'a sample problem',
  reason: 'refused',
  received: '3',
  receiver: 'an agent',
  remedy: 'A sample remedy.',
  requested: 'Room',
  requires: 'threads: 0',
  role: 'client',
  running: 'User',
  schema: 'app',
  schemas: 'web, worker',
  server: 'Counter',
  short: 'n1',
  source: 'certs/node.pem',
  sql: 'GRANT ALL ON quorate_registers TO app;',
  store: 'the bucket sessions',
  subject: 'Child spec worker',
  target: '#Pid<1.9.0>',
  thread: 2,
  timeoutMs: 5000,
  type: 'cart',
  variable: 'QUORATE_COOKIE',
  version: 2,
  waitingFor: 'the data directory',
  what: 'row',
  why: 'a sample cause',
};

function renderAll(table: ErrorTable): string {
  const lines = Object.entries(table).map(([condition, [, template]]) => {
    for (const [, name = ''] of template.matchAll(/<(\w+)>/g))
      assert.ok(name in SAMPLES, `${condition} has no sample for its field ${name}`);
    const { code, message } = renderError(table, condition, SAMPLES);
    return `${code} ${condition}: ${message}`;
  });
  return lines.join('\n');
}

test('the messages of all errors match the snapshot', () => {
  assertSnapshot(
    'error-messages',
    [
      RUNTIME_ERRORS,
      OTP_ERRORS,
      STORAGE_ERRORS,
      MEMBERSHIP_ERRORS,
      COORDINATION_ERRORS,
      ACTOR_ERRORS,
      SHARD_ERRORS,
      CRON_ERRORS,
      NODE_ERRORS,
      EXTERNAL_ERRORS,
      POSTGRES_ERRORS,
      ADMIN_ERRORS,
      REDIS_ERRORS,
      TRANSACTION_ERRORS,
    ]
      .map(renderAll)
      .join('\n\n'),
  );
});

test('an entry without a sample is detected', () => {
  assert.throws(() => renderAll({ fresh: ['badarg', 'It is <unheardOf>.'] }), /no sample for its field unheardOf/);
});

test('an error carries its code, its condition, its fields and its cause', () => {
  const cause = new Error('cause');
  const error = runtimeError('port_of_epmd', { port: 4369, host: 'db1' }, cause);
  assert.ok(error instanceof BadArgumentError);
  assert.deepEqual([error.code, error.cause], ['badarg', cause]);
  assert.deepEqual(error.details, { condition: 'port_of_epmd', port: 4369, host: 'db1' });
});

test('field values are inserted literally', () => {
  const table = { pair: ['badarg', '<left> and <right>'] } as const;
  assert.equal(renderError(table, 'pair', { left: '<right> $&', right: [] }).message, '<right> $& and (none)');
});
