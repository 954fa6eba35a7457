/**
 * Runs the SQL recipe of docs/guides/locks.md on a real Postgres, with a holder that is paused between its read and
 * write.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { PostgresServer, skipWithoutPostgres } from '../kit/postgres.ts';
import { createLockCluster, hold, startThree, type LockProgram } from '../kv/kit/lock-programs.ts';
import { repositoryRoot } from '../../scripts/repository.ts';
import { findBlocks } from './blocks.ts';

/** `$1` is the token, `$2` the id of the row, and `$3` the new number of apples. */
interface Recipe {
  readonly migrate: string;
  readonly read: string;
  readonly write: string;
}

interface Result {
  readonly rows: readonly { readonly apples: number }[];
  readonly rowCount: number;
}

const ID = 7;
const skip = skipWithoutPostgres();

function documentedRecipe(): Recipe {
  const page = readFileSync(join(repositoryRoot, 'docs/guides/locks.md'), 'utf8');
  const blocks = findBlocks(page).filter(({ language }) => language === 'sql');
  const statements = blocks.flatMap(({ code }) => code.replaceAll(/--.*/g, '').match(/[^;]+;/g) ?? []);
  assert.equal(statements.length, 3);
  const [migrate, read, write] = statements as [string, string, string];
  return { migrate, read, write };
}

/** A and B each try to sell one of 10 apples: A reads and is paused, B gets the lock and reads, A writes, B writes. */
async function sellAcrossPause(t: TestContext, { migrate, read, write }: Recipe): Promise<object> {
  const { url } = await PostgresServer.start(t);
  const [a, b] = await startThree(await createLockCluster(t, 2000));
  const sql = (at: LockProgram, statement: string, ...parameters: unknown[]): Promise<Result> =>
    at.ask('sql', url, statement, parameters) as Promise<Result>;
  const lockAndRead = async (at: LockProgram): Promise<() => Promise<boolean>> => {
    const { token } = await hold(at, 'stock');
    const { apples } = (await sql(at, read, token, ID)).rows[0] ?? assert.fail('the read returned no row');
    return async () => (await sql(at, write, token, ID, apples - 1)).rowCount === 1;
  };
  await sql(a, `CREATE TABLE stock (id int PRIMARY KEY, apples int); INSERT INTO stock VALUES (${ID}, 10); ${migrate}`);

  const writeAtA = await lockAndRead(a);
  await a.freeze();
  const writeAtB = await lockAndRead(b);
  a.signal('SIGCONT');
  const hasSold = { a: await writeAtA(), b: await writeAtB() };
  return { hasSold, apples: (await sql(b, 'SELECT apples FROM stock')).rows[0]?.apples };
}

test('the documented recipe refuses the write of a holder that was paused', { skip }, async (t) => {
  assert.deepEqual(await sellAcrossPause(t, documentedRecipe()), { hasSold: { a: false, b: true }, apples: 9 });
});

test('negative control: checking the token only on write loses an update', { skip }, async (t) => {
  const recipe = {
    ...documentedRecipe(),
    read: 'SELECT apples, $1::bigint AS unused FROM stock WHERE id = $2',
    write: 'UPDATE stock SET apples = $3, token = $1 WHERE id = $2 AND token <= $1',
  };
  assert.deepEqual(await sellAcrossPause(t, recipe), { hasSold: { a: true, b: true }, apples: 9 });
});
