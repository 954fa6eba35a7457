/** Finds the other roles and tools that can reach the tables of a store. */
import type { Query } from '../../backends/postgres/client.ts';
import { GRANTEE } from '../../backends/postgres/privileges.ts';
import { FORMER_TABLES } from '../../backends/postgres/schema.ts';
import { quoteText } from '../../backends/postgres/sql.ts';
import { SEQUENCE, TABLES } from '../../backends/postgres/tables.ts';
import { ok, warning, type Finding } from './finding.ts';

/** What an application needs to send in its own transactions. */
const SENDING = "(relname, privilege_type) IN (('quorate_values', 'INSERT'), ('quorate_namespaces', 'SELECT'))";

export async function checkExposure(query: Query, schema: string): Promise<Finding[]> {
  const objects = `SELECT c.oid, format('%I.%I', nspname, relname) AS object, relname, relowner, relacl
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname = ${quoteText(schema)} AND relname = ANY ('{${[...TABLES, SEQUENCE, ...FORMER_TABLES].join()}}')`;
  const [found] = await query<{ roles: string | null; objects: string | null }>(
    `SELECT string_agg(DISTINCT ${GRANTEE}, ', ') AS roles, string_agg(DISTINCT object, ', ') AS objects
     FROM (${objects}) o,
       LATERAL (SELECT relacl UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = o.oid) acls (acl), aclexplode(acl)
     WHERE grantee NOT IN (relowner, (SELECT oid FROM pg_roles WHERE rolname = current_user)) AND NOT ${SENDING}`,
  );
  const roles =
    found?.roles == null
      ? ok('exposure', 'No other role has been granted access to the stored data.')
      : warning(
          'exposure',
          `Other roles can read or change the stored data, which includes the cookie: ${found.roles}. ` +
            `Run this for those that no instance depends on:\nREVOKE ALL ON ${found.objects} FROM ${found.roles};`,
        );
  if (schema !== 'public') return [roles];
  const message =
    'The tables are in public, where tools such as drizzle-kit push drop them. Move them as "The schema" on the Postgres page of the manual describes.';
  return [roles, warning('exposure', message)];
}
