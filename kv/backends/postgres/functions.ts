/**
 * The parts of an exchange (exchange.ts) as PL/pgSQL functions. The server keeps their plans, also behind a pooler, and
 * each is one entry of pg_stat_statements. Their names end in the format, because namespaces of several formats may
 * share a schema.
 *
 * PL/pgSQL prepares each expression again in every transaction, so the usual exchange runs few of them.
 * Results are text with base64, because `pg` cannot read binary rows. sql.ts encodes the arguments and parses the
 * results.
 */
import { CLOCK_SKEW, HINTED_BATCHES_MAX, RETENTION, WRITER_RETENTION } from './exchange.ts';

export const SUFFIX = '_3';
/** Raise it when a function changes within a format. A start replaces the functions of a lower revision. */
export const REVISION = 3;
export const REVISION_MARK: string = `-- revision ${REVISION}`;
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
${REVISION_MARK}
DECLARE
  setting text := set_config('search_path', home || ', pg_temp', true);
  clock bigint := ${CLOCK};
  ${variables}
BEGIN${body}
END $$;
`;
}

/** Hints are unlogged, so their commit need not wait for the disk or a standby. */
const NO_SYNC = "setting := set_config('synchronous_commit', 'off', true)";

const LINES = 'found_row record; lines text[]; sent bigint;';
const JOINED = "coalesce(array_to_string(lines, ','), '')";

/** Adds the rows of a query to `lines` as `part key version previous value`, with `?` for a value that is left out. */
function addLines(rows: string): string {
  return `FOR found_row IN ${rows} LOOP
    lines := lines || concat_ws(' ', found_row.part, encode(found_row.key, 'base64'), found_row.version, found_row.previous,
      CASE WHEN found_row.value IS NULL THEN '-' WHEN sent > ${PART_BYTES} THEN '?' ELSE encode(found_row.value, 'base64') END);
    sent := coalesce(sent, 0) + coalesce(octet_length(found_row.value), 0);
  END LOOP;`;
}

/**
 * Small values come first, so that large ones cannot keep a lease from being read. Each id has its own lookup, because
 * with `= ANY` a plan that is made for a small table reads the whole namespace.
 */
function addRowsOf(ids: string): string {
  return addLines(`SELECT 0 AS part, r.* FROM (SELECT unnest(${ids}) AS wanted_id) wanted, LATERAL (
      SELECT key, version, previous, value FROM quorate_values WHERE namespace = ns AND id = wanted_id LIMIT 1) r
    ORDER BY octet_length(value)`);
}

const IS_RECORDED = `(${IS_HERE} AND s.started = pg_postmaster_start_time()) IS TRUE`;
const VERSION_BEFORE = '(SELECT coalesce(max(version), 0) FROM quorate_batches WHERE namespace = ns)';
const FROM_STORE = 'FROM quorate_namespaces n LEFT JOIN quorate_servers s USING (namespace) WHERE namespace = ns';

const SERVER = `SELECT n.format, n.base, s.epoch, s.recovered, ${IS_HERE} AS is_here, ${IS_RECORDED} AS is_recorded,
      (SELECT version FROM quorate_batches
        WHERE namespace = ns AND writer = writer_id AND lap = (number - 1) / ${BATCHES_PER_LAP}) AS last_batch,
      (SELECT version FROM quorate_deletions WHERE namespace = ns ORDER BY version DESC LIMIT 1) AS last_deletion
    INTO store ${FROM_STORE}`;

/** Begins a new epoch. Until that has committed, every write on the new server comes here and waits. */
const RECORD_CHANGE = `PERFORM FROM quorate_namespaces WHERE namespace = ns FOR UPDATE;
    ${SERVER};
    IF NOT store.is_recorded THEN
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
const CHECK_SEQUENCE = `IF store.last_batch IS NULL THEN store.last_batch := ${VERSION_BEFORE}; END IF;
  version_min := 1 + greatest(store.last_batch, store.last_deletion);
  IF base_version + ${NEXT_VERSION} < version_min THEN
    SELECT base INTO base_version FROM quorate_namespaces WHERE namespace = ns FOR UPDATE;
    top := ${NEXT_VERSION};
    IF base_version + top < version_min THEN
      base_version := greatest(version_min, ${VERSION_BEFORE}, clock) - top;
      UPDATE quorate_namespaces SET base = base_version WHERE namespace = ns;
    END IF;
  END IF;`;

