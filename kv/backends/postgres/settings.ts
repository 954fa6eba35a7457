/** Turns the option `postgres` into connection settings that can be sent to the system thread. */
import { deserialize, serialize } from 'node:v8';
import type { PostgresConfig } from './config.ts';
import { postgresError } from './error-messages.ts';
import { servePassword } from './password.ts';
import { parameterOf, readUrl } from './url.ts';

export interface PostgresSettings {
  /** The configuration of `pg.Client`, serialized, because it may contain buffers. */
  readonly client: string;
  /** The channel of the password function. */
  readonly passwordChannel: string | null;
  /** The schema that the application has named. */
  readonly schema: string | null;
  /** The search path that the application has set in `options`. */
  readonly searchPath: string | null;
}

/** Postgres truncates longer names. */
const NAME_BYTES_MAX = 63;
/** The application's parsers and the hooks of its pool do not concern quorate's connection. */
const IGNORED = new Set(['types', 'log', 'Client', 'Promise', 'onConnect', 'verify']);

const invalid = (problem: string): Error => postgresError('postgres_invalid_option', { problem });

/** @throws `badarg` */
export function readPostgres(option: unknown): PostgresSettings {
  const { schema: named, password, ...config } = configOf(option);
  const url = config.connectionString ?? '';
  const schema = named ?? parameterOf(url, 'schema') ?? null;
  if (schema !== null && (typeof schema !== 'string' || schema === '' || Buffer.byteLength(schema) > NAME_BYTES_MAX))
    throw invalid(`must name a schema of 1 to ${NAME_BYTES_MAX} bytes`);
  const options = parameterOf(url, 'options') ?? config.options ?? '';
  const isFunction = typeof password === 'function';
  return {
    client: serializeConfig(isFunction ? config : { ...config, password }),
    passwordChannel: isFunction ? servePassword(password) : null,
    schema,
    // In `options`, a backslash escapes the next character.
    searchPath: /search[_-]path=((?:\\.|\S)+)/i.exec(options)?.[1]?.replaceAll(/\\(.)/g, '$1') ?? null,
  };
}

export function clientConfigOf({ client }: PostgresSettings): PostgresConfig {
  return deserialize(Buffer.from(client, 'base64')) as PostgresConfig;
}

function configOf(option: unknown): PostgresConfig {
  if (typeof option === 'string' || option instanceof URL) return { connectionString: readUrl(String(option)) };
  if (typeof option !== 'object' || option === null || Array.isArray(option))
    throw invalid('must be a URL or the configuration object of pg');
  if ('connect' in option) throw invalid('is a pool or a client. Pass its configuration instead');
  const config = option as PostgresConfig;
  const { connectionString, host, database, password, ssl } = config;
  // pg makes `password` and `ssl.key` non-enumerable in the objects that it has seen.
  const whole = {
    ...config,
    password,
    ssl: ssl && typeof ssl === 'object' && 'key' in ssl ? { ...ssl, key: ssl.key } : ssl,
  };
  if (connectionString === undefined) {
    // pg would connect to localhost, which is another database on each machine.
    if (!host && ('connectionString' in config || 'host' in config || !database))
      throw invalid('has neither connectionString nor host. Check that their variables are set');
    return whole;
  }
  const url = readUrl(String(connectionString));
  // pg lets these parameters replace the whole of `ssl`, including its CA.
  return { ...whole, connectionString: ssl ? url.replaceAll(/(?<=[?&])ssl(?:mode)?=[^&]*&?/g, '') : url };
}

function serializeConfig(config: PostgresConfig): string {
  const used = Object.fromEntries(Object.entries(config).filter(([name]) => !IGNORED.has(name)));
  try {
    return serialize(used).toString('base64');
  } catch {
    throw invalid('can contain only plain data and a password function, because a worker thread uses it');
  }
}
