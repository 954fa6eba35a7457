/**
 * Creates the row of a namespace, or upgrades the namespace in one transaction, which locks earlier versions out. The
 * instance does this itself, because only it can compute the sort keys for the registers of format 1. The old tables
 * and functions stay for the other namespaces.
 */
import { dueMsOf } from '../buckets/stored-cell.ts';
import { sortKeyOfRegister } from '../register-order.ts';
import { rangeOf, selectorOf } from '../registers.ts';
import type { Query } from './client.ts';
import { postgresError } from './error-messages.ts';
import { CLOCK, DATABASE, LOCATION } from './functions.ts';
import { beginTurn } from './schema.ts';
import { arrayOf, byteaArray, fromBase64, quoteName } from './sql.ts';
import { FORMAT, SEQUENCE } from './tables.ts';

/** With the default lease, an instance of an earlier version writes every 3 s. */
const QUIET_MS = 4000;
const MOVED_AT_ONCE = 2000;
/** This bounds the memory for the keys, and the time that one statement takes to copy the values. */
const BYTES_AT_ONCE = 1 << 20;

/** After a rejection, the connection must be closed. */
export async function prepareNamespace(query: Query, schema: string, namespace: string): Promise<void> {
  const own = `namespace = '${namespace}'`;
  const current = `SELECT FROM ${quoteName(schema)}.quorate_namespaces WHERE ${own} AND format >= ${FORMAT}`;
  if ((await query(current)).length > 0) return;
  await beginTurn(query, `${quoteName(schema)}, pg_temp`, namespace);
  // The time of the last write is the counter in format 1, and that of the last batch in format 2. The planner's
  // settings do not rely on statistics of the old table.
  const [found] = await query<{ format: string; quiet: string }>(
    `SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') IN ('off', 'local');
     SET LOCAL enable_seqscan = off; SET LOCAL enable_nestloop = off; SET LOCAL jit = off;
     INSERT INTO quorate_namespaces (namespace, counter, generation, format) VALUES ('${namespace}', 0, ${CLOCK}, 0)
     ON CONFLICT DO NOTHING;
     SELECT format::text, (abs(${CLOCK} - greatest(counter, (SELECT max(written) FROM quorate_batches WHERE ${own})))
       >= ${1000 * QUIET_MS})::text AS quiet
     FROM quorate_namespaces WHERE ${own} FOR UPDATE`,
  );
  const format = Number(found?.format);
  if (format >= FORMAT) return void (await query('COMMIT'));
  // The migration locks the former version out, so a single new instance would take down a running fleet.
  if (found?.quiet !== 'true') throw postgresError('postgres_former_running', {});
  if (format === 1) await moveRegisters(query, namespace);
  await (format === 2 ? takeOver(query, namespace) : recordServer(query, namespace));
  await fillDueTimes(query, namespace);
  // An instance of format 1 that was paused finds the counter lower than before, and so trusts no read of the emptied
  // table. A batch of format 2 that has already checked the format finds another base, and is rolled back.
  await query(
    `UPDATE quorate_namespaces SET format = ${FORMAT}, counter = 0, counter_copy = 0,
       base = greatest(base + 1, greatest(counter, ${CLOCK}) - nextval('${SEQUENCE}')) WHERE ${own};
     COMMIT`,
  );
}

/**
 * The lock waits for the transactions that have already written a register, which would otherwise commit after the
 * upgrade. Format 2 located the server's row by a file node. A row that does not match still shows a recovery.
 */
async function takeOver(query: Query, namespace: string): Promise<void> {
  await query(
    `LOCK TABLE quorate_values IN SHARE MODE;
     UPDATE quorate_servers SET location = ${LOCATION}
     WHERE namespace = '${namespace}' AND location = ${DATABASE} || ' ' || pg_relation_filenode('quorate_namespaces')`,
  );
}

async function recordServer(query: Query, namespace: string): Promise<void> {
  await query(
    `DELETE FROM quorate_servers WHERE namespace = '${namespace}';
     INSERT INTO quorate_servers VALUES ('${namespace}', ${LOCATION}, pg_postmaster_start_time(), 0, 0, 0, 0)`,
  );
}

async function moveRegisters(query: Query, namespace: string): Promise<void> {
  const own = `namespace = '${namespace}'`;
  for (let after = ''; ;) {
    const rows = await query<{ id: string; key: string }>(
      `SELECT encode(id, 'base64') AS id, encode(key, 'base64') AS key FROM (
         SELECT *, sum(bytes) OVER (ORDER BY id) - bytes AS before FROM (
           SELECT id, key, octet_length(key) + coalesce(octet_length(value), 0) AS bytes FROM quorate_registers
           WHERE ${own} AND id > decode('${after}', 'base64') ORDER BY id LIMIT ${MOVED_AT_ONCE}) found) sized
       WHERE before < ${BYTES_AT_ONCE} ORDER BY sized.id`,
    );
    const last = rows.at(-1);
    if (last === undefined) break;
    const ids = byteaArray(rows.map(({ key }) => sortKeyOfRegister(fromBase64(key))));
    await query({
      text: `WITH moved AS (
         DELETE FROM quorate_registers WHERE ${own} AND id > decode('${after}', 'base64') AND id <= decode('${last.id}', 'base64')
         RETURNING *
       ), numbered AS (SELECT row_number() OVER (ORDER BY id) AS place, * FROM moved)
       INSERT INTO quorate_values SELECT namespace, item, version, 0, key, value
       FROM numbered JOIN unnest($1::bytea[]) WITH ORDINALITY AS n (item, place) USING (place)
       WHERE value IS NOT NULL`,
      values: [ids],
    });
    after = last.id;
  }
  await query(`DELETE FROM quorate_writers WHERE ${own}`);
}

/** Earlier formats had no column `due`. The value of a bucket's key that begins with a zero has no lifetime. */
async function fillDueTimes(query: Query, namespace: string): Promise<void> {
  const own = `namespace = '${namespace}'`;
  const { from, to } = rangeOf(selectorOf('$bucket'));
  for (let after = from; ;) {
    const rows = await query<{ id: string; key: string; cell: string | null }>({
      text: `SELECT encode(id, 'base64') AS id, encode(key, 'base64') AS key, encode(cell, 'base64') AS cell FROM (
         SELECT *, sum(bytes) OVER (ORDER BY id) - bytes AS before FROM (
           SELECT id, key, CASE WHEN substring(value FOR 1) <> decode('00', 'hex') THEN value END AS cell,
             octet_length(key) + coalesce(octet_length(value), 0) AS bytes
           FROM quorate_values WHERE ${own} AND id > $1 AND id < $2 ORDER BY id LIMIT ${MOVED_AT_ONCE}) found) sized
       WHERE before < ${BYTES_AT_ONCE} ORDER BY sized.id`,
      values: [after, to].map((id) => Buffer.from(id, 'latin1')),
    });
    const last = rows.at(-1);
    if (last === undefined) return;
    const dues = rows.map(({ key, cell }) => dueMsOf(fromBase64(key), cell && fromBase64(cell)));
    await query({
      text: `UPDATE quorate_values SET due = n.due FROM unnest($1::bytea[], $2::bigint[]) AS n (item, due)
       WHERE ${own} AND id > $3 AND id <= $4 AND id = item AND n.due IS NOT NULL`,
      values: [
        byteaArray(rows.map(({ id }) => fromBase64(id))),
        arrayOf(dues),
        Buffer.from(after, 'latin1'),
        Buffer.from(last.id, 'base64'),
      ],
    });
    after = fromBase64(last.id);
  }
}
