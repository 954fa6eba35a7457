/** SQL about the roles that may use quorate's objects. */

/** An SQL expression for the name of the role `grantee`, as GRANT and REVOKE take it. */
export const GRANTEE = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END";

const HERE = '(SELECT oid FROM pg_namespace WHERE nspname = current_schema())';

/**
 * Revokes what ALTER DEFAULT PRIVILEGES has given to other roles. `objects` is a query for the columns `object`,
 * `owner` and `acl`.
 */
function revokeOthers(objects: string): string {
  return `DO $$
DECLARE
  statement text;
BEGIN
  FOR statement IN SELECT DISTINCT format('REVOKE ALL ON %s FROM %s CASCADE', object, ${GRANTEE})
    FROM (${objects}) objects, aclexplode(acl) WHERE grantee <> owner
  LOOP
    EXECUTE statement;
  END LOOP;
END $$;
`;
}

/** A store that is in use keeps its grants, because other roles may run instances. */
const IS_UNUSED = 'NOT EXISTS (SELECT FROM quorate_namespaces)';

/** Applies to the tables and sequences of an unused store in the current schema. */
export function protectTables(names: readonly string[]): string {
  return revokeOthers(`SELECT oid::regclass::text AS object, relowner AS owner, relacl AS acl FROM pg_class
      WHERE relnamespace = ${HERE}
        AND relname = ANY ('{${names.join()}}')
        AND ${IS_UNUSED}`);
}

/** Applies to the functions of an unused store in the current schema. */
export function protectFunctions(names: readonly string[]): string {
  return revokeOthers(`SELECT 'ROUTINE ' || oid::regprocedure AS object, proowner AS owner,
        coalesce(proacl, acldefault('f', proowner)) AS acl FROM pg_proc
      WHERE pronamespace = ${HERE}
        AND proname = ANY ('{${names.join()}}')
        AND ${IS_UNUSED}`);
}

/** Applies to the current schema. */
export const PROTECT_SCHEMA: string = revokeOthers(
  `SELECT 'SCHEMA ' || oid::regnamespace AS object, nspowner AS owner, nspacl AS acl FROM pg_namespace
      WHERE nspname = current_schema()`,
);
