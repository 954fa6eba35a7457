/**
 * The parts of an exchange (exchange.ts) as PL/pgSQL functions. The server keeps their plans, also behind a pooler, and
 * each is one entry of pg_stat_statements. Their names end in the format, because namespaces of several formats may
 * share a schema.
 *
 * Lists of bytes are base64 with commas, and `-` is null. sql.ts renders the arguments and parses the results.
 */
import { CLOCK_SKEW, HINTED_BATCHES_MAX, RETENTION, WRITER_RETENTION } from './exchange.ts';

export const SUFFIX = '_3';
/** Raise it when a function changes within a format. A start replaces the functions of a lower revision. */
export const REVISION = 2;
export const BATCHES_PER_LAP = 256;
/** A hint is announced on this channel, followed by the id of the follower. */
export const CHANNEL = 'quorate_';

/** The database's clock in microseconds. */
export const CLOCK = "(date_part('epoch', clock_timestamp()) * 1000000)::bigint";
export const DATABASE = '(SELECT oid FROM pg_database WHERE datname = current_database())';
/**
 * The `location` of a new row of quorate_servers: its database, and the transaction that writes it. A restore writes
 * the row in another transaction, while VACUUM FULL and CLUSTER keep its `xmin`.
 */
export const LOCATION: string = `${DATABASE} || ' ' || pg_current_xact_id()::xid`;
const IS_HERE = `s.location = ${DATABASE} || ' ' || s.xmin`;
/** Aurora keeps unlogged tables in a failover, so it cannot tell that from a clean restart. */
const IS_AURORA = "to_regproc('aurora_version') IS NOT NULL";

/** Each part of a reply leaves out the values that follow this many bytes. */
const PART_BYTES = 1 << 20;
const PURGE_TIME = 100_000;
const NEXT_VERSION = "nextval('quorate_versions')";

/**
 * The lock timeout is shorter than the timeout of an exchange, so the server gives up before the instance connects
 * again. The planner's settings keep a plan right when a table has grown since it was last analyzed.
 * Without `row_security`, a policy that would hide rows is an error, instead of making keys look missing.
 */
const SETTINGS = `SET search_path = pg_catalog SET lock_timeout = '2s' SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET row_security = off`;

/** `home` is the quoted name of the schema, and `ns` the namespace. */
function define(name: string, parameters: string, variables: string, body: string): string {
  return `CREATE OR REPLACE FUNCTION quorate_${name}${SUFFIX}(home text, ns text, ${parameters})
RETURNS text LANGUAGE plpgsql ${SETTINGS} AS $$
DECLARE
  revision constant integer := ${REVISION};
  setting text := set_config('search_path', home || ', pg_temp', true);
  clock bigint := ${CLOCK};
  ${variables}
BEGIN${body}
END $$;
`;
}

const decoded = (list: string): string =>
  `ARRAY(SELECT decode(item, 'base64') FROM unnest(string_to_array(${list}, ',')) item)`;

/** Hints are unlogged, so their commit need not wait for the disk or a standby. */
const NO_SYNC = "setting := set_config('synchronous_commit', 'off', true)";

/** Formats the rows of a query as `part key version previous value`, with `?` for a value that is left out. */
function formatted(rows: string, order: string): string {
  return `(SELECT coalesce(string_agg(concat_ws(' ', part, encode(key, 'base64'), version, previous,
      CASE WHEN value IS NULL THEN '-' WHEN before > ${PART_BYTES} THEN '?' ELSE encode(value, 'base64') END), ','), '')
    FROM (SELECT *, sum(octet_length(value)) OVER (ORDER BY ${order} ROWS UNBOUNDED PRECEDING) - octet_length(value) AS before
      FROM (${rows}) found) sized)`;
}

/**
 * Small values come first, so that large ones cannot keep a lease from being read. Each id has its own lookup, because
 * with `= ANY` a plan that is made for a small table reads the whole namespace.
 */
function rowsOf(ids: string): string {
  return formatted(
    `SELECT 0 AS part, r.* FROM (SELECT DISTINCT unnest(${ids}) AS wanted_id) wanted,
      LATERAL (SELECT * FROM quorate_values WHERE namespace = ns AND id = wanted_id LIMIT 1) r`,
    'octet_length(value)',
  );
}

