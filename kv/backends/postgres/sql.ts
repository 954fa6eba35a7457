/**
 * The SQL of an exchange (exchange.ts). It is one message of the simple query protocol and leaves no state in the
 * session, so it works through a pooler in transaction mode. The server starts only when it has the whole message, and
 * commits before it sends anything large, so an instance that freezes cannot keep the counter locked.
 *
 * That protocol has no parameters. The literals are numbers, base64 and checked names, which need no escaping.
 */
import { createHash } from 'node:crypto';
import { RETENTION, ROWS_MAX, type Batch, type Exchange, type Reply, type Row } from './exchange.ts';

/**
 * The SQL that creates the tables of Postgres mode. quorate runs it when a table is missing. Put it into a migration if
 * the application's database user may not create tables.
 *
 * ```ts
 * console.log(POSTGRES_SCHEMA);
 * ```
 */
export const POSTGRES_SCHEMA: string = `CREATE TABLE IF NOT EXISTS quorate_namespaces (
  namespace text PRIMARY KEY,
  counter bigint NOT NULL,
  generation bigint NOT NULL
);
CREATE TABLE IF NOT EXISTS quorate_writers (
  namespace text,
  writer text,
  batch bigint NOT NULL,
  counter bigint NOT NULL,
  versions bigint[] NOT NULL,
  PRIMARY KEY (namespace, writer)
);
CREATE TABLE IF NOT EXISTS quorate_registers (
  namespace text,
  id bytea,
  key bytea NOT NULL,
  version bigint NOT NULL,
  value bytea,
  PRIMARY KEY (namespace, id)
);
CREATE INDEX IF NOT EXISTS quorate_changes ON quorate_registers (namespace, version);
CREATE INDEX IF NOT EXISTS quorate_tombstones ON quorate_registers (namespace, version) WHERE value IS NULL;
`;

export const CHANNEL = 'quorate';
/** An index entry has a size limit, so the id of a longer key is its beginning and its hash. */
const ID_PREFIX_BYTES = 256;
/** Each part of a reply leaves out the values that follow this many bytes. */
const PART_BYTES = 1 << 20;
const PURGED_MAX = 20_000;
const CLOCK = '(extract(epoch FROM clock_timestamp()) * 1000000)::bigint';

/** A row of the last statement. Every column is text, so that the application's type parsers do not apply. */
export interface ResultRow {
  readonly part: 'state' | 'rows' | 'page' | 'feed';
  readonly id: string | null;
  readonly key: string;
  readonly version: string;
  /** Empty if the value was left out because the reply is large. */
  readonly value: string | null;
}

const toBase64 = (bytes: string): string => Buffer.from(bytes, 'latin1').toString('base64');
const fromBase64 = (text: string): string => Buffer.from(text, 'base64').toString('latin1');
const bytea = (bytes: string | null): string =>
  bytes === null ? 'NULL::bytea' : `decode('${toBase64(bytes)}', 'base64')`;

function idOf(key: string): string {
  if (key.length <= ID_PREFIX_BYTES) return key;
  return key.slice(0, ID_PREFIX_BYTES) + createHash('sha256').update(key, 'latin1').digest('binary');
}

export function renderExchange(namespace: string, exchange: Exchange, timeoutMs: number): string {
  const { writer, reset, batch } = exchange;
  const name = `'${namespace}'`;
  const select = selectAll(name, exchange);
  if (batch === null && reset === null) return select;
  return [
    // Each statement must see the writes of the transaction that held the counter before.
    'BEGIN ISOLATION LEVEL READ COMMITTED',
    `SET LOCAL lock_timeout = ${Math.ceil(timeoutMs)}`,
    "SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'",
    // This creates the row, or locks it without changing it.
    `INSERT INTO quorate_namespaces VALUES (${name}, ${CLOCK}, ${CLOCK})
     ON CONFLICT (namespace) DO UPDATE SET counter = 0 WHERE false`,
    ...(reset === null ? [] : resetNamespace(name, reset)),
    ...(batch?.purges === true ? purge(name) : []),
    ...(batch === null ? [] : [applyBatch(name, `'${writer}'`, batch)]),
    ...(batch?.notifies == null ? [] : [`NOTIFY ${CHANNEL}, '${namespace} ${toBase64(batch.notifies)}'`]),
    'COMMIT',
    select,
  ].join(';\n');
}