// The column `previous` carries the condition of a write into the ON CONFLICT clause. The first test of a version
// keeps a swap from inserting a row that was purged. The rows are written, and so returned, in the order of `ids`.
const APPLY_WRITES = `versions := array_fill(0::bigint, ARRAY[cardinality(ids)]);
    replaced := versions;
    FOR changed IN INSERT INTO quorate_values AS r (namespace, id, version, previous, key, value, due)
      SELECT ns, w.id, greatest(base_version + ${NEXT_VERSION}, version_min), expected, k, v, d
      FROM (SELECT unnest(ids), unnest(keys), unnest(contents), unnest(conditions), unnest(dues)) w (id, k, v, expected, d)
      WHERE expected <= 0 OR expected = (SELECT version FROM quorate_values WHERE namespace = ns AND id = w.id)
      ON CONFLICT (namespace, id) DO UPDATE SET value = excluded.value, due = excluded.due,
        version = greatest(base_version + ${NEXT_VERSION}, version_min, r.version + 1),
        previous = CASE WHEN r.value IS NULL THEN 0 ELSE r.version END
      WHERE CASE WHEN excluded.previous > 0 THEN r.version = excluded.previous
        ELSE r.value IS NULL OR (excluded.previous < 0 AND get_byte(substring(r.value FOR 1), 0) < -excluded.previous) END
      RETURNING id, version, previous, value IS NULL AS is_deleted
    LOOP
      WHILE ids[place] <> changed.id LOOP place := place + 1; END LOOP;
      versions[place] := changed.version;
      replaced[place] := greatest(changed.previous, 0);
      highest := greatest(highest, changed.version);
      IF changed.is_deleted THEN deleted := deleted || changed.id; END IF;
    END LOOP;
    result := array_to_string(versions, ',') || ';' || array_to_string(replaced, ',')`;

// A delayed first batch must not give a writer in a later lap a second row, which its delayed second batch would
// follow. A reset may raise the base while a batch runs, and other batches may then have given its registers higher
// versions. It returns the outcome if it has tried any writes.
const WRITE = define(
  'write',
  'writer_id text, number bigint, known_epoch bigint, skipped integer, ids bytea[], keys bytea[], contents bytea[], conditions bigint[], dues bigint[]',
  `store record; base_version bigint; version_min bigint; highest bigint; top bigint; result text := ';'; deleted bytea[];
  changed record; place integer := 1; versions bigint[]; replaced bigint[];`,
  `
  IF current_setting('synchronous_commit') IN ('off', 'local') THEN
    setting := set_config('synchronous_commit', 'on', true);
  END IF;
  ${SERVER};
  IF store.format IS DISTINCT FROM ${SUFFIX.slice(1)} THEN RETURN NULL; END IF;
  IF NOT store.is_recorded THEN
    ${RECORD_CHANGE}
  END IF;
  base_version := store.base;
  ${CHECK_SEQUENCE}
  IF skipped > 0 THEN PERFORM ${NEXT_VERSION} FROM generate_series(1, skipped); END IF;
  IF ids IS NOT NULL AND store.epoch = known_epoch THEN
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
  IF ids IS NOT NULL AND (NOT FOUND OR ${CLOCK} > clock + ${RETENTION / 2}
      OR base_version <> (SELECT base FROM quorate_namespaces WHERE namespace = ns)) THEN
    RAISE 'quorate has rolled back a batch that came too late' USING ERRCODE = 'serialization_failure';
  END IF;
  RETURN CASE WHEN versions IS NOT NULL THEN result END;`,
);