const SERVER = `SELECT n.format, n.generation, n.base, s.epoch, s.counter_before, s.changed, s.recovered,
      ${IS_HERE} AS is_here, s.started = pg_postmaster_start_time() AS is_running
    INTO store FROM quorate_namespaces n LEFT JOIN quorate_servers s USING (namespace) WHERE namespace = ns`;
const IS_RECORDED = '(store.is_here AND store.is_running) IS TRUE';
const VERSION_BEFORE = '(SELECT coalesce(max(version), 0) FROM quorate_batches WHERE namespace = ns)';

/** Begins a new epoch. Until that has committed, every write on the new server comes here and waits. */
const RECORD_CHANGE = `PERFORM FROM quorate_namespaces WHERE namespace = ns FOR UPDATE;
    ${SERVER};
    IF NOT ${IS_RECORDED} THEN
      top := ${NEXT_VERSION};
      store.epoch := greatest(store.base + top, ${VERSION_BEFORE}, clock + ${CLOCK_SKEW});
      store.base := store.epoch - top;
      UPDATE quorate_namespaces SET base = store.base WHERE namespace = ns;
      DELETE FROM quorate_servers WHERE namespace = ns;
      INSERT INTO quorate_servers VALUES (ns, ${LOCATION}, pg_postmaster_start_time(), store.epoch, ${VERSION_BEFORE}, clock,
        CASE WHEN store.is_here AND NOT ${IS_AURORA} THEN store.recovered ELSE clock END);
    END IF;`;

/**
 * Rule 5. `version_min` is above the writer's last batch and the last deletion, each of which takes one lookup. Only a
 * writer without a last batch visits all batches. The second test excludes a base that another batch has just raised.
 */
const CHECK_SEQUENCE = `version_min := 1 + greatest(
    coalesce((SELECT version FROM quorate_batches
      WHERE namespace = ns AND writer = writer_id AND lap = (number - 1) / ${BATCHES_PER_LAP}), ${VERSION_BEFORE}),
    (SELECT version FROM quorate_deletions WHERE namespace = ns ORDER BY version DESC LIMIT 1));
  IF base_version + ${NEXT_VERSION} < version_min THEN
    SELECT base INTO base_version FROM quorate_namespaces WHERE namespace = ns FOR UPDATE;
    top := ${NEXT_VERSION};
    IF base_version + top < version_min THEN
      base_version := greatest(version_min, ${VERSION_BEFORE}, clock) - top;
      UPDATE quorate_namespaces SET base = base_version WHERE namespace = ns;
    END IF;
  END IF;`;

// The column `previous` carries the condition of a write into the ON CONFLICT clause. The first test of a version
// keeps a swap from inserting a row that was purged.
const APPLY_WRITES = `WITH writes AS MATERIALIZED (
      SELECT place, decode(i, 'base64') AS id, k, v, expected
      FROM unnest(string_to_array(id_list, ','), string_to_array(key_list, ','), string_to_array(value_list, ',', '-'), conditions)
        WITH ORDINALITY AS w (i, k, v, expected, place)
    ), written AS (
      INSERT INTO quorate_values AS r
      SELECT ns, id, greatest(base_version + ${NEXT_VERSION}, version_min), expected, decode(k, 'base64'), decode(v, 'base64')
      FROM writes w
      WHERE expected <= 0 OR expected = (SELECT version FROM quorate_values WHERE namespace = ns AND id = w.id)
      ON CONFLICT (namespace, id) DO UPDATE SET value = excluded.value,
        version = greatest(base_version + ${NEXT_VERSION}, version_min, r.version + 1),
        previous = CASE WHEN r.value IS NULL THEN 0 ELSE r.version END
      WHERE CASE WHEN excluded.previous > 0 THEN r.version = excluded.previous
        ELSE r.value IS NULL OR (excluded.previous < 0 AND get_byte(substring(r.value FOR 1), 0) < -excluded.previous) END
      RETURNING id, version, previous, value IS NULL AS is_deleted
    )
    SELECT string_agg(coalesce(version, 0)::text, ',' ORDER BY place) || ';' ||
        string_agg(greatest(previous, 0)::text, ',' ORDER BY place),
      array_agg(id) FILTER (WHERE is_deleted), max(version)
    INTO result, deleted, highest FROM writes LEFT JOIN written USING (id)`;

