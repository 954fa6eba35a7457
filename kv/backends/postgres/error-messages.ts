/** The errors of the Postgres backend, in the format of runtime/error-messages.ts. */
import { errorFactory, type ErrorFactory } from '../../../runtime/internal.ts';
import { storeErrorFactory, type StoreErrorFactory } from '../../errors.ts';

export const POSTGRES_ERRORS = {
  pg_missing: ['module_not_found', 'Postgres mode needs the package pg. Run npm install pg.'],
  postgres_silent: ['timeout', 'The server did not respond within <timeoutMs> ms.'],
  postgres_invalid_option: ['badarg', 'startQuorate: postgres (or QUORATE_POSTGRES) <problem>.'],
  postgres_password_function: ['no_quorum', 'The password function failed. <why>'],
  postgres_unavailable: ['no_quorum', 'Postgres did not serve the request in time, and nothing was written. <why>'],
  postgres_outcome_unknown: ['unknown', 'Postgres did not confirm the write, which may have taken effect. <why>'],

  // These failures need an operator, so a start does not retry them.
  postgres_standby: ['backend_unavailable', 'The Postgres server is a standby. Use the URL of the primary.'],
  postgres_read_only: [
    'backend_unavailable',
    'Postgres is read-only: <why>. Use the URL of the primary, and check its disk space and default_transaction_read_only.',
  ],
  postgres_login: [
    'backend_unavailable',
    'Postgres refused the login: <why>. Check the user, the password and pg_hba.conf. In a URL, percent-encode the password.',
  ],
  postgres_no_database: [
    'backend_unavailable',
    'Postgres refused the connection: <why>. Create the database, or correct its name.',
  ],
  postgres_tls_required: [
    'backend_unavailable',
    'Postgres refused a connection without TLS: <why>. Add sslmode=verify-full to the URL, or set ssl.',
  ],
  postgres_tls_unsupported: [
    'backend_unavailable',
    'Postgres has no TLS: <why>. Enable it on the server, or remove sslmode and ssl.',
  ],
  postgres_certificate: [
    'backend_unavailable',
    'The certificate of Postgres is not trusted: <why>. Give its CA with sslrootcert=FILE in the URL, or as ssl.ca. If the provider has no CA, sslmode=no-verify encrypts without checking the server.',
  ],
  postgres_refused: [
    'backend_unavailable',
    'Cannot use Postgres: <why>. Check the option postgres and the privileges of the user.',
  ],
  postgres_statement_refused: [
    'backend_unavailable',
    'Postgres refused a statement: <why>. Check its disk space, and the triggers and constraints on the quorate_* tables.',
  ],
  postgres_tables_missing: [
    'backend_unavailable',
    'The tables or the sequence of quorate were dropped or replaced: <why>. Restore them, or stop all instances and start them again.',
  ],
  postgres_no_schema: [
    'backend_unavailable',
    'No schema of the search path exists for this user. Add schema=NAME to the URL.',
  ],
  postgres_former_running: [
    'backend_unavailable',
    'An earlier version of quorate is using this namespace. To upgrade, stop all instances, then start the new ones.',
  ],
  postgres_several_schemas: [
    'backend_unavailable',
    'Several schemas have the tables of quorate: <schemas>. Instances share locks only within one schema, so add the same schema=NAME to the URL of each.',
  ],
  postgres_other_schema: [
    'backend_unavailable',
    'The namespace <namespace> has its data in the schema <other>, and would start empty in <schema>. Set schema=<other>, or stop all instances and move the quorate_* tables with ALTER TABLE ... SET SCHEMA. For a separate store, choose another namespace.',
  ],
  postgres_second_store: [
    'backend_unavailable',
    'This database has its store in the schema <other>, and a second store in public would hide it. Set schema=<other>.',
  ],
  postgres_not_granted: [
    'backend_unavailable',
    'The tables of quorate are in the schema <schema>, and this user may not use them. Run this as their owner:\n<sql>',
  ],
  postgres_cannot_migrate: [
    'backend_unavailable',
    'This user may not create or upgrade the tables of quorate in the schema <schema>: <why>. Name a schema of its own with schema=NAME if the store is new, or run this SQL, which contains POSTGRES_SCHEMA, as a user who may:\n<sql>',
  ],
  postgres_newer_format: [
    'backend_unavailable',
    'A newer version of quorate has upgraded this namespace to format <format>. Stop this instance and upgrade quorate.',
  ],
} as const;

export const postgresError: ErrorFactory<typeof POSTGRES_ERRORS> = errorFactory(POSTGRES_ERRORS);
export const postgresStoreError: StoreErrorFactory<typeof POSTGRES_ERRORS> = storeErrorFactory(POSTGRES_ERRORS);
