/** The option `postgres`. */

/**
 * The settings of `pg.Client`, which quorate passes on. Only the common ones are listed here.
 *
 * ```ts
 * await startQuorate({ postgres: { host: 'db', database: 'app', ssl: { ca: process.env['DATABASE_CA'] } } });
 * ```
 */
export interface PostgresConfig {
  readonly connectionString?: string | undefined;
  readonly host?: string | undefined;
  readonly port?: number | undefined;
  readonly database?: string | undefined;
  readonly user?: string | undefined;
  /** A function is called for every new connection, so it can return a token that expires. */
  readonly password?: string | ((login: Login) => string | Promise<string>) | undefined;
  /** `true`, or the options of `tls.connect()`, such as `ca`. */
  readonly ssl?: boolean | object | undefined;
  readonly options?: string | undefined;
  /** The schema of quorate's tables. It is not a setting of `pg`. */
  readonly schema?: string | undefined;
}

/** A URL such as `postgres://user:password@host/database`, or the settings of `pg.Client`. */
export type PostgresOption = string | PostgresConfig;

/** What a password function is told about the connection. */
export interface Login {
  readonly user: string;
  readonly host: string;
  readonly port: number;
  readonly database: string;
}