// A delayed first batch must not give a writer in a later lap a second row, which its delayed second batch would
// follow. A reset may raise the base while a batch runs, and other batches may then have given its registers higher
// versions.
const WRITE = define(
  'write',
  'writer_id text, number bigint, known_epoch bigint, skipped integer, id_list text, key_list text, value_list text, conditions bigint[]',
  "store record; base_version bigint; version_min bigint; highest bigint; top bigint; result text := ';'; deleted bytea[];",
  `
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    setting := set_config('synchronous_commit', 'on', true);
  END IF;
  ${SERVER};
  IF store.format IS DISTINCT FROM ${SUFFIX.slice(1)} THEN RETURN NULL; END IF;
  IF NOT ${IS_RECORDED} THEN
    ${RECORD_CHANGE}
  END IF;
  base_version := store.base;
  ${CHECK_SEQUENCE}
  IF skipped > 0 THEN PERFORM ${NEXT_VERSION} FROM generate_series(1, skipped); END IF;
  IF id_list <> '' AND store.epoch = known_epoch THEN
    ${APPLY_WRITES};
  END IF;
  top := greatest(base_version + ${NEXT_VERSION}, version_min, highest + 1);
  IF deleted IS NOT NULL THEN
    INSERT INTO quorate_deletions VALUES (ns, top, clock, deleted) ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN RAISE 'quorate has rolled back a batch, because the sequence went back' USING ERRCODE = 'serialization_failure'; END IF;
  END IF;
  IF number = 1 THEN
    INSERT INTO quorate_batches SELECT ns, writer_id, 0, 1, top, clock, result
    WHERE NOT EXISTS (SELECT FROM quorate_batches WHERE namespace = ns AND writer = writer_id) ON CONFLICT DO NOTHING;
  ELSE
    UPDATE quorate_batches SET lap = number / ${BATCHES_PER_LAP}, batch = number, version = top, written = clock, outcome = result
    WHERE namespace = ns AND writer = writer_id AND lap = (number - 1) / ${BATCHES_PER_LAP} AND batch = number - 1;
  END IF;
  IF id_list <> '' AND (NOT FOUND OR ${CLOCK} > clock + ${RETENTION / 2}
      OR base_version <> (SELECT base FROM quorate_namespaces WHERE namespace = ns)) THEN
    RAISE 'quorate has rolled back a batch that came too late' USING ERRCODE = 'serialization_failure';
  END IF;
  RETURN NULL;`,
);

/** Runs after the commit. The range of prefixes begins with the space of the lowest id. */
const OUTCOME = define(
  'outcome',
  'writer_id text, number bigint, id_list text, notifier text',
  "result text; changed bytea[]; rejected bytea[]; hint record; conflicts text := '';",
  `
  SELECT outcome INTO result FROM quorate_batches
  WHERE namespace = ns AND writer = writer_id AND lap = number / ${BATCHES_PER_LAP} AND batch = number;
  IF NOT FOUND THEN RETURN NULL; END IF;
  SELECT array_agg(decode(i, 'base64')) FILTER (WHERE v <> '0'),
    array_agg(decode(i, 'base64')) FILTER (WHERE coalesce(v, '0') = '0')
  INTO changed, rejected
  FROM unnest(string_to_array(id_list, ','), string_to_array(split_part(result, ';', 1), ',')) AS w (i, v);
  IF notifier <> '' AND changed IS NOT NULL THEN
    FOR hint IN SELECT follower, array_agg(DISTINCT id) AS ids FROM (
      SELECT follower, prefix AS id FROM quorate_follows WHERE namespace = ns AND is_key AND prefix = ANY (changed)
      UNION ALL
      SELECT follower, id FROM quorate_follows, unnest(changed) id
      WHERE namespace = ns AND NOT is_key AND prefix BETWEEN substring(changed[1] FOR 8) AND changed[cardinality(changed)]
        AND substring(id FOR length(prefix)) = prefix
    ) matched WHERE follower <> notifier GROUP BY follower LOOP
      ${NO_SYNC};
      INSERT INTO quorate_hints VALUES (hint.follower, clock, hint.ids);
      PERFORM pg_notify('${CHANNEL}' || hint.follower, '');
    END LOOP;
  END IF;
  IF rejected IS NOT NULL THEN conflicts := ${rowsOf('rejected')}; END IF;
  RETURN result || ';' || conflicts;`,
);

const READ = define('read', 'id_list text', '', `\n  RETURN ${rowsOf(decoded('id_list'))};`);

