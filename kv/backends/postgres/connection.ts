/** Opens Postgres mode: it prepares the tables, and then makes exchanges over connections of the package `pg`. */
import { hasCode } from '../../../runtime/index.ts';
import { pause, within } from '../../waiting.ts';
import type { Archive, BackendHost } from '../backend.ts';
import { externalError } from '../buckets/error-messages.ts';
import { postgresArchive } from './archive.ts';
import { Client, type PgModule, type Query, type Statement } from './client.ts';
import { postgresError } from './error-messages.ts';
import type { Connect } from './exchange.ts';
import { asRefused, describeFailure, isFormerRunning, isRefusal } from './failures.ts';
import { prepareNamespace } from './migration.ts';
import { BUSY, prepareSchema } from './schema.ts';
import type { PostgresSettings } from './settings.ts';
import { parseReply, renderListen, statementsIn, type ResultRow } from './sql.ts';

export interface OpeningHost extends Pick<BackendHost, 'env' | 'namespace' | 'load' | 'mustExist'> {
  /** Aborts when the instance no longer wants to start. */
  readonly signal: AbortSignal;
  /** Called while a migration continues. */
  onProgress(): void;
  /** Called once, when the tables have been found. */
  onSchema(schema: string, archive: Archive): void;
}

/** A start fails if it has made no progress for this long. */
const START_MS = 10_000;
const RETRY_MS = 200;

/**
 * Only the start looks for the tables. If they are missing later, they are not created. Rejects with
 * `backend_unavailable`, `module_not_found`, or `module_failed` if `pg` is broken.
 */
export async function connectToPostgres(settings: PostgresSettings, host: OpeningHost): Promise<Connect> {
  const pg = await loadPg(host);
  const schema = await prepare(pg, settings, host);
  host.onSchema(
    schema,
    postgresArchive(() => new Client(pg, settings), schema, host.namespace),
  );
  const statementOf = statementsIn(schema, host.namespace);
  return (listener) => {
    const sql = renderListen(schema, host.namespace, listener?.follower ?? '');
    const client = new Client(pg, settings, listener && { sql, onNotification: () => listener.onHinted() });
    return {
      exchange: async (exchange) => {
        const [row] = await client.query<ResultRow>(statementOf(exchange)).catch(async (error: unknown) => {
          const refused = asRefused(error as Error);
          if (refused === null) throw error;
          // This fails too if the error has ended the session, or has prevented it.
          await client.query('SELECT').catch(() => Promise.reject(error as Error));
          throw refused;
        });
        return parseReply(exchange, row as ResultRow);
      },
      isBroken: () => client.isBroken,
      close: () => client.close(),
    };
  };
}

/** Rejects with `module_not_found` and `module_failed`. */
export async function loadPg(host: Pick<BackendHost, 'load'>): Promise<PgModule> {
  return (await host.load('pg').catch((cause: unknown) => {
    throw hasCode(cause, 'module_not_found') ? postgresError('pg_missing', {}, cause) : cause;
  })) as PgModule;
}

/** Resolves to the schema. A migration may take long, also that of another instance, so only failures are limited. */
async function prepare(pg: PgModule, settings: PostgresSettings, host: OpeningHost): Promise<string> {
  const { env, namespace, signal } = host;
  for (let untilMs = env.now() + START_MS; ; await pause(env, RETRY_MS, signal)) {
    const client = new Client(pg, settings);
    const query = limited(client.query, host);
    try {
      const schema = await prepareSchema(query, settings, namespace, host.mustExist === true ? 'open' : 'create');
      await prepareNamespace(query, schema, namespace);
      return schema;
    } catch (error) {
      // An earlier version that has just stopped seems to be running for a few seconds.
      const mayPass = isFormerRunning(error) && env.now() < untilMs;
      if ((isRefusal(error) && !mayPass) || signal.aborted) throw error;
      if (error === BUSY) untilMs = env.now() + START_MS;
      const why = describeFailure(error as Error).replace(/\.$/, '');
      if (env.now() >= untilMs && !mayPass)
        throw externalError('backend_unreachable', { backend: 'postgres', timeoutMs: START_MS, why }, error);
    } finally {
      client.close();
    }
  }
}

function limited(query: Query, host: OpeningHost): Query {
  return async <Row>(sql: Statement | string) => {
    const rows = await within(query<Row>(sql), host.env, START_MS, host.signal);
    if (rows === null) throw postgresError('postgres_silent', { timeoutMs: START_MS });
    host.onProgress();
    return rows;
  };
}
