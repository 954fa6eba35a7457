/** A local Postgres server with default settings, so every commit is synced. It stops when this process exits. */
import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { Pool } from 'pg';
import { createDirectory } from './directory.ts';
import { CALLERS } from './levels.ts';
import { findPrograms, prepareDirectory, type ProgramOptions } from './postgres-programs.ts';
import { startProxy } from './proxy.ts';
import { freePort } from './redis.ts';
import type { Store } from './stores.ts';

/** Returns why Postgres cannot be measured, or null if it can. */
export function missingPostgres(): string | null {
  return findPrograms() === undefined ? 'Postgres is not installed' : null;
}

export const PLAIN_TABLE = 'kv (key text PRIMARY KEY, value text)';

/** Resolves to the URL of an empty database. Each setting has the form `name=value`. */
export function startPostgres(...settings: string[]): Promise<string> {
  const options = prepareDirectory(createDirectory());
  execFileSync(programOf('initdb'), ['-D', 'data', '-U', 'bench', '-A', 'trust', '--no-locale', '-N'], options);
  return startServer(options, settings);
}

/**
 * Starts a server with a synchronous standby, whose acknowledgments arrive `delayMs` late. Commits wait side by side,
 * which `commit_delay` would not allow, because it sleeps while it holds the lock of the log.
 */
export async function startSlowPostgres(delayMs: number): Promise<string> {
  const url = await startPostgres('synchronous_standby_names=*');
  const options = prepareDirectory(createDirectory());
  execFileSync(programOf('pg_basebackup'), ['-D', 'data', '-d', url, '-R', '-N', '--checkpoint=fast'], options);
  const proxy = await startProxy(url, delayMs);
  // The standby shares the disk with the primary, so its syncs would delay those of the primary.
  await startServer(options, [`primary_conninfo=${proxy.url}`, 'fsync=off']);
  return url;
}

function programOf(name: string): string {
  return join(findPrograms() ?? '', name);
}

async function startServer(options: ProgramOptions, settings: readonly string[]): Promise<string> {
  const port = await freePort();
  const args = ['-D', 'data', '-h', '127.0.0.1', '-p', String(port), '-k', options.cwd];
  args.push(...settings.flatMap((setting) => ['-c', setting]));
  const server = spawn(programOf('postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
  // Unlike SIGKILL, this signal also stops the children and frees the shared memory.
  process.prependOnceListener('exit', () => server.kill('SIGQUIT'));
  return new Promise((resolve, reject) => {
    let log = '';
    server.once('close', () => reject(new Error(`postgres did not start:\n${log}`)));
    server.stderr.on('data', (chunk: Buffer) => {
      log += String(chunk);
      if (log.includes('ready to accept')) resolve(`postgres://bench@127.0.0.1:${port}/postgres`);
    });
  });
}

/** Starts a server and creates the table, if one is given. The pool has a connection for every caller. */
export async function startPool(table?: string): Promise<Pool> {
  const pool = new Pool({ connectionString: await startPostgres(), max: CALLERS });
  if (table !== undefined) await pool.query(`CREATE TABLE ${table}`);
  return pool;
}

/** Reads and writes `PLAIN_TABLE` with prepared statements. */
export function plainStore(pool: Pool): Store {
  const upsert = { name: 'put', text: 'INSERT INTO kv VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2' };
  const select = { name: 'get', text: 'SELECT value FROM kv WHERE key = $1' };
  return {
    put: async (key, value) => void (await pool.query({ ...upsert, values: [key, value] })),
    get: async (key) => (await pool.query<{ value: string }>({ ...select, values: [key] })).rows[0]?.value,
    stop: () => pool.end(),
  };
}
