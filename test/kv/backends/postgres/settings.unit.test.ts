/** The option `postgres`, as people write it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import pg from 'pg';
import { clientConfigOf, readPostgres } from '../../../../kv/backends/postgres/settings.ts';
import { badarg } from '../../../kit/errors.ts';

const CLEAN = 'postgres://app:hunter2@db:5432/app';

test('quotes, whitespace and the case of the scheme do not change a URL', () => {
  for (const given of [`"${CLEAN}"`, ` '${CLEAN}'\r\n`, `\ufeff${CLEAN}`, CLEAN.replace('postgres', 'POSTGRES')])
    for (const option of [given, { connectionString: given }])
      assert.deepEqual(clientConfigOf(readPostgres(option)).connectionString, CLEAN);
});

test('unusual URLs that pg understands are passed on', () => {
  const endings = ['app@/app?host=/run/db', '/app', '[::1]:5432/a', 'db/a?user=me@corp', 'a:p@ss@db/a', 'a@%2Frun:5/a'];
  for (const url of endings.map((ending) => `postgresql://${ending}`))
    assert.equal(clientConfigOf(readPostgres(url)).connectionString, url);
});

test('a refusal names the cause, and hides the password', () => {
  const cases: [unknown, RegExp][] = [
    ['', /empty/],
    [`"${CLEAN}`, /quot/],
    [`${CLEAN}'`, /quot/],
    [`jdbc:${CLEAN}`, /JDBC/],
    [`psql '${CLEAN}'`, /before/],
    ['${DATABASE_URL}', /expanded/],
    ['postgresql+asyncpg://app:hunter2@db/app', /driver/],
    ['postgres://app:hunter2#1@db/app', /encode/],
    ['postgres://app:12/hunter2@db/app', /encode/],
    ['postgres://app:hunter2?@db/app', /encode/],
    ['postgres://app:a@hunter2/b@db/app', /encode/],
    ['postgres://app:hunter2@one:5432,two:5432/app', /several hosts/],
    ['postgres://app:hunter2@db:port/app', /port/],
    [`${CLEAN}?schema=`, /schema/],
    [{}, /neither/],
    [{ connectionString: undefined, ssl: true }, /neither/],
    [{ host: undefined, database: 'app', password: 'hunter2' }, /neither/],
    [{ host: 'db', ssl: { checkServerIdentity: () => undefined } }, /plain data/],
    [new pg.Pool({ connectionString: CLEAN }), /pool/],
  ];
  for (const [option, problem] of cases)
    assert.throws(
      () => readPostgres(option),
      (error) => badarg({ problem })(error) && !inspect(error).includes('hunter2'),
    );
});

test('a configuration that pg has already used keeps its secrets', () => {
  const { options } = new pg.Pool({ host: 'db', password: 'hunter2', ssl: { key: Buffer.from('key') } });
  const { password, ssl } = clientConfigOf(readPostgres(options));
  assert.deepEqual([password, ssl], ['hunter2', { key: Buffer.from('key') }]);
});
