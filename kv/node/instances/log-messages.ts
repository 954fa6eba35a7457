/** The log lines that only Postgres and Redis mode have, by code. */
import { info, warn, type LogTable } from '../../../runtime/internal.ts';

export interface ExternalLogFields {
  postgres_schema: { schema: string };
  backend_recovered: { waitMs: number };
}

export const EXTERNAL_LOG: LogTable<ExternalLogFields> = {
  postgres_schema: info((f) => `The tables are in the schema ${f.schema}.`),
  backend_recovered: warn(
    (f) =>
      `The database has crashed, failed over or been restored, so it may have lost recent writes. No lock is granted for ${f.waitMs} ms, until a holder that it has forgotten must have stopped.`,
  ),
};
