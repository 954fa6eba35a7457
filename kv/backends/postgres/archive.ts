/** Backups and restores in Postgres mode. A snapshot is one transaction on a connection of its own. */
import { sortKeyOfRegister } from '../register-order.ts';
import type { Archive, RegisterSnapshot } from '../backend.ts';
import { MISSING, type RegisterState } from '../registers.ts';
import type { Client, Query, Statement } from './client.ts';
import { postgresStoreError } from './error-messages.ts';
import { ROWS_MAX, type Exchange, type Reply } from './exchange.ts';
import { describeFailure } from './failures.ts';
import { pageOfRows } from './pages.ts';
import { parseReply, quoteName, statementsIn, type ResultRow } from './sql.ts';
import { SEQUENCE } from './tables.ts';

const NO_WORK: Exchange = {
  follower: '',
  writers: [],
  reset: null,
  batch: null,
  follows: null,
  reads: [],
  pages: [],
  hintsAfter: null,
};

export function postgresArchive(connect: () => Client, schema: string, namespace: string): Archive {
  const [home, own] = [quoteName(schema), `namespace = '${namespace}'`];
  return {
    async snapshot() {
      const client = connect();
      const [counted] = await queryOn(client)<{ size: string }>(
        `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
         SET LOCAL idle_in_transaction_session_timeout = '60s'; SET LOCAL statement_timeout = '60s';
         SELECT count(*)::text AS size FROM ${home}.quorate_values WHERE ${own} AND value IS NOT NULL`,
      );
      const ask = async (work: Partial<Exchange>): Promise<Reply> => {
        const exchange = { ...NO_WORK, ...work };
        const [row] = await queryOn(client)<ResultRow>(statementsIn(schema, namespace)(exchange));
        return parseReply(exchange, row as ResultRow);
      };
      return { ...registersOf(ask), size: Number(counted?.size), close: async () => client.close() };
    },
    async raiseVersions(version) {
      const client = connect();
      const sequence = `${home}.${SEQUENCE}`.replaceAll("'", "''");
      await queryOn(client)(
        `UPDATE ${home}.quorate_namespaces SET base = greatest(base, ${version} - nextval('${sequence}')) WHERE ${own}`,
      );
      client.close();
    },
  };
}

function registersOf(ask: (work: Partial<Exchange>) => Promise<Reply>): Pick<RegisterSnapshot, 'read' | 'page'> {
  return {
    read: async (key) => ((await ask({ reads: [sortKeyOfRegister(key)] })).rows[0] ?? MISSING) as RegisterState,
    async page(range, limit, { valueBytes = Infinity, isReverse = false } = {}) {
      const request = { range, limit: Math.min(limit, ROWS_MAX), valueBytes, isReverse };
      return pageOfRows((await ask({ pages: [request] })).pages[0] ?? [], request);
    },
  };
}

/** A failure closes the connection. */
function queryOn(client: Client): Query {
  return <Row>(sql: Statement | string) =>
    client.query<Row>(sql).catch((error: unknown) => {
      client.close();
      throw postgresStoreError('postgres_unavailable', 'not-applied', { why: describeFailure(error as Error) }, error);
    });
}
