/**
 * An exchange (exchange.ts) that writes, as one call of a procedure, which runs the functions of functions.ts and
 * commits between them. It leaves no state in the session, so it works through a pooler in transaction mode. The server
 * starts only when it has all arguments, and commits before it replies, so an instance that freezes keeps nothing
 * locked.
 */
import { PARTS, REVISION_MARK, SUFFIX } from './functions.ts';

/** The parameters and their types. Those of a part that the exchange does not have are null. */
export const PARAMETERS = {
  home: 'text',
  ns: 'text',
  follower: 'text',
  writer_ids: 'text[]',
  laps: 'bigint[]',
  known_generation: 'bigint',
  version_min: 'bigint',
  writer: 'text',
  number: 'bigint',
  epoch: 'bigint',
  skipped: 'integer',
  notifier: 'text',
  purge_after: 'bigint',
  ids: 'bytea[]',
  keys: 'bytea[]',
  contents: 'bytea[]',
  conditions: 'bigint[]',
  dues: 'bigint[]',
  is_new: 'boolean',
  added: 'bytea[]',
  added_are_keys: 'boolean[]',
  removed: 'bytea[]',
  removed_are_keys: 'boolean[]',
  reads: 'bytea[]',
  lows: 'bytea[]',
  highs: 'bytea[]',
  limits: 'integer[]',
  value_bytes: 'integer[]',
  due_by: 'bigint[]',
  hints_after: 'bigint',
  recipients: 'bytea[]',
  posts: 'text[]',
} as const;

/** Every result is text, so that the application's type parsers do not apply. */
export const RESULTS = ['outcome', 'purged', 'pages', 'hints', 'read'] as const;

const DECLARATIONS = [
  ...Object.entries(PARAMETERS).map(([name, type]) => `${name} ${type}`),
  ...RESULTS.map((name) => `INOUT "${name}" text`),
];

const call = (part: string, args: string): string => `quorate_${part}${SUFFIX}(home, ns, ${args})`;

/** A procedure that commits can have no settings of its own, so each transaction sets the path. */
const ENTER = "ignored := pg_catalog.set_config('search_path', pg_catalog.concat(home, ', pg_temp'), true);";

// A write must see the rows that it has waited for, whatever isolation level is the default. A resolution has ids, but
// no keys.
const EXCHANGE = `CREATE OR REPLACE PROCEDURE quorate_exchange${SUFFIX}(${DECLARATIONS.join(', ')})
LANGUAGE plpgsql AS $$
${REVISION_MARK}
DECLARE
  ignored text;
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') <> 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  ${ENTER}
  IF writer IS NOT NULL THEN
    IF version_min IS NOT NULL THEN ignored := ${call('reset', 'known_generation, version_min')}; END IF;
    outcome := ${call('write', 'writer, number, epoch, skipped, CASE WHEN keys IS NOT NULL THEN ids END, keys, contents, conditions, dues')};
    COMMIT AND CHAIN;
    ${ENTER}
  END IF;
  IF is_new IS NOT NULL THEN
    ignored := ${call('follow', 'follower, is_new, added, added_are_keys, removed, removed_are_keys')};
    COMMIT AND CHAIN;
    ${ENTER}
  END IF;
  IF writer IS NOT NULL THEN outcome := ${call('outcome', 'writer, number, outcome, ids, notifier')}; END IF;
  IF num_nonnulls(purge_after, lows, hints_after, posts) > 0 THEN
    IF purge_after IS NOT NULL THEN purged := ${call('purge', 'purge_after')}; END IF;
    IF lows IS NOT NULL THEN pages := ${call('pages', 'lows, highs, limits, value_bytes, due_by')}; END IF;
    IF hints_after IS NOT NULL THEN hints := ${call('hints', 'follower, hints_after')}; END IF;
    IF posts IS NOT NULL THEN ignored := ${call('post', 'recipients, posts')}; END IF;
  END IF;
  read := ${call('read', 'writer_ids, laps, reads')};
  COMMIT;
END $$;
`;

export const FUNCTIONS: string = PARTS + EXCHANGE;