/**
 * Runs after the commit. `result` is that of `write`. The range of prefixes begins with the space of the lowest id.
 * Most batches have no rejected write, and no follower in that range.
 */
const OUTCOME = define(
  'outcome',
  'writer_id text, number bigint, result text, ids bytea[], notifier text',
  `versions text[]; changed bytea[]; rejected bytea[]; hint record; ${LINES}`,
  `
  IF '0' <> ALL (string_to_array(split_part(result, ';', 1), ',')) AND NOT EXISTS (
      SELECT FROM quorate_follows WHERE namespace = ns AND is_key IN (true, false) AND follower <> notifier
        AND prefix BETWEEN substring(ids[1] FOR 8) AND ids[cardinality(ids)]) THEN
    RETURN result || ';';
  END IF;
  SELECT outcome INTO result FROM quorate_batches
  WHERE namespace = ns AND writer = writer_id AND lap = number / ${BATCHES_PER_LAP} AND batch = number;
  IF NOT FOUND THEN RETURN NULL; END IF;
  versions := string_to_array(split_part(result, ';', 1), ',');
  FOR place IN 1 .. coalesce(cardinality(ids), 0) LOOP
    IF versions[place] <> '0' THEN changed := changed || ids[place]; ELSE rejected := rejected || ids[place]; END IF;
  END LOOP;
  IF notifier IS NOT NULL AND changed IS NOT NULL THEN
    FOR hint IN SELECT follower, array_agg(DISTINCT id) AS matches FROM (
      SELECT follower, prefix AS id FROM quorate_follows WHERE namespace = ns AND is_key AND prefix = ANY (changed)
      UNION ALL
      SELECT follower, id FROM quorate_follows, unnest(changed) id
      WHERE namespace = ns AND NOT is_key AND prefix BETWEEN substring(changed[1] FOR 8) AND changed[cardinality(changed)]
        AND substring(id FOR length(prefix)) = prefix
    ) matched WHERE follower <> notifier GROUP BY follower LOOP
      ${NO_SYNC};
      INSERT INTO quorate_hints VALUES (hint.follower, clock, hint.matches);
      PERFORM pg_notify('${CHANNEL}' || hint.follower, '');
    END LOOP;
  END IF;
  IF rejected IS NOT NULL THEN ${addRowsOf('rejected')} END IF;
  RETURN result || ';' || ${JOINED};`,
);

const scan = (condition: string, order: string): string =>
  addLines(`SELECT part, key, version, previous,
      CASE WHEN octet_length(value) > value_bytes[part] THEN substring(value FOR value_bytes[part]) ELSE value END AS value
    FROM quorate_values WHERE namespace = ns AND id >= lows[part] AND id < highs[part] AND ${condition}
    ORDER BY ${order} LIMIT abs(limits[part])`);

/** A negative limit asks for the last rows of a range. */
const PAGES = define(
  'pages',
  'lows bytea[], highs bytea[], limits integer[], value_bytes integer[], due_by bigint[]',
  LINES,
  `
  FOR part IN 1 .. cardinality(lows) LOOP
    IF limits[part] < 0 THEN ${scan('value IS NOT NULL', 'id DESC')}
    ELSIF due_by[part] IS NULL THEN ${scan('value IS NOT NULL', 'id')}
    ELSE ${scan('due <= due_by[part]', 'id')}
    END IF;
  END LOOP;
  RETURN ${JOINED};`,
);

/** The row with the empty key shows that the follower is alive. */
const OWN_ROW = "namespace = ns AND is_key AND prefix = '' AND follower = follower_id";
const TOPICS = (list: string, areKeys: string): string => `unnest(${list}, ${areKeys}) AS t (item, is_whole)`;

