/** The `transaction` option of a send, which stores the message in the application's own Postgres transaction. */
import type { Scheduler } from '../../../runtime/internal.ts';
import { registersAt } from '../../coordination/registers.ts';
import { sortKeyOf } from '../../order.ts';
import { actorError } from '../error-messages.ts';
import { contains, insertInTransaction, type SqlQuery } from './open-transaction.ts';

/** A `pg` client, or a function that runs SQL with the parameters `$1`, `$2` and so on, and returns the result. */
export type SqlRunner = SqlQuery | { query: SqlQuery };

/** The database would refuse a `pg` pool too, but a pool whose connections are all in transactions never answers. */
export function isSqlRunner(runner: unknown): boolean {
  const { query, idleCount } = Object(runner) as { query?: unknown; idleCount?: unknown };
  return typeof runner === 'function' || (typeof query === 'function' && idleCount === undefined);
}

/** The codes of a missing table, and of a missing namespace. */
const WRONG_DATABASE = ['42P01', '23502'];

/** The first statement must be issued during the send. Later, it could join the application's next transaction. */
export function inserter(
  at: Scheduler,
  operation: string,
  runner: SqlRunner,
): (entry: string, bytes: string) => Promise<void> {
  const sql = registersAt(at).insertStatement();
  if (sql === null) throw actorError('actor_transaction_mode', 'not-applied', { operation });
  const query: SqlQuery = (text, values) => ('query' in runner ? runner.query(text, values) : runner(text, values));
  return async (entry, bytes) => {
    const values = [sortKeyOf(entry), entry, bytes].map((text) => Buffer.from(text, 'latin1').toString('base64'));
    try {
      await insertInTransaction(at.env, operation, query, { sql, values });
    } catch (error) {
      if (!WRONG_DATABASE.some((code) => contains(error, code))) throw error;
      throw actorError('actor_transaction_database', 'not-applied', { operation }, error);
    }
  };
}
