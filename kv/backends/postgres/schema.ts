/**
 * Finds the schema with quorate's tables, and creates or upgrades them. An instance does this once, and then qualifies
 * every table. The choice must not depend on the role or the session, or two instances would each hold the same lock.
 */
import { hasCode } from '../../../runtime/index.ts';
import { externalError } from '../buckets/error-messages.ts';
import type { Query } from './client.ts';
import { postgresError } from './error-messages.ts';
import { REVISION } from './functions.ts';
import { PROTECT_SCHEMA, protectFunctions } from './privileges.ts';
import { FUNCTIONS } from './procedure.ts';
import type { PostgresSettings } from './settings.ts';
import { quoteName, quoteText } from './sql.ts';
import { FORMAT, POSTGRES_SCHEMA, SEQUENCE, TABLES } from './tables.ts';

/** Other tools manage `public`: data APIs serve its tables, and ORMs drop those that they do not know. */
const DEFAULT_SCHEMA = 'quorate';
/** The key of an advisory lock: "quorate" in ASCII. */
const SETUP_LOCK = 0x71756f72617465n;
/** The first of the two keys of a namespace's advisory lock: "quor" in ASCII. */
const NAMESPACE_LOCK = 0x71756f72;
const NO_PRIVILEGE = '42501';
/** The tables of format 1, which a migration empties. */
export const FORMER_TABLES: readonly string[] = ['quorate_registers', 'quorate_writers'];
const FUNCTION_NAMES: readonly string[] = FUNCTIONS.match(/(?<=^CREATE OR REPLACE (?:FUNCTION|PROCEDURE) )\w+/gm) ?? [];

/** A schema that has quorate's tables. */
interface Found {
  readonly name: string;
  /** Whether the tables are newer than format 1, which did not record the format of a namespace. */
  readonly hasFormat: boolean;
  /** Whether nothing is missing, and the functions have the present revision. */
  readonly isCurrent: boolean;
  readonly formerTables: readonly string[];
  readonly isOnPath: boolean;
  readonly isGranted: boolean;
}

/** Another instance is preparing the tables or a namespace. */
export const BUSY: Error = new Error('Another instance is upgrading the tables.');

/**
 * Begins a transaction in which no other instance prepares the tables, or this namespace, and which sees the work of
 * the one before. Each namespace has its own lock, so that a long migration does not delay other applications.
 */
export async function beginTurn(query: Query, searchPath: string | null, namespace?: string): Promise<void> {
  const lock = namespace === undefined ? SETUP_LOCK : `${NAMESPACE_LOCK}, hashtext('${namespace}')`;
  const [turn] = await query<{ taken: string }>(
    [
      'BEGIN ISOLATION LEVEL READ COMMITTED',
      "SET LOCAL lock_timeout = '2s'",
      "SET LOCAL idle_in_transaction_session_timeout = '5s'",
      // Behind a pooler, the session may have the search path of another client.
      searchPath === null
        ? 'SET LOCAL search_path TO DEFAULT'
        : `SELECT set_config('search_path', ${quoteText(searchPath)}, true)`,
      `SELECT pg_try_advisory_xact_lock(${lock})::text AS taken`,
    ].join(';'),
  );
  if (turn?.taken !== 'true') throw BUSY;
}

/**
 * Resolves to the name of the schema. `open` refuses a namespace that is missing or outdated, and `try` rolls its
 * changes back. After a rejection, the connection must be closed.
 */
export async function prepareSchema(
  query: Query,
  settings: PostgresSettings,
  namespace: string,
  intent: 'create' | 'open' | 'try' = 'create',
): Promise<string> {
  await beginTurn(query, settings.searchPath);
  const [session] = await query<{ role: string; current: string | null }>(
    'SELECT current_user::text AS role, current_schema()::text AS current',
  );
  const { role, current } = session as NonNullable<typeof session>;
  const found = await findTables(query);
  const schema = choose(found, settings, current);
  const own = found.find(({ name }) => name === schema);
  const grant = renderGrants(schema, role, own?.formerTables ?? []);
  if (intent === 'open' && (own === undefined || (own.isGranted && !(await hasNamespace(query, own, namespace)))))
    throw externalError('store_missing', { backend: 'postgres', namespace });
  if (
    intent === 'open' &&
    own?.isGranted === true &&
    !(own.hasFormat && (await hasNamespace(query, own, namespace, FORMAT)))
  )
    throw externalError('store_outdated', { backend: 'postgres', namespace });
  if (own === undefined) await assertNotInUse(query, found, schema, namespace);
  else if (settings.schema === null && settings.searchPath === null) await assertNotMoved(query, found, own, namespace);
  if (own?.isCurrent !== true) await createTables(query, schema, grant, own === undefined);
  else if (!own.isGranted) throw postgresError('postgres_not_granted', { schema, sql: grant });
  await query(intent === 'try' ? 'ROLLBACK' : 'COMMIT');
  return schema;
}

function renderGrants(schema: string, role: string, formerTables: readonly string[]): string {
  const qualified = (names: readonly string[]): string => names.map((one) => `${quoteName(schema)}.${one}`).join(', ');
  const privileges = [
    `USAGE ON SCHEMA ${quoteName(schema)}`,
    `SELECT, INSERT, UPDATE, DELETE ON ${qualified([...TABLES, ...formerTables])}`,
    `USAGE ON SEQUENCE ${qualified([SEQUENCE])}`,
    `EXECUTE ON ROUTINE ${qualified(FUNCTION_NAMES)}`,
  ];
  return privileges.map((privilege) => `GRANT ${privilege} TO ${quoteName(role)};`).join('\n');
}