const FOLLOW = define(
  'follow',
  'follower_id text, is_new boolean, added_list bytea[], added_are_keys boolean[], removed_list bytea[], removed_are_keys boolean[]',
  '',
  `
  ${NO_SYNC};
  IF is_new THEN INSERT INTO quorate_follows VALUES (ns, true, '', follower_id, clock) ON CONFLICT DO NOTHING; END IF;
  DELETE FROM quorate_follows WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM quorate_follows
      WHERE namespace = ns AND is_key = is_whole AND prefix = item AND follower = follower_id)
    FROM ${TOPICS('removed_list', 'removed_are_keys')}));
  INSERT INTO quorate_follows SELECT ns, is_whole, item, follower_id
  FROM ${TOPICS('added_list', 'added_are_keys')} ON CONFLICT DO NOTHING;
  RETURN NULL;`,
);

const HINTS = define(
  'hints',
  'follower_id text, after bigint',
  `last_seen bigint; taken bigint; changed bytea[]; posted text; ${LINES}`,
  `
  ${NO_SYNC};
  SELECT seen INTO last_seen FROM quorate_follows WHERE ${OWN_ROW};
  IF last_seen < clock - ${RETENTION / 6} THEN UPDATE quorate_follows SET seen = clock WHERE ${OWN_ROW}; END IF;
  WITH hints AS (
    DELETE FROM quorate_hints WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM quorate_hints WHERE follower = follower_id AND written > after ORDER BY written LIMIT ${HINTED_BATCHES_MAX}))
    RETURNING written, ids, datagrams
  )
  SELECT count(*), string_agg(datagrams, ',' ORDER BY written), (SELECT array_agg(DISTINCT id) FROM hints, unnest(ids) id)
  INTO taken, posted, changed FROM hints;
  IF changed IS NOT NULL THEN ${addRowsOf('changed')} END IF;
  RETURN concat_ws(';', (last_seen IS NOT NULL)::int, taken, ${JOINED}, posted);`,
);

/** `posts` has one list of datagrams for each id, in base64 with commas. */
const POST = define(
  'post',
  'ids bytea[], posts text[]',
  'hint record;',
  `
  ${NO_SYNC};
  FOR hint IN SELECT follower, list FROM unnest(ids, posts) AS p (id, list)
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

const stateWith = (versionBefore: string): string => `SELECT ${IS_RECORDED}, concat_ws(' ', array_to_string(ARRAY(
        SELECT coalesce((SELECT batch FROM quorate_batches WHERE namespace = ns AND writer = w.id AND lap >= w.first), 0)
        FROM (SELECT unnest(writer_ids), unnest(laps)) w (id, first)), ','),
      clock, n.format, n.generation, ${versionBefore}, CASE WHEN ${IS_RECORDED} THEN
        concat_ws(' ', s.epoch, clock - s.changed, clock - s.recovered) END)
    INTO is_recorded, state ${FROM_STORE}`;

/**
 * The reads of an exchange, and the state, which is read last. A write may record a change of the server at any moment,
 * so the versions before it are read in the same snapshot as the record.
 */
const READ = define(
  'read',
  'writer_ids text[], laps bigint[], ids bytea[]',
  `is_recorded boolean; state text; ${LINES}`,
  `
  IF ids IS NOT NULL THEN ${addRowsOf('ids')} END IF;
  ${stateWith('s.counter_before')};
  IF is_recorded IS NOT TRUE THEN
    ${stateWith(`CASE WHEN ${IS_RECORDED} THEN s.counter_before ELSE ${VERSION_BEFORE} END`)};
    IF NOT FOUND THEN state := concat_ws(' ', '', clock, ${SUFFIX.slice(1)}, 0, 0); END IF;
  END IF;
  RETURN state || ';' || ${JOINED};`,
);

export const PARTS: string = [WRITE, OUTCOME, READ, PAGES, FOLLOW, HINTS, POST, LISTEN, PURGE, RESET].join('');
