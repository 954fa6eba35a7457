/** A local Postgres server with default settings, so every commit is synced. It stops when this process exits. */
import { execFileSync, spawn } from 'node:child_process';
import { join } from 'node:path';
import { Pool } from 'pg';
import { createDirectory } from './directory.ts';
import { CALLERS } from './levels.ts';
import { findPrograms, prepareDirectory } from './postgres-programs.ts';
import { freePort } from './redis.ts';

/** Returns why Postgres cannot be measured, or null if it can. */
export function missingPostgres(): string | null {
  return findPrograms() === undefined ? 'Postgres is not installed' : null;
}

/** Resolves to the URL of an empty database. */
export async function startPostgres(): Promise<string> {
  const [programs, port, options] = [findPrograms() ?? '', await freePort(), prepareDirectory(createDirectory())];
  execFileSync(join(programs, 'initdb'), ['-D', 'data', '-U', 'bench', '-A', 'trust', '--no-locale', '-N'], options);
  const args = ['-D', 'data', '-h', '127.0.0.1', '-p', String(port), '-k', options.cwd];
  const server = spawn(join(programs, 'postgres'), args, { ...options, stdio: ['ignore', 'ignore', 'pipe'] });
  // Unlike SIGKILL, this signal also stops the children and frees the shared memory.
  process.prependOnceListener('exit', () => server.kill('SIGQUIT'));
  return new Promise((resolve, reject) => {
    let log = '';
    server.once('close', () => reject(new Error(`postgres did not start:\n${log}`)));
    server.stderr.on('data', (chunk: Buffer) => {
      log += String(chunk);
      if (log.includes('ready to accept connections')) resolve(`postgres://bench@127.0.0.1:${port}/postgres`);
    });
  });
}

/** Starts a server and creates the table, if one is given. The pool has a connection for every caller. */
export async function startPool(table?: string): Promise<Pool> {
  const pool = new Pool({ connectionString: await startPostgres(), max: CALLERS });
  if (table !== undefined) await pool.query(`CREATE TABLE ${table}`);
  return pool;
}