const scan = (order: string, limit: string): string => `(
      SELECT id, key, version, previous, CASE WHEN octet_length(value) > bytes THEN substring(value FOR bytes) ELSE value END AS value
      FROM quorate_values WHERE namespace = ns AND id >= decode(low, 'base64') AND id < decode(high, 'base64') AND value IS NOT NULL
      ORDER BY ${order} LIMIT greatest(${limit}, 0))`;
/** A negative limit asks for the last rows of a range. The opposite scan has the limit 0, and never starts. */
const PAGE_ROWS = `SELECT part, most, r.* FROM unnest(string_to_array(from_list, ','), string_to_array(to_list, ','), limits, value_bytes)
        WITH ORDINALITY AS p (low, high, most, bytes, part), LATERAL (${scan('id', 'most')} UNION ALL ${scan('id DESC', '-most')}) r`;
const PAGES = define(
  'pages',
  'from_list text, to_list text, limits integer[], value_bytes integer[]',
  '',
  `\n  RETURN ${formatted(PAGE_ROWS, 'part, CASE WHEN most > 0 THEN id END, id DESC')};`,
);

const STATE = define(
  'state',
  'writer_ids text[], laps bigint[]',
  'store record; batches text;',
  `
  SELECT string_agg(coalesce((SELECT batch FROM quorate_batches WHERE namespace = ns AND writer = w.id AND lap >= w.first), 0)::text,
    ',' ORDER BY place) INTO batches FROM unnest(writer_ids, laps) WITH ORDINALITY AS w (id, first, place);
  ${SERVER};
  IF NOT ${IS_RECORDED} THEN
    -- A write may record the change at any moment, so the versions are read in the same snapshot as the record.
    ${SERVER.replace(
      's.counter_before',
      `CASE WHEN ${IS_HERE} AND s.started = pg_postmaster_start_time()
      THEN s.counter_before ELSE ${VERSION_BEFORE} END AS counter_before`,
    )};
  END IF;
  RETURN concat_ws(' ', coalesce(batches, ''), clock, coalesce(store.format, ${SUFFIX.slice(1)}), coalesce(store.generation, 0),
    coalesce(store.counter_before, 0), CASE WHEN ${IS_RECORDED} THEN
      concat_ws(' ', store.epoch, clock - store.changed, clock - store.recovered) END);`,
);

/** The row with the empty key shows that the follower is alive. */
const OWN_ROW = "namespace = ns AND is_key AND prefix = '' AND follower = follower_id";
const TOPICS = (list: string, areKeys: string): string =>
  `unnest(string_to_array(${list}, ','), ${areKeys}) AS t (item, is_whole)`;

const FOLLOW = define(
  'follow',
  'follower_id text, is_new boolean, added_list text, added_are_keys boolean[], removed_list text, removed_are_keys boolean[]',
  '',
  `
  ${NO_SYNC};
  IF is_new THEN INSERT INTO quorate_follows VALUES (ns, true, '', follower_id, clock) ON CONFLICT DO NOTHING; END IF;
  DELETE FROM quorate_follows WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM quorate_follows
      WHERE namespace = ns AND is_key = is_whole AND prefix = decode(item, 'base64') AND follower = follower_id)
    FROM ${TOPICS('removed_list', 'removed_are_keys')}));
  INSERT INTO quorate_follows SELECT ns, is_whole, decode(item, 'base64'), follower_id
  FROM ${TOPICS('added_list', 'added_are_keys')} ON CONFLICT DO NOTHING;
  RETURN NULL;`,
);

const HINTS = define(
  'hints',
  'follower_id text, after bigint',
  "last_seen bigint; taken bigint; changed bytea[]; found_rows text := ''; posted text;",
  `
  ${NO_SYNC};
  SELECT seen INTO last_seen FROM quorate_follows WHERE ${OWN_ROW};
  IF last_seen < clock - ${RETENTION / 6} THEN UPDATE quorate_follows SET seen = clock WHERE ${OWN_ROW}; END IF;
  WITH hints AS (
    DELETE FROM quorate_hints WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM quorate_hints WHERE follower = follower_id AND written > after ORDER BY written LIMIT ${HINTED_BATCHES_MAX}))
    RETURNING written, ids, datagrams
  )
  SELECT count(*), string_agg(datagrams, ',' ORDER BY written), (SELECT array_agg(id) FROM hints, unnest(ids) id)
  INTO taken, posted, changed FROM hints;
  IF changed IS NOT NULL THEN found_rows := ${rowsOf('changed')}; END IF;
  RETURN concat_ws(';', (last_seen IS NOT NULL)::int, taken, found_rows, posted);`,
);

