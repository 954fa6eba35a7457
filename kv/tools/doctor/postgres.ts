/** Checks a Postgres server as an instance would use it. It changes nothing. */
import { QuorateError } from '../../../runtime/index.ts';
import { realEnv } from '../../../runtime/internal.ts';
import type { BackendHost } from '../../backends/backend.ts';
import { Client, type Query } from '../../backends/postgres/client.ts';
import { loadPg } from '../../backends/postgres/connection.ts';
import { describeFailure, isRefusal } from '../../backends/postgres/failures.ts';
import { CLOCK } from '../../backends/postgres/functions.ts';
import { BUSY, prepareSchema } from '../../backends/postgres/schema.ts';
import type { PostgresSettings } from '../../backends/postgres/settings.ts';
import { within } from '../../waiting.ts';
import { checkClock, checkEncryption, error, ok, warning, type Finding } from './finding.ts';
import { checkExposure } from './postgres-exposure.ts';
import { checkReplication, RECEIVERS, type Receiver } from './postgres-replication.ts';

const ANSWER_MS = 10_000;
const VERSION_MIN = 13;
/** Each instance needs two. */
const CONNECTIONS_MIN = 10;

type Facts = Record<'version' | 'fsync' | 'neon' | 'synchronous' | 'receivers' | 'free' | 'clock', string>;

const FACTS = `SELECT (current_setting('server_version_num')::int / 10000)::text AS version, current_setting('fsync') AS fsync,
  current_setting('synchronous_standby_names') AS synchronous, (${RECEIVERS}) AS receivers,
  (current_setting('neon.timeline_id', true) <> '')::text AS neon,
  (current_setting('max_connections')::int - (SELECT sum(numbackends) FROM pg_stat_database))::text AS free, ${CLOCK}::text AS clock`;

export async function checkPostgres(
  settings: PostgresSettings,
  host: Pick<BackendHost, 'load' | 'namespace'>,
): Promise<Finding[]> {
  const client = new Client(await loadPg(host), settings);
  try {
    const [facts] = (await within(client.query<Facts>(FACTS), realEnv, ANSWER_MS)) ?? [];
    const { route } = client;
    if (facts === undefined || route === null) throw new Error(`No answer within ${ANSWER_MS} ms`);
    return [
      checkCapacity(facts),
      checkEncryption('Postgres', route.host, route.isEncrypted, 'add sslmode=verify-full to the URL'),
      checkClock('Postgres', Number(facts.clock) / 1000 - realEnv.systemTime()),
      route.isPooled
        ? warning(
            'pooler',
            'A pooler forwards no notifications, so locks, watches and the relay can wait up to 500 ms longer. For the lowest latency, connect directly.',
          )
        : ok('pooler', 'The connection is direct, so notifications arrive at once.'),
      checkPersistence(facts),
      checkReplication(facts.synchronous, JSON.parse(facts.receivers) as Receiver[]),
      ...(await checkRights(client.query, settings, host.namespace)),
    ];
  } catch (cause) {
    const why = describeFailure(cause as Error);
    return [
      error(
        'reachability',
        isRefusal(cause) ? why : `Cannot reach Postgres: ${why}. Check the host, the port and the firewall.`,
      ),
    ];
  } finally {
    client.close();
  }
}

function checkCapacity({ version, free }: Facts): Finding {
  if (Number(version) < VERSION_MIN)
    return error('reachability', `Postgres ${version} is too old. Upgrade to ${VERSION_MIN} or later.`);
  if (Number(free) >= CONNECTIONS_MIN)
    return ok('reachability', `Postgres ${version} answers, and has ${free} free connections.`);
  return warning(
    'reachability',
    `Postgres has ${free} free connections, and each instance needs two. Raise max_connections, or use a pooler.`,
  );
}

function checkPersistence({ fsync, neon }: Facts): Finding {
  if (neon === 'true') return ok('persistence', 'Neon makes commits durable in its storage, and needs no fsync.');
  return fsync === 'on'
    ? ok('persistence', 'Postgres syncs its commits.')
    : error('persistence', 'A power loss can destroy the database. Set fsync = on.');
}

async function checkRights(query: Query, settings: PostgresSettings, namespace: string): Promise<Finding[]> {
  try {
    const schema = await prepareSchema(query, settings, namespace, 'try');
    return [
      ok('rights', `The user can use or create the tables in the schema ${schema}.`),
      ...(await checkExposure(query, schema)),
    ];
  } catch (cause) {
    if (cause === BUSY) return [warning('rights', 'An instance is preparing the tables. Run the command again.')];
    // A refusal may contain lines of SQL to paste.
    return [error('rights', cause instanceof QuorateError ? cause.message : describeFailure(cause as Error))];
  }
}