/** Returns the `notifies` of a batch, or null if the payload is for another namespace. */
export function parseNotification(namespace: string, payload: string): string | null {
  return payload.startsWith(`${namespace} `) ? fromBase64(payload.slice(namespace.length + 1)) : null;
}

function resetNamespace(name: string, { generation, counterMin }: NonNullable<Exchange['reset']>): string[] {
  return [
    `UPDATE quorate_namespaces SET counter = greatest(counter, ${counterMin}, ${CLOCK}) + 1 WHERE namespace = ${name}`,
    `UPDATE quorate_namespaces SET generation = counter WHERE namespace = ${name} AND generation = ${generation}`,
  ];
}

function purge(name: string): string[] {
  const horizon = `(SELECT counter - ${RETENTION} FROM quorate_namespaces WHERE namespace = ${name})`;
  return [
    `DELETE FROM quorate_writers WHERE namespace = ${name} AND counter < ${horizon}`,
    `DELETE FROM quorate_registers WHERE ctid = ANY (ARRAY(
       SELECT ctid FROM quorate_registers WHERE namespace = ${name} AND value IS NULL AND version < ${horizon}
       LIMIT ${PURGED_MAX}))`,
  ];
}

/**
 * Returns the SQL that applies a batch of conditional writes. A register without a row may have had a tombstone that
 * was purged, so it counts as written at the purge horizon.
 */
function applyBatch(name: string, writer: string, { number, writes, counterMin }: Batch): string {
  const rows = writes.map(
    ({ key, value, expected }, i) =>
      `(${i + 1}, ${bytea(idOf(key))}, ${bytea(key)}, ${bytea(value)}, ${expected.value !== null}, ${expected.version})`,
  );
  const noRows = 'SELECT 0, NULL::bytea, NULL::bytea, NULL::bytea, false, 0 WHERE false';
  return `WITH base AS (
      SELECT counter, greatest(counter, ${CLOCK}) AS first FROM quorate_namespaces
      WHERE namespace = ${name} AND counter >= ${counterMin} AND ${number - 1} =
        coalesce((SELECT batch FROM quorate_writers WHERE namespace = ${name} AND writer = ${writer}), 0)
    ), writes (position, id, key, value, existed, expected) AS (${rows.length > 0 ? `VALUES ${rows.join(', ')}` : noRows}
    ), decided AS (
      SELECT w.*, CASE WHEN
        CASE WHEN existed THEN r.version = expected
        ELSE r.value IS NULL AND coalesce(r.version, counter - ${RETENTION}) <= expected END
        THEN first + position ELSE 0 END AS version
      FROM base, writes w LEFT JOIN LATERAL (${lookUp(name, 'w.id')}) r ON true
    ), written AS (
      INSERT INTO quorate_registers SELECT ${name}, id, key, version, value FROM decided WHERE version > 0
      ON CONFLICT (namespace, id) DO UPDATE SET version = excluded.version, value = excluded.value
    ), counted AS (
      UPDATE quorate_namespaces SET counter = first + ${writes.length} FROM base WHERE namespace = ${name}
    )
    INSERT INTO quorate_writers
    SELECT ${name}, ${writer}, ${number}, first, ARRAY(SELECT version FROM decided ORDER BY position) FROM base
    ON CONFLICT (namespace, writer) DO UPDATE
    SET batch = excluded.batch, counter = excluded.counter, versions = excluded.versions`;
}

/** The limit keeps the planner from replacing the index lookups with a scan while its statistics are out of date. */
function lookUp(name: string, id: string): string {
  return `SELECT * FROM quorate_registers WHERE namespace = ${name} AND id = ${id} LIMIT 1`;
}

