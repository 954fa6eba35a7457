/** The statement with which an application stores a register in a transaction of its own. */
import { quoteName } from './sql.ts';
import { FORMAT } from './tables.ts';

/**
 * See `Backend.insertStatement`. It fails in a database without the namespace. The version is the lowest one, because
 * no batch records it, and a higher one would look like a lost write after a restart (witness.ts). The caller appends
 * a `WHERE` clause (actors/transactions/open-transaction.ts).
 */
export function renderInsert(schema: string, namespace: string): string {
  const name = quoteName(schema);
  const own = `SELECT namespace FROM ${name}.quorate_namespaces WHERE namespace = '${namespace}' AND format = ${FORMAT}`;
  return `INSERT INTO ${name}.quorate_values (namespace, id, version, previous, key, value)
SELECT (${own}), decode($1, 'base64'), 1, 0, decode($2, 'base64'), decode($3, 'base64')`;
}
