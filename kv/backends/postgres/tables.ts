/**
 * The tables, and their formats. Each namespace has its own format, so applications that share the tables are upgraded
 * one at a time (migration.ts).
 */
import { protectTables } from './privileges.ts';
import { FUNCTIONS } from './procedure.ts';

/** Version 0.1.0 wrote format 1. Version 0.2.0 wrote format 2, which has the same tables but other actor registers. */
export const FORMAT = 3;

export const TABLES: readonly string[] = [
  'quorate_namespaces',
  'quorate_servers',
  'quorate_values',
  'quorate_batches',
  'quorate_deletions',
  'quorate_follows',
  'quorate_hints',
];
export const SEQUENCE = 'quorate_versions';

/** Truncating a table would lock it. */
const CHURNS = 'autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 2000, vacuum_truncate = false';

// - quorate_namespaces: A version is `base` plus a value of the sequence. Version 0.1.0 checks no format, but each of
//   its writes changes `counter` and leaves `counter_copy` as it is. The constraint rejects that, and its name is the
//   message that the old instance logs.
// - quorate_servers: It is unlogged, so its rows survive a clean restart, but are missing after a crash, on a promoted
//   standby and in a base backup. A restored dump has the rows, in another `location`. In those cases writes may have
//   been lost, which is called a recovery.
// - quorate_values: The registers, by sort key. `due` is when a bucket's sweep must look at the row. It is the only
//   column of an index that changes, and it does so rarely, so most updates stay in their page.
// - quorate_batches: The outcome of each writer's last batch. `lap` changes every few hundred batches, so that a lookup
//   does not visit all the old versions of the row that a long snapshot keeps.
// - quorate_deletions: The tombstones that each batch has left, which saves an index on them.
// - quorate_follows and quorate_hints: What each instance follows, and the writes and datagrams that it has not fetched
//   yet.

/**
 * The SQL that creates or upgrades the tables and functions of Postgres mode in the current schema. quorate runs it
 * when necessary. Put it into a migration if the application's database user may not create tables. Until
 * the first start, it leaves no other role with privileges on the tables, so put the grants after it.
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
ALTER TABLE quorate_namespaces
  ADD COLUMN IF NOT EXISTS format integer NOT NULL DEFAULT 1,
  ADD COLUMN IF NOT EXISTS counter_copy bigint
    CONSTRAINT "a newer quorate uses this data: stop this instance and upgrade" CHECK (counter_copy = counter),
  ADD COLUMN IF NOT EXISTS base bigint NOT NULL DEFAULT 0;
CREATE SEQUENCE IF NOT EXISTS ${SEQUENCE};
CREATE UNLOGGED TABLE IF NOT EXISTS quorate_servers (
  namespace text PRIMARY KEY,
  location text NOT NULL,
  started timestamptz NOT NULL,
  epoch bigint NOT NULL,
  counter_before bigint NOT NULL,
  changed bigint NOT NULL,
  recovered bigint NOT NULL
);
CREATE TABLE IF NOT EXISTS quorate_values (
  namespace text COLLATE "C",
  id bytea,
  version bigint NOT NULL,
  previous bigint NOT NULL,
  key bytea NOT NULL,
  value bytea,
  PRIMARY KEY (namespace, id)
) WITH (fillfactor = 70, ${CHURNS});
ALTER TABLE quorate_values ADD COLUMN IF NOT EXISTS due bigint;
CREATE INDEX IF NOT EXISTS quorate_values_due ON quorate_values (namespace, id, due) WHERE due IS NOT NULL;
CREATE TABLE IF NOT EXISTS quorate_batches (
  namespace text COLLATE "C",
  writer text COLLATE "C",
  lap bigint,
  batch bigint NOT NULL,
  version bigint NOT NULL,
  written bigint NOT NULL,
  outcome text NOT NULL,
  PRIMARY KEY (namespace, writer, lap)
) WITH (fillfactor = 10, ${CHURNS});
CREATE TABLE IF NOT EXISTS quorate_deletions (
  namespace text COLLATE "C",
  version bigint,
  written bigint NOT NULL,
  ids bytea[] NOT NULL,
  PRIMARY KEY (namespace, version)
) WITH (${CHURNS});
CREATE UNLOGGED TABLE IF NOT EXISTS quorate_follows (
  namespace text COLLATE "C",
  is_key boolean,
  prefix bytea,
  follower text COLLATE "C",
  seen bigint,
  PRIMARY KEY (namespace, is_key, prefix, follower)
) WITH (fillfactor = 70, ${CHURNS});
CREATE UNLOGGED TABLE IF NOT EXISTS quorate_hints (
  follower text COLLATE "C" NOT NULL,
  written bigint NOT NULL,
  ids bytea[] NOT NULL,
  datagrams text
) WITH (${CHURNS});
ALTER TABLE quorate_hints ALTER COLUMN datagrams SET STORAGE EXTERNAL;
CREATE INDEX IF NOT EXISTS quorate_hints_by_follower ON quorate_hints (follower, written);
${FUNCTIONS}${protectTables([...TABLES, SEQUENCE])}`;