function selectAll(name: string, { writer, batch, reads, page, feed }: Exchange): string {
  const own = `FROM quorate_writers WHERE namespace = ${name} AND writer = '${writer}'`;
  const parts = [
    `SELECT 'state' AS part, pg_is_in_recovery()::text AS id,
       coalesce((SELECT counter || ' ' || generation FROM quorate_namespaces WHERE namespace = ${name}), '0 0') AS key,
       coalesce((SELECT batch ${own}), 0)::text AS version, (SELECT array_to_string(versions, ' ') ${own}) AS value`,
  ];
  const wanted = [
    ...(batch?.writes ?? []).map(({ key }, i) => `(${i + 1}, ${bytea(idOf(key))})`),
    ...reads.map((key) => `(0, ${bytea(idOf(key))})`),
  ];
  if (wanted.length > 0) {
    const rows = `SELECT r.* FROM (VALUES ${wanted.join(', ')}) w (position, id), LATERAL (${lookUp(name, 'w.id')}) r
      WHERE coalesce((SELECT versions ${own})[position], 0) = 0`;
    // Small values come first, so that large ones cannot keep a lease from being read.
    parts.push(selectPart('rows', rows, 'octet_length(value)'));
  }
  const inNamespace = `SELECT * FROM quorate_registers WHERE namespace = ${name}`;
  if (page !== null) {
    const first = page.prefix.slice(0, ID_PREFIX_BYTES);
    const last = first.padEnd(2 * ID_PREFIX_BYTES, '\xff');
    const after = page.cursor === '' ? `id >= ${bytea(first)}` : `id > ${bytea(page.cursor)}`;
    const rows = `${inNamespace} AND ${after} AND id <= ${bytea(last)} AND ${hasPrefix(page.prefix)} AND value IS NOT NULL`;
    parts.push(selectPart('page', `${rows} ORDER BY id LIMIT ${ROWS_MAX}`, 'id'));
  }
  if (feed !== null) {
    const rows = `${inNamespace} AND version > ${feed.afterVersion} AND (${feed.prefixes.map(hasPrefix).join(' OR ')})`;
    parts.push(selectPart('feed', `${rows} ORDER BY version LIMIT ${ROWS_MAX}`, 'version'));
  }
  return parts.join('\nUNION ALL ');
}

function hasPrefix(prefix: string): string {
  return `substring(key FOR ${prefix.length}) = ${bytea(prefix)}`;
}

function selectPart(part: ResultRow['part'], rows: string, order: string): string {
  const before = `sum(octet_length(value)) OVER (ORDER BY ${order} ROWS UNBOUNDED PRECEDING) - octet_length(value)`;
  return `SELECT '${part}', encode(id, 'base64'), encode(key, 'base64'), version::text,
    CASE WHEN ${before} > ${PART_BYTES} THEN '' ELSE encode(value, 'base64') END FROM (${rows}) found`;
}

/** Returns null if the server is a standby, whose reads may be stale. */
export function parseReply(result: readonly ResultRow[]): Reply | null {
  const partOf = (name: ResultRow['part']): ResultRow[] => result.filter(({ part }) => part === name);
  const [state] = partOf('state') as [ResultRow];
  if (state.id === 'true') return null;
  const [counter, generation] = state.key.split(' ').map(Number) as [number, number];
  const page = partOf('page').map((row) => ({ ...parseRow(row), cursor: fromBase64(row.id as string) }));
  return {
    counter,
    generation,
    lastBatch: Number(state.version),
    versions: state.value ? state.value.split(' ').map(Number) : [],
    rows: partOf('rows').map(parseRow),
    page: page.sort((a, b) => (a.cursor < b.cursor ? -1 : 1)),
    feed: partOf('feed')
      .map(parseRow)
      .sort((a, b) => a.version - b.version),
  };
}

function parseRow({ key, version, value }: ResultRow): Row {
  return {
    key: fromBase64(key),
    version: Number(version),
    value: value === '' ? undefined : value && fromBase64(value),
  };
}
