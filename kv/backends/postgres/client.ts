/** A connection to Postgres through the package `pg`. */
import type { Login, PostgresConfig } from './config.ts';
import { postgresError } from './error-messages.ts';
import { explainFailure } from './failures.ts';
import { askPassword } from './password.ts';
import { clientConfigOf, type PostgresSettings } from './settings.ts';

type Result<Row> = { readonly command: string; readonly rows: Row[] };

/** The part of `pg.Client` that is used, so that applications without `pg` do not need its types. */
interface PgClient extends Login {
  /** The id of the server process, as the server stated it at login. */
  readonly processID: number;
  readonly connection: { readonly stream: { readonly encrypted?: boolean; destroy(): void } };
  password: unknown;
  connect(): Promise<unknown>;
  query<Row>(query: Statement | string): Promise<Result<Row> | Result<Row>[]>;
  on(event: 'error' | 'notification', listener: () => void): unknown;
}

export interface PgModule {
  readonly Client: new (config: PostgresConfig & { fallback_application_name: string }) => PgClient;
}

export interface Statement {
  /** The name under which a connection may prepare it. */
  readonly name?: string;
  readonly text: string;
  readonly values: unknown[];
}

/** Resolves to the rows of the last SELECT. Only a string may have several statements. */
export type Query = <Row>(sql: Statement | string) => Promise<Row[]>;

export interface Listener {
  /** The SQL that starts to listen. */
  readonly sql: string;
  onNotification(): void;
}

/** It connects with its first query. After a rejection, it must be closed. */
export class Client {
  isBroken = false;
  /** Null until it has connected. */
  route: { readonly host: string; readonly isPooled: boolean; readonly isEncrypted: boolean } | null = null;
  readonly #closed = new AbortController();
  readonly #connect: () => Promise<PgClient>;
  #connecting: Promise<PgClient> | null = null;
  #client: PgClient | null = null;

  constructor(pg: PgModule, settings: PostgresSettings, listener: Listener | null = null) {
    this.#connect = () => this.#open(pg, settings, listener);
  }

  readonly query: Query = async <Row>(sql: Statement | string) => {
    try {
      const client = await (this.#connecting ??= this.#connect());
      // Behind a pooler, the next statement may reach another session.
      const isUnnamed = typeof sql !== 'string' && this.route?.isPooled === true;
      return rowsOf(await client.query<Row>(isUnnamed ? { text: sql.text, values: sql.values } : sql));
    } catch (error) {
      throw explainFailure(error);
    }
  };

  /** Destroys the socket, because `client.end()` would wait for a server that does not respond. */
  close(): void {
    this.#closed.abort();
    this.#client?.connection.stream.destroy();
  }

  /**
   * Connects, and listens for notifications unless there is a pooler, which reports a process id of its own. Behind a
   * pooler, `LISTEN` would stay on a session that other clients get next.
   */
  async #open(pg: PgModule, settings: PostgresSettings, listener: Listener | null): Promise<PgClient> {
    const { passwordChannel } = settings;
    const config = clientConfigOf(settings);
    const client = new pg.Client({ fallback_application_name: 'quorate', ...config });
    const login = { user: client.user, host: client.host, port: client.port, database: client.database };
    const password =
      passwordChannel === null ? config.password : await askPassword(passwordChannel, login, this.#closed.signal);
    this.#closed.signal.throwIfAborted();
    this.#client = client;
    // In the configuration, pg would replace the password with that of the URL, even if the URL has none.
    if (password) client.password = password;
    // The next query reports the failure.
    client.on('error', () => (this.isBroken = true));
    client.on('notification', () => listener?.onNotification());
    await client.connect();
    const [session] = rowsOf(
      await client.query<{ pid: string; standby: string }>(
        'SELECT pg_backend_pid()::text AS pid, pg_is_in_recovery()::text AS standby',
      ),
    );
    if (session?.standby === 'true') throw postgresError('postgres_standby', {});
    const isPooled = Number(session?.pid) !== client.processID;
    this.route = { host: client.host, isPooled, isEncrypted: client.connection.stream.encrypted === true };
    if (listener !== null && !isPooled) await client.query(listener.sql);
    return client;
  }
}

function rowsOf<Row>(results: Result<Row> | Result<Row>[]): Row[] {
  return (Array.isArray(results) ? results.findLast(({ command }) => command === 'SELECT') : results)?.rows ?? [];
}
