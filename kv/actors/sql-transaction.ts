/** The `transaction` option of a send, which stores the message in the application's own Postgres transaction. */
import { hasCode } from '../../runtime/index.ts';
import type { Scheduler } from '../../runtime/internal.ts';
import { registersAt } from '../coordination/registers.ts';
import { sortKeyOf } from '../order.ts';
import { actorError } from './error-messages.ts';

/** A `pg` client, or any function that runs SQL with the parameters `$1`, `$2` and so on. */
export type SqlRunner = SqlQuery | { query: SqlQuery };
type SqlQuery = (sql: string, values: string[]) => PromiseLike<unknown>;

/** A pool would run the statement on another connection, and so commit it at once. */
export function isSqlRunner(runner: unknown): boolean {
  const { query, idleCount } = Object(runner) as { query?: unknown; idleCount?: unknown };
  return typeof runner === 'function' || (typeof query === 'function' && idleCount === undefined);
}

/** The codes of a missing table, and of a missing namespace. */
const WRONG_DATABASE = ['42P01', '23502'];

/** The statement must be issued during the send. Later, it could follow the application's ROLLBACK and commit. */
export function inserter(
  at: Scheduler,
  operation: string,
  runner: SqlRunner,
): (entry: string, bytes: string) => Promise<void> {
  const sql = registersAt(at).insertStatement();
  if (sql === null) throw actorError('actor_transaction_mode', 'not-applied', { operation });
  return async (entry, bytes) => {
    const values = [sortKeyOf(entry), entry, bytes].map((text) => Buffer.from(text, 'latin1').toString('base64'));
    try {
      await ('query' in runner ? runner.query(sql, values) : runner(sql, values));
    } catch (error) {
      if (!WRONG_DATABASE.some((code) => hasCode(error, code))) throw error;
      throw actorError('actor_transaction_database', 'not-applied', { operation }, error);
    }
  };
}
