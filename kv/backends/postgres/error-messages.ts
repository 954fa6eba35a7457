/** The errors of the Postgres backend, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../../runtime/internal.ts';
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';

export const POSTGRES_ERRORS = {
  pg_missing: ['module_not_found', 'Postgres mode needs the package pg. Run npm install pg.'],
  postgres_silent: ['timeout', 'The server did not respond within <timeoutMs> ms.'],
  postgres_standby: ['no_quorum', 'The server is a standby. Use the URL of the primary.'],
  postgres_unavailable: ['no_quorum', 'Postgres did not serve the request in time, and nothing was written. <why>'],
  postgres_outcome_unknown: ['unknown', 'Postgres did not confirm the write, which may have taken effect. <why>'],
} as const;

export const postgresError: ErrorFactory<typeof POSTGRES_ERRORS> = errorFactory(POSTGRES_ERRORS);
export const postgresStoreError: StoreErrorFactory<typeof POSTGRES_ERRORS> = storeErrorFactory(POSTGRES_ERRORS);