/** Lists the schemas in the order of the search path. Every role may read the catalog. */
async function findTables(query: Query): Promise<Found[]> {
  const required = [...TABLES, SEQUENCE, ...FUNCTION_NAMES];
  const privileges = ['SELECT', 'INSERT', 'UPDATE', 'DELETE'].map((one) => `has_table_privilege(oid, '${one}')`);
  const rows = await query<Record<string, string | null>>(
    `SELECT nspname::text AS name, string_agg(object, ' ') AS objects, min(revision)::text AS revision,
       array_position(current_schemas(false), nspname)::text AS position,
       bool_and(has_schema_privilege(n.oid, 'USAGE') AND granted)::text AS granted
     FROM pg_namespace n JOIN (
       SELECT relnamespace AS oid, relname AS object, relkind = 'r' AS is_table, NULL::integer AS revision,
         CASE relkind WHEN 'S' THEN has_sequence_privilege(oid, 'USAGE') ELSE ${privileges.join(' AND ')} END AS granted
       FROM pg_class WHERE relkind IN ('r', 'S') AND relname = ANY ('{${[...TABLES, SEQUENCE, ...FORMER_TABLES].join()}}')
       UNION ALL
       SELECT pronamespace, proname, false,
         coalesce(substring(prosrc FROM '-- revision ([0-9]+)')::integer, 0), has_function_privilege(oid, 'EXECUTE')
       FROM pg_proc WHERE proname = ANY ('{${FUNCTION_NAMES.join()}}')
     ) objects USING (oid)
     GROUP BY nspname HAVING bool_or(is_table) ORDER BY array_position(current_schemas(false), nspname), nspname`,
  );
  return rows.map(({ name, objects, revision, position, granted }) => {
    const names = String(objects).split(' ');
    return {
      name: String(name),
      hasFormat: TABLES.every((one) => names.includes(one)),
      isCurrent: required.every((one) => names.includes(one)) && Number(revision) >= REVISION,
      formerTables: FORMER_TABLES.filter((one) => names.includes(one)),
      isOnPath: position !== null,
      isGranted: granted === 'true',
    };
  });
}

/**
 * Unless the application names a schema, all roles use the only schema that has the tables. Among several, the default
 * is `public`, where earlier versions created the store, or else `quorate`. The search paths of two roles may lead to
 * different schemas, so they must not decide.
 */
function choose(found: readonly Found[], { schema, searchPath }: PostgresSettings, current: string | null): string {
  if (schema !== null) return schema;
  const [first] = found;
  if (searchPath !== null) {
    const chosen = first?.isOnPath === true ? first.name : current;
    if (chosen === null) throw postgresError('postgres_no_schema', {});
    return chosen;
  }
  if (first === undefined) return DEFAULT_SCHEMA;
  if (found.length === 1 || (first.isOnPath && first.name === 'public')) return first.name;
  const names = found.map(({ name }) => name);
  if (names.includes(DEFAULT_SCHEMA) && !names.includes('public')) return DEFAULT_SCHEMA;
  throw postgresError('postgres_several_schemas', { schemas: names.join(', ') });
}

/**
 * Refuses to start empty if the same URL without `schema` leads to data. Version 0.1.0 ignored that parameter. New
 * tables in `public` are refused beside any default store, because they would become the default in its place.
 */
async function assertNotInUse(query: Query, found: readonly Found[], schema: string, namespace: string): Promise<void> {
  if (schema === 'public' && found.some(({ name }) => name === DEFAULT_SCHEMA))
    throw postgresError('postgres_second_store', { other: DEFAULT_SCHEMA });
  for (const other of found.filter(({ name, isOnPath }, i) => name === DEFAULT_SCHEMA || (i === 0 && isOnPath)))
    if (await hasNamespace(query, other, namespace))
      throw postgresError('postgres_other_schema', { namespace, schema, other: other.name });
}

/** The same URL led to another schema for as long as that was the only one with the tables. */
async function assertNotMoved(query: Query, found: readonly Found[], own: Found, namespace: string): Promise<void> {
  if (found.length === 1 || (await hasNamespace(query, own, namespace))) return;
  for (const other of found)
    if (await hasNamespace(query, other, namespace))
      throw postgresError('postgres_several_schemas', { schemas: `${own.name}, ${other.name}` });
}

async function hasNamespace(
  query: Query,
  { name, isGranted }: Found,
  namespace: string,
  format?: number,
): Promise<boolean> {
  const condition = `namespace = '${namespace}'${format === undefined ? '' : ` AND format >= ${format}`}`;
  const sql = `SELECT FROM ${quoteName(name)}.quorate_namespaces WHERE ${condition}`;
  return isGranted && (await query(sql)).length > 0;
}

async function createTables(query: Query, schema: string, grant: string, isNew: boolean): Promise<void> {
  // Even with IF NOT EXISTS, CREATE SCHEMA needs a privilege that few roles have.
  const existing = await query(`SELECT FROM pg_namespace WHERE nspname = ${quoteText(schema)}`);
  const enter = `SET LOCAL search_path = ${quoteName(schema)};\n`;
  const sql = [
    existing.length > 0 ? enter : `CREATE SCHEMA ${quoteName(schema)};\n${enter}${PROTECT_SCHEMA}`,
    POSTGRES_SCHEMA,
    isNew ? protectFunctions(FUNCTION_NAMES) : '',
  ].join('');
  await query(sql).catch((error: unknown) => {
    // A schema that the role may not use is left out of the search path, which gives the code of a missing schema.
    const { cause } = error as Error;
    if (!hasCode(cause, NO_PRIVILEGE) && !hasCode(cause, '3F000')) throw error;
    const fields = { schema, why: (cause as Error).message, sql: `BEGIN;\n${sql}${grant}\nCOMMIT;` };
    throw postgresError('postgres_cannot_migrate', fields, cause);
  });
}
