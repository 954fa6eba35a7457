/** Real Postgres and PgBouncer servers. If one is missing, the test is skipped, except with `CI=true`. */
import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client } from 'pg';
import { findPrograms, prepareDirectory, type ProgramOptions } from '../../bench/load/postgres-programs.ts';
import { freePort } from './ports.ts';
import { endWithTest, type Owner } from './programs.ts';
import { until } from './wait.ts';

function findPgBouncer(): string | undefined {
  return ['pgbouncer', '/usr/sbin/pgbouncer'].find((path) => spawnSync(path, ['--version']).status === 0);
}

/** The `skip` option of a test that needs Postgres and PgBouncer. */
export function skipWithoutPostgres(): string | false {
  if ((findPrograms() !== undefined && findPgBouncer() !== undefined) || process.env['CI'] === 'true') return false;
  return 'Postgres or PgBouncer is not installed (with CI=true this is a failure)';
}

export class PostgresServer {
  readonly port: number;
  readonly url: string;
  readonly #test: Owner;
  readonly #programs = findPrograms() ?? '';
  readonly #options: ProgramOptions;
  #server: ChildProcess | null = null;

  /** Starts a server with an empty database. It does not sync, so it must not lose power. */
  static async start(test: Owner): Promise<PostgresServer> {
    const server = new PostgresServer(test, await freePort());
    const args = ['-D', 'data', '-U', 'test', '-A', 'trust', '--no-locale', '--no-sync'];
    execFileSync(join(server.#programs, 'initdb'), args, server.#options);
    await server.resume();
    return server;
  }

  private constructor(test: Owner, port: number) {
    const cwd = mkdtempSync(join(tmpdir(), 'quorate-postgres-'));
    this.#test = test;
    this.port = port;
    this.url = urlAt(port);
    this.#options = prepareDirectory(cwd);
    test.after(async () => {
      await this.stop();
      rmSync(cwd, { recursive: true, force: true });
    });
  }

  /** This URL also works from other network namespaces. */
  get socketUrl(): string {
    return `postgres://test@${encodeURIComponent(this.#options.cwd)}:${this.port}/postgres`;
  }

  async resume(): Promise<void> {
    const args = ['-D', 'data', '-h', '127.0.0.1', '-p', String(this.port), '-k', this.#options.cwd, '-F'];
    this.#server = await this.#spawn(join(this.#programs, 'postgres'), args, 'ready to accept connections');
  }

  /** Stops without a checkpoint. Unlike SIGKILL, this signal also stops the children and frees the shared memory. */
  async stop(): Promise<void> {
    const server = this.#server;
    this.#server = null;
    if (server?.exitCode === null && server.kill('SIGQUIT')) await once(server, 'close');
  }

  /** Copies the data while the server is stopped. Resolves to a function that restarts the server on that copy. */
  async backUp(): Promise<() => Promise<void>> {
    const [data, backup] = ['data', 'backup'].map((name) => join(this.#options.cwd, name)) as [string, string];
    await this.stop();
    execFileSync('cp', ['-a', data, backup]);
    await this.resume();
    return async () => {
      await this.stop();
      rmSync(data, { recursive: true });
      renameSync(backup, data);
      await this.resume();
    };
  }

  async query<Row>(sql: string): Promise<Row[]> {
    const client = new Client(this.url);
    await client.connect();
    return client
      .query(sql)
      .then(({ rows }) => rows as Row[])
      .finally(() => client.end());
  }

  /** Starts PgBouncer in transaction mode, with fewer server connections than clients. Resolves to its port. */
  async startPooler(): Promise<number> {
    const port = await freePort();
    const settings = [
      '[databases]',
      `postgres = host=127.0.0.1 port=${this.port} user=test`,
      '[pgbouncer]',
      `listen_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any`,
      'pool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1',
      // By default PgBouncer refuses clients for 15 s after it has failed to reach the database.
      'server_login_retry = 1',
    ];
    writeFileSync(join(this.#options.cwd, 'pgbouncer.ini'), `${settings.join('\n')}\n`);
    const pooler = await this.#spawn(findPgBouncer() ?? 'pgbouncer', ['pgbouncer.ini'], 'process up');
    this.#test.after(() => pooler.kill('SIGKILL'));
    return port;
  }

  async #spawn(program: string, args: readonly string[], readyLine: string): Promise<ChildProcess> {
    const server = spawn(program, args, { ...this.#options, stdio: ['ignore', 'ignore', 'pipe'] });
    endWithTest(this.#test, server);
    let log = '';
    server.stderr.on('data', (chunk: Buffer) => (log = (log + String(chunk)).slice(-10_000)));
    await until(() => log.includes(readyLine) || server.exitCode !== null, `${program} to start`);
    if (server.exitCode !== null) throw new Error(log);
    return server;
  }
}

/** The URL of the database through a pooler or a proxy. */
export function urlAt(port: number): string {
  return `postgres://test@127.0.0.1:${port}/postgres`;
}