/** `posts` has one list of datagrams for each id, with semicolons between the lists. */
const POST = define(
  'post',
  'id_list text, posts text',
  'hint record;',
  `
  ${NO_SYNC};
  FOR hint IN SELECT follower, list FROM unnest(${decoded('id_list')}, string_to_array(posts, ';')) AS p (id, list)
      JOIN quorate_follows ON namespace = ns AND is_key AND prefix = id LOOP
    INSERT INTO quorate_hints VALUES (hint.follower, clock, '{}', hint.list);
    PERFORM pg_notify('${CHANNEL}' || hint.follower, '');
  END LOOP;
  RETURN NULL;`,
);

/** A name in LISTEN would be a new entry of pg_stat_statements at each start. */
const LISTEN = define(
  'listen',
  'follower_id text',
  '',
  `\n  EXECUTE format('LISTEN %I', '${CHANNEL}' || follower_id);\n  RETURN NULL;`,
);

const deleteUnlocked = (table: string, condition: string): string =>
  `DELETE FROM ${table} WHERE ctid = ANY (ARRAY(SELECT ctid FROM ${table} WHERE ${condition} FOR UPDATE SKIP LOCKED))`;

const TOMBSTONES = 'namespace = ns AND id = ANY (deletion.ids) AND value IS NULL AND version < deletion.version';

/**
 * It waits for no row lock, so it cannot deadlock with a batch. A locked tombstone is left to the next purge. The row
 * of the last deletion stays, because it bounds the versions of all purged tombstones (rule 5).
 */
const PURGE = define(
  'purge',
  'after bigint',
  'deletion record;',
  `
  ${NO_SYNC};
  ${deleteUnlocked('quorate_batches', `namespace = ns AND written < clock - ${WRITER_RETENTION}`)};
  ${deleteUnlocked('quorate_hints', `written < clock - ${RETENTION}`)};
  ${deleteUnlocked(
    'quorate_follows',
    `namespace = ns AND follower NOT IN (
      SELECT follower FROM quorate_follows WHERE namespace = ns AND is_key AND prefix = '' AND seen >= clock - ${RETENTION})`,
  )};
  WHILE ${CLOCK} < clock + ${PURGE_TIME} LOOP
    SELECT * INTO deletion FROM quorate_deletions WHERE namespace = ns AND version > after
    ORDER BY version LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF NOT FOUND OR deletion.written >= clock - ${RETENTION} THEN RETURN after || ' 0'; END IF;
    ${deleteUnlocked('quorate_values', TOMBSTONES)};
    IF EXISTS (SELECT FROM quorate_values WHERE ${TOMBSTONES}) THEN RETURN after || ' 0'; END IF;
    ${deleteUnlocked('quorate_deletions', 'namespace = ns AND version = after')};
    after := deletion.version;
  END LOOP;
  RETURN after || ' 1';`,
);

/**
 * Without its row in quorate_servers, the next write records a recovery. The table lock keeps batches from committing
 * between that record and its commit. Their versions would be above the recorded one, and would look like lost writes.
 */
const RESET = define(
  'reset',
  'known_generation bigint, version_min bigint',
  '',
  `
  INSERT INTO quorate_namespaces AS n (namespace, counter, counter_copy, generation, format, base)
  VALUES (ns, 0, 0, greatest(clock, known_generation + 1), ${SUFFIX.slice(1)}, version_min - ${NEXT_VERSION})
  ON CONFLICT (namespace) DO UPDATE SET base = greatest(n.base, excluded.base),
    generation = CASE WHEN n.generation = known_generation THEN excluded.generation ELSE n.generation END;
  DELETE FROM quorate_servers WHERE namespace = ns;
  LOCK TABLE quorate_batches IN SHARE ROW EXCLUSIVE MODE;
  RETURN NULL;`,
);

export const FUNCTIONS: string = [WRITE, OUTCOME, READ, PAGES, STATE, FOLLOW, HINTS, POST, LISTEN, PURGE, RESET].join(
  '',
);
