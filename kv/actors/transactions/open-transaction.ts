/**
 * Runs an INSERT through the application's own Postgres client, and only inside a transaction. It knows nothing about
 * what is inserted, and trusts only the answers of the database.
 *
 * One statement cannot tell whether it follows a BEGIN, so there are two. The first adds a random token to a setting
 * that is local to its transaction. The second inserts only if it finds that token. It finds none in autocommit mode,
 * on another connection of a pool, or after a COMMIT or a ROLLBACK between the two. The session keeps no state, so a
 * pooler in transaction mode works.
 */
import type { Env } from '../../../runtime/index.ts';
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';
import { randomId } from '../../random-id.ts';

export const TRANSACTION_ERRORS = {
  actor_transaction_not_run: [
    'invalid_value',
    '<operation>: options.transaction returned no result, so the message was not stored. It must run the statement and return the result of the query.',
  ],
  actor_transaction_not_open: [
    'invalid_value',
    '<operation>: options.transaction is not in an open transaction, so nothing was stored. Use the transaction, not the pool, and await the send in it.',
  ],
} as const;

const transactionError: StoreErrorFactory<typeof TRANSACTION_ERRORS> = storeErrorFactory(TRANSACTION_ERRORS);

export type SqlQuery = (sql: string, values: string[]) => PromiseLike<unknown>;

/**
 * An `INSERT ... SELECT` without a `WHERE`. Each parameter must occur once and in order, because applications replace
 * them with the placeholders of their own library.
 */
export interface Insert {
  readonly sql: string;
  readonly values: readonly string[];
}

/** The setting has the tokens of all sends that are between their two statements. */
const SETTING = "'quorate.sends'";
const TOKENS = `current_setting(${SETTING}, true)`;
/** The depth at which libraries put a column in their results, or the code of Postgres in their errors. */
const DEPTH_MAX = 5;

const parameter = (number: number): string => `CAST($${number} AS text)`;

/** The database computes the receipt, so a query object that merely holds the SQL and its values does not have it. */
const selectReceipt = (token: string, tokens: string): string =>
  `SELECT concat('ran ', ${token}, left(set_config(${SETTING}, ${tokens}, true), 0)) AS receipt`;

/** Rejects with `invalid_value` if nothing was inserted, and with whatever `query` throws. */
export async function insertInTransaction(env: Env, operation: string, query: SqlQuery, insert: Insert): Promise<void> {
  const token = randomId(env, 8);
  const hasRun = async (sql: string, values: string[]): Promise<boolean> => {
    const result = await query(sql, values);
    // Some functions, such as Prisma's $executeRawUnsafe, return only the number of rows.
    return result === 1 || contains(result, `ran ${token}`);
  };
  // The INSERT is not handed to a function that fails here, because that function might still run it later.
  if (!(await hasRun(selectReceipt(parameter(1), `concat(${TOKENS}, ${parameter(2)})`), [token, token])))
    throw transactionError('actor_transaction_not_run', 'not-applied', { operation });

  const count = insert.values.length;
  const sql = `WITH inserted AS (${insert.sql} WHERE strpos(${TOKENS}, ${parameter(count + 1)}) > 0 RETURNING 1)
${selectReceipt(parameter(count + 2), `replace(${TOKENS}, ${parameter(count + 3)}, '')`)} FROM inserted`;
  if (!(await hasRun(sql, [...insert.values, token, token, token])))
    throw transactionError('actor_transaction_not_open', 'not-applied', { operation });
}

/** Whether the text is somewhere in a result or an error. Each library wraps those of the driver in its own way. */
export function contains(root: unknown, text: string): boolean {
  let level = new Set([root]);
  for (let depth = 0; depth < DEPTH_MAX && !level.has(text); depth++) level = new Set([...level].flatMap(fieldsOf));
  return level.has(text);
}

/** It includes the `cause` of an error, which is not enumerable, and calls no getter. */
function fieldsOf(value: unknown): unknown[] {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return [];
  return Object.values(Object.getOwnPropertyDescriptors(value)).map((field) => field.value as unknown);
}
