/** A connection to Postgres through the package `pg`. */
import { hasCode } from '../../../runtime/index.ts';
import { postgresError } from './error-messages.ts';
import type { Connection, Exchange, Reply } from './exchange.ts';
import { CHANNEL, parseNotification, parseReply, POSTGRES_SCHEMA, renderExchange, type ResultRow } from './sql.ts';

type Result<Row> = { readonly rows: Row[] };

/** The part of `pg.Client` that is used, so that applications without `pg` do not need its types. */
interface Client {
  /** The id of the server process, as the server stated it at login. */
  readonly processID: number;
  readonly connection: { readonly stream: { destroy(): void } };
  connect(): Promise<unknown>;
  query<Row>(sql: string): Promise<Result<Row> | Result<Row>[]>;
  on(event: 'error', listener: () => void): unknown;
  on(event: 'notification', listener: (message: { processId: number; payload?: string }) => void): unknown;
}

export interface PgModule {
  readonly Client: new (config: { connectionString: string; fallback_application_name: string }) => Client;
}

const UNDEFINED_TABLE = '42P01';

export class PgConnection implements Connection {
  readonly #client: Client;
  readonly #namespace: string;
  #connected: Promise<void> | null = null;

  constructor(pg: PgModule, url: string, namespace: string, onNotify: (prefix: string) => void) {
    const client = (this.#client = new pg.Client({ connectionString: url, fallback_application_name: 'quorate' }));
    this.#namespace = namespace;
    // The next exchange reports the failure.
    client.on('error', () => undefined);
    client.on('notification', ({ processId, payload = '' }) => {
      const prefix = parseNotification(namespace, payload);
      if (prefix !== null && processId !== client.processID) onNotify(prefix);
    });
  }

  async exchange(exchange: Exchange, timeoutMs: number): Promise<Reply> {
    await (this.#connected ??= this.#connect());
    const sql = renderExchange(this.#namespace, exchange, timeoutMs);
    const rows = await this.#query<ResultRow>(sql).catch(async (error: unknown) => {
      if (!hasCode(error, UNDEFINED_TABLE)) throw error;
      // If several instances create the tables at once, all but one fail here and connect again.
      await this.#query('ROLLBACK');
      await this.#query(POSTGRES_SCHEMA);
      return this.#query<ResultRow>(sql);
    });
    const reply = parseReply(rows);
    if (reply === null) throw postgresError('postgres_standby', {});
    return reply;
  }

  /** Destroys the socket, because `client.end()` would wait for a server that does not respond. */
  close(): void {
    this.#client.connection.stream.destroy();
  }

  /**
   * Connects, and listens for notifications unless there is a pooler, which reports a process id of its own. Behind a
   * pooler, `LISTEN` would stay on a session that other clients get next.
   */
  async #connect(): Promise<void> {
    await this.#client.connect();
    const [session] = await this.#query<{ pid: string }>('SELECT pg_backend_pid()::text AS pid');
    if (Number(session?.pid) === this.#client.processID) await this.#query(`LISTEN ${CHANNEL}`);
  }

  /** Resolves to the rows of the last statement. */
  async #query<Row>(sql: string): Promise<Row[]> {
    return ([await this.#client.query<Row>(sql)].flat().at(-1) as Result<Row>).rows;
  }
}
